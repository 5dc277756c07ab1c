"""The screens, and what connects views and actions on them."""
