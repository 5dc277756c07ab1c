# A shared volume group on iSCSI, locked by lvmlockd and DLM.
listen_on_tcp
both 'sed -i "s/# use_lvmlockd = 0/use_lvmlockd = 1/" /etc/lvm/lvm.conf'
configure "$(clone dlm ocf:pacemaker:controld; clone lvmlockd ocf:heartbeat:lvmlockd)" \
  "$(after dlm-clone lvmlockd-clone)"
on alpha "vgcreate --shared --lock-type dlm vg-san $DATA_LUN; lvcreate -an -Zn -L 16M -n web-disk vg-san"
configure "$(clone vg ocf:heartbeat:LVM-activate vgname=vg-san vg_access_mode=lvmlockd activation_mode=shared)" \
  "$(after lvmlockd-clone vg-clone)"
live_vm /dev/vg-san/web-disk "$(after vg-clone web)"
