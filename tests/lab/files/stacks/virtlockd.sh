# virtlockd on each node, with a lockspace on the shared directory.
mkdir -p /srv/lab/locks
put /etc/libvirt/qemu-lockd.conf <<<'file_lockspace_dir = "/srv/lab/locks"'
echo 'lock_manager = "lockd"' >>/etc/libvirt/qemu.conf
at_boot 20-virtlockd <<<'virtlockd -d'
