"""The CIB: parse it, and edit copies of it."""
