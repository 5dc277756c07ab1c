"""The pages of docs/reference, which `make man` generates from the code."""
