"""Shows the screen of a guest in virt-viewer."""
