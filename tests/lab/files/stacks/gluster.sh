# The volume gv with a brick on each node, mounted on /mnt/gv, and libvirt's pool gv on that mount.
mkdir -p "/srv/lab/bricks/$NODE" /mnt/gv
rm -f /var/lib/glusterd/glusterd.info
at_boot 40-glusterd <<<'[ -e /dev/fuse ] || mknod /dev/fuse c 10 229; glusterd -p /run/glusterd.pid'
retry gluster --timeout=20 pool list
put "/srv/lab/done/glusterd-$NODE" </dev/null

peers_have_joined() { ! gluster peer status | grep ^State | grep -qvF 'Peer in Cluster (Connected)'; }

create_volume() {
  for node in $NODES; do
    retry test -e "/srv/lab/done/glusterd-$node"
    retry gluster --timeout=20 peer probe "$node"
    retry peers_have_joined
    bricks+=("$node:/srv/lab/bricks/$node/gv")
  done
  retry gluster --mode=script volume create gv replica 3 "${bricks[@]}" force
  gluster volume set gv group virt
  gluster volume start gv
}
once create_volume

echo "$NODE:/gv /mnt/gv glusterfs defaults,_netdev 0 0" >>/etc/fstab
at_boot 41-mount <<<'for _ in $(seq 20); do mount /mnt/gv && exit; sleep 2; done; exit 1'

create_gluster_images() {
  for image in $IMAGES; do retry truncate -s 1M "/mnt/gv/$image.img"; done
  retry gluster_is_healthy
}
once create_gluster_images

put /etc/libvirt/storage/gv.xml <<<"<pool type='dir'><name>gv</name><target><path>/mnt/gv</path></target></pool>"
mkdir -p /etc/libvirt/storage/autostart
ln -s /etc/libvirt/storage/gv.xml /etc/libvirt/storage/autostart/
