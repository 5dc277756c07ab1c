"""Abort, guard or recover a migration, so that its guest keeps running."""
