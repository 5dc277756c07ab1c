"""The values of options, resolved as Pacemaker resolves them."""
