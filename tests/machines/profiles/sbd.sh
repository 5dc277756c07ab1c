# Fencing by SBD, with one disk on iSCSI and a watchdog card. The VM has a LUN of its own.
listen_on_tcp
on alpha "sbd -d $SBD_LUN -1 30 -4 60 create
  crm_attribute --name stonith-timeout --update 120s
  cibadmin --delete --xml-text '<primitive id=\"fence\"/>'"
both 'systemctl stop pacemaker'
both "systemctl stop corosync
  printf '%s\n' SBD_DEVICE=$SBD_LUN SBD_WATCHDOG_TIMEOUT=30 'SBD_OPTS=\"-I 20\"' >>/etc/default/sbd
  mkdir -p /etc/systemd/system/sbd.service.d
  printf '%s\n' [Service] TimeoutStartSec=300 >/etc/systemd/system/sbd.service.d/delay.conf
  SYSTEMCTL_SKIP_SYSV=1 systemctl enable sbd corosync pacemaker"
# The delay is for the boot after a fencing, which must outlast msgwait.
both 'systemctl start pacemaker; echo SBD_DELAY_START=90 >>/etc/default/sbd; sync'
on alpha 'until crmadmin --dc_lookup --quiet | grep -qE "alpha|bravo"; do sleep 3; done'
configure "$(primitive sbd stonith::fence_sbd devices=$SBD_LUN power_timeout=90 pcmk_delay_max=5)"
live_vm $DATA_LUN ""
