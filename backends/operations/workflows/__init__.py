"""The operations that an operator can ask for. Each drafts a proposal, and has its own steps."""
