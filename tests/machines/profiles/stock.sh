# libvirt as it is installed, and a VM on a LUN that is not set up for live migration.
plain_vm $DATA_LUN ""
