"""What a plan and each write both find out: what threatens the guests, and what protects them."""
