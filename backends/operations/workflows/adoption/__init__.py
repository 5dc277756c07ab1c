"""Put a domain under Pacemaker while its guest runs, and take it out again."""
