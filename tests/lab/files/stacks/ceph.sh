# A monitor and an OSD on each node, two managers, the pool vms with three copies, libvirt's secret.
fsid=7c0ffee0-0000-4000-8000-000000000001
put /etc/ceph/ceph.conf <<X
[global]
fsid = $fsid
mon host = $(for node in $NODES; do address "$node"; done | paste -sd,)
public network = 10.77.0.0/24
auth allow insecure global id reclaim = false
mon data avail warn = 5
mon clock drift allowed = 2
mgr initial modules = iostat
ms async op threads = 1
osd pool default pg autoscale mode = off
osd op num shards = 1
osd op num threads per shard = 1
bluestore block size = 1073741824
bluestore cache autotune = false
bluestore cache size = 33554432
X
mkdir -p /srv/lab/ceph
cd /srv/lab/ceph

create_keys_and_map() {
  ceph-authtool -C admin -g -n client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *'
  ceph-authtool -C libvirt -g -n client.libvirt --cap mon 'profile rbd' --cap osd 'profile rbd pool=vms'
  ceph-authtool -C all -g -n mon. --cap mon 'allow *'
  for name in mgr.alpha mgr.bravo; do
    ceph-authtool -C $name -g -n $name --cap mon 'allow profile mgr' --cap osd 'allow *' --cap mds 'allow *'
  done
  cat admin libvirt mgr.* >>all
  ceph-authtool libvirt -p -n client.libvirt | tr -d '\n' >libvirt.key
  cat >secret.xml <<X
<secret ephemeral='no' private='no'>
  <uuid>$CEPH_SECRET</uuid>
  <usage type='ceph'><name>client.libvirt secret</name></usage>
</secret>
X
  for node in $NODES; do
    monitors+=(--addv "$node" "[v2:$(address "$node"):3300,v1:$(address "$node"):6789]")
  done
  monmaptool --create --fsid $fsid "${monitors[@]}" map
}
once create_keys_and_map
cp admin /etc/ceph/ceph.client.admin.keyring
install -D -m 600 secret.xml "/etc/libvirt/secrets/$CEPH_SECRET.xml"
install -D -m 600 libvirt.key "/etc/libvirt/secrets/$CEPH_SECRET.base64"

ceph-mon --mkfs -i "$NODE" --monmap map --keyring all
at_boot 30-ceph-mon <<<"mkdir -p /run/ceph; ceph-mon -i $NODE"

if [ -e "mgr.$NODE" ]; then
  ceph config set mgr mgr/devicehealth/enable_monitoring false --force
  put "/var/lib/ceph/mgr/ceph-$NODE/keyring" <"mgr.$NODE"
  at_boot 31-ceph-mgr <<<"setsid --fork ceph-mgr -f -i $NODE"
fi

id=$(($(address "$NODE" | cut -d. -f4) - 11))
uuid=$(</proc/sys/kernel/random/uuid) key=$(ceph-authtool --gen-print-key)
ceph osd new "$uuid" $id -i - <<<"{\"cephx_secret\": \"$key\"}"
mkdir -p /var/lib/ceph/osd/ceph-$id
ceph-authtool -C /var/lib/ceph/osd/ceph-$id/keyring -n osd.$id --add-key "$key"
ceph-osd -i $id --mkfs --osd-uuid "$uuid"
at_boot 32-ceph-osd <<<"setsid --fork ceph-osd -f -i $id"

create_rbd_images() {
  retry sh -c 'ceph osd stat | grep -q " 3 up"'
  ceph osd pool create vms 8
  rbd pool init vms
  for image in $IMAGES; do rbd create --size 4M "vms/$image"; done
  retry ceph_is_healthy
}
once create_rbd_images
