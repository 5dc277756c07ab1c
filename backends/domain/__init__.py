"""The model of a guest, parsed from libvirt's domain XML. Pure."""
