# OCFS2 on iSCSI, with its own cluster stack, o2cb.
listen_on_tcp
both 'o2cb add-cluster ocfs2
  o2cb add-node --ip 10.77.0.11 ocfs2 alpha
  o2cb add-node --ip 10.77.0.12 ocfs2 bravo
  sed -i s/O2CB_ENABLED=false/O2CB_ENABLED=true/ /etc/default/o2cb
  systemctl enable --now o2cb'
on alpha "mkfs.ocfs2 -q -F -b 4k -N 2 -J size=8M --no-backup-super $DATA_LUN <<<y"
configure "$(clone vmfs ocf:heartbeat:Filesystem device=$DATA_LUN directory=/srv/vms fstype=ocfs2)"
on alpha 'mountpoint /srv/vms; truncate -s 8M /srv/vms/web.img'
live_vm /srv/vms/web.img "$(after vmfs-clone web)"
