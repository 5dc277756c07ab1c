# NFS 4 between two kernels, with the default options of both. The server is a third machine.
echo on charlie >/dev/tcp/10.77.0.1/7000
listen_on_tcp
until on charlie true 2>/dev/null; do sleep 3; done
on charlie 'mkdir /srv/export
  install -o libvirt-qemu -g libvirt-qemu -m 600 /dev/null /srv/export/web.img
  truncate -s 8M /srv/export/web.img
  echo "/srv/export alpha(rw,no_subtree_check) bravo(rw,no_subtree_check)" >/etc/exports
  systemctl start nfs-server'
configure "$(clone vmfs ocf:heartbeat:Filesystem device=filer:/srv/export directory=/srv/vms fstype=nfs)"
live_vm /srv/vms/web.img "$(after vmfs-clone web)"
