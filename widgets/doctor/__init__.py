"""The widgets of the doctor's view."""
