"""The lines above and below a view."""
