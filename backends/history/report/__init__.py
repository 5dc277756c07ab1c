"""A report in place of a cluster: an archive, a folder, a CIB or one scheduler input."""
