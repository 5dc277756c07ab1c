# What the profiles are written with. They run beside the machines, in their working directory.
set -e -o pipefail
DATA_LUN=/dev/disk/by-id/wwn-0x60000000000000000e00000000010001
SBD_LUN=/dev/disk/by-id/wwn-0x60000000000000000e00000000010002

on() { ssh -F ssh_config "$1" "set -e; $2"; }
both() {
  on alpha "$1" </dev/null &
  on bravo "$1" </dev/null
  wait $!
}
settle() { on alpha 'crm_resource --wait --timeout 600'; }

# These print parts of the CIB: under emulation, each call of crm or pcs takes many seconds.
pairs() { # TAG ID NAME=VALUE...
  echo "<$1 id='$2-$1'>"
  for pair in "${@:3}"; do
    echo "<nvpair id='$2-$1-${pair%%=*}' name='${pair%%=*}' value='${pair#*=}'/>"
  done
  echo "</$1>"
}
op() { echo "<op id='$1-$2-${3:-0}' name='$2' interval='${3:-0}s' timeout='300s' $4/>"; }
primitive() { # ID CLASS:[PROVIDER]:TYPE NAME=VALUE...; more in $META and $OPERATIONS
  IFS=: read -r class provider type <<<"$2"
  echo "<primitive id='$1' class='$class' ${provider:+provider=\"$provider\"} type='$type'>$META"
  pairs instance_attributes "$1" "${@:3}"
  echo "<operations>$(op "$1" start; op "$1" stop; op "$1" monitor 600)$OPERATIONS</operations></primitive>"
}
clone() { # as primitive; meta attributes in $CLONE
  echo "<clone id='$1-clone'>$(primitive "$@"; pairs meta_attributes "$1-clone" interleave=true $CLONE)</clone>"
}
after() { # FIRST THEN
  echo "<rsc_order id='$2-after-$1' first='$1' then='$2'/>"
  echo "<rsc_colocation id='$2-with-$1' rsc='$2' with-rsc='$1' score='INFINITY'/>"
}
configure() { # RESOURCES CONSTRAINTS
  echo "<configuration><resources>$1</resources><constraints>$2</constraints></configuration>" |
    on alpha 'cibadmin --modify --allow-create --scope configuration --xml-pipe'
  settle
}

listen_on_tcp() {
  both 'echo "auth_tcp = \"none\"" >>/etc/libvirt/libvirtd.conf
    systemctl stop libvirtd
    systemctl enable --now libvirtd-tcp.socket
    systemctl start libvirtd'
}
plain_vm() { # DISK CONSTRAINTS NAME=VALUE...: starts web on alpha
  case $1 in /dev/*) type=block source=dev ;; *) type=file source=file ;; esac
  for node in alpha bravo; do
    on $node 'cat >/var/lib/libvirt/boot/guest' <guest
    sed "s|TYPE|$type|; s|SOURCE|$source='$1'|" "$FILES/domain.xml" | on $node 'cat >/etc/libvirt/web.xml'
  done
  configure "$(primitive web ocf:heartbeat:VirtualDomain config=/etc/libvirt/web.xml "${@:3}")" \
    "$2<rsc_location id='web-home' rsc='web' node='alpha' score='50'/>"
  on alpha 'virsh domstate web; until grep -q DISK /var/log/libvirt/console.log; do sleep 2; done'
}
live_vm() { # DISK CONSTRAINTS
  META=$(pairs meta_attributes web allow-migrate=true) OPERATIONS=$(op web migrate_to; op web migrate_from) \
    plain_vm "$1" "$2" hypervisor=qemu:///system migration_transport=tcp \
    autoset_utilization_{cpu,host_memory,hv_memory}=false
}
