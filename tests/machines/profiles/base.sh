# What all profiles start from: a login to the SAN, and a cluster that is not enabled at boot.
both 'echo "InitiatorName=iqn.2026-01.test.lab:$(hostname)" >/etc/iscsi/initiatorname.iscsi
  sed -i "s/^node.startup = manual/node.startup = automatic/" /etc/iscsi/iscsid.conf
  systemctl restart iscsid
  iscsiadm -m discovery -t sendtargets -p 10.77.0.1
  systemctl restart open-iscsi
  systemctl start pacemaker
  virsh capabilities >/dev/null'
on alpha 'until crmadmin --dc_lookup --quiet | grep -qE "alpha|bravo"; do sleep 3; done
  crm_attribute --name no-quorum-policy --update freeze
  crm_attribute --name load-threshold --update 0%
  crm_attribute --type rsc_defaults --name resource-stickiness --update 100'
configure "$(primitive fence stonith::fence_machine pcmk_host_list=alpha,bravo pcmk_delay_max=5)"
