"""Check each write once more, journal it, and send it."""
