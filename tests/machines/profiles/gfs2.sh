# iSCSI, DLM and GFS2, with sanlock's leases on that file system.
on alpha "mkfs.gfs2 -O -K -q -p lock_dlm -t real:vms -j 2 -J 16 $DATA_LUN"
configure "$(clone dlm ocf:pacemaker:controld
  clone vmfs ocf:heartbeat:Filesystem device=$DATA_LUN directory=/srv/vms fstype=gfs2 options=noatime)" \
  "$(after dlm-clone vmfs-clone)"
on alpha 'mountpoint /srv/vms
  truncate -s 8M /srv/vms/web.img
  install -d -o sanlock -g sanlock -m 770 /srv/vms/sanlock
  install -o sanlock -g sanlock -m 660 /dev/null /srv/vms/sanlock/__LIBVIRT__DISKS__
  truncate -s 1M /srv/vms/sanlock/__LIBVIRT__DISKS__
  sanlock direct init -s __LIBVIRT__DISKS__:0:/srv/vms/sanlock/__LIBVIRT__DISKS__:0'
both 'id=$(crm_node --cluster-id)
lockspace=__LIBVIRT__DISKS__:$id:/srv/vms/sanlock/__LIBVIRT__DISKS__:0
echo "lock_manager = \"sanlock\"" >>/etc/libvirt/qemu.conf
cat >>/etc/libvirt/qemu-sanlock.conf <<END
auto_disk_leases = 1
disk_lease_dir = "/srv/vms/sanlock"
host_id = $id
user = "sanlock"
group = "sanlock"
END
cat >/etc/systemd/system/libvirt-sanlock.service <<END
[Unit]
Wants=sanlock.service
After=sanlock.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=-sanlock client add_lockspace -s $lockspace
ExecStart=sanlock client inq_lockspace -s $lockspace
ExecStop=sanlock client rem_lockspace -s $lockspace
END
SYSTEMCTL_SKIP_SYSV=1 systemctl enable --now wdmd sanlock
until sanlock client status; do sleep 1; done
systemctl start libvirt-sanlock'
listen_on_tcp
configure "$(clone libvirt-sanlock systemd::libvirt-sanlock)" "$(after vmfs-clone libvirt-sanlock-clone)"
live_vm /srv/vms/web.img "$(after vmfs-clone web; after libvirt-sanlock-clone web)"
