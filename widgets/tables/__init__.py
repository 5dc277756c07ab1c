"""The views that are tables or lists."""
