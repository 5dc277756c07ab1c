"""The shutdown with a deadline, which saves what can be saved and never refuses."""
