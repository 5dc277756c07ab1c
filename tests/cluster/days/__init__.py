"""A package, so that its tests share a lab which ends with the last of them."""
