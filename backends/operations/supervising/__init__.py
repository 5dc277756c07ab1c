"""Watch the migrations of an operation, rescue those in trouble, and check the result."""
