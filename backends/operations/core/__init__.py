"""The steps that all operations share."""
