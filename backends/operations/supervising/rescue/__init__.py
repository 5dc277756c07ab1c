"""Keep a guest running through a migration that fails or is aborted, by maintenance mode."""
