# The kernel's DRBD 8.4 with two primaries, on the second disk of each machine.
listen_on_tcp
both 'cat >/etc/drbd.d/r0.res <<END
resource r0 {
  device /dev/drbd0;
  disk /dev/vdb;
  meta-disk internal;
  net { protocol C; allow-two-primaries yes; ping-timeout 50; }
  disk { fencing resource-and-stonith; c-min-rate 0; c-plan-ahead 0; resync-rate 20M; }
  handlers {
    fence-peer /usr/lib/drbd/crm-fence-peer.sh;
    after-resync-target /usr/lib/drbd/crm-unfence-peer.sh;
  }
  on alpha { address 10.77.0.11:7788; }
  on bravo { address 10.77.0.12:7788; }
}
END
modprobe drbd
drbdadm create-md --force r0
drbdadm up r0
drbdadm wait-connect r0'
on alpha 'drbdadm -- --clear-bitmap new-current-uuid r0/0'
configure "$(CLONE='promotable=true promoted-max=2 notify=true' \
  OPERATIONS=$(op drbd monitor 599 "role='Promoted'"; op drbd promote; op drbd demote; op drbd notify) \
  clone drbd ocf:linbit:drbd drbd_resource=r0)"
live_vm /dev/drbd0 "
  <rsc_order id='web-after-drbd-clone' first='drbd-clone' first-action='promote' then='web' then-action='start'/>
  <rsc_colocation id='web-with-drbd-clone' rsc='web' with-rsc='drbd-clone' with-rsc-role='Promoted' score='INFINITY'/>"
