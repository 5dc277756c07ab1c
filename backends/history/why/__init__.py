"""Why an event happened, and what would have prevented it."""
