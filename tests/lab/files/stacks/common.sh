# Precedes each script of a stack or a fault. A stack's script runs on all nodes at the same time,
# before libvirtd and the cluster start for the first time.
set -e
NODE=$HOSTNAME NODES=$(</srv/lab/fence/nodes) PKI=/srv/lab/pki

address() { awk -v node="$1" '$2 == node { print $1 }' /etc/hosts; }
put() { mkdir -p "${1%/*}"; cat >"$1"; }

retry() {
  local deadline=$((SECONDS + 180))
  until "$@"; do
    [ $SECONDS -lt $deadline ] || { echo "gave up on: $*" >&2; return 1; }
    sleep 1
  done
}

# once FUNCTION: alpha runs it, and the other nodes wait for that.
once() {
  if [ "$NODE" = alpha ]; then "$1"; put "/srv/lab/done/$1" </dev/null; fi
  retry test -e "/srv/lab/done/$1"
}

# at_boot NAME <SCRIPT: runs it now, and at each boot. `boot NAME` runs it again.
at_boot() { put "/etc/lab-boot.d/$1"; boot "$1"; }
boot() {
  sh -e "/etc/lab-boot.d/$1" </dev/null >>/var/log/lab-boot.log 2>&1 ||
    { tail /var/log/lab-boot.log >&2; return 1; }
}

# end PROGRAM: ends it on this node, and waits for that.
end() {
  for pid in $(pidof "$1"); do kill "$pid"; retry test ! -e "/proc/$pid"; done
}

restart_libvirtd() { systemctl restart libvirtd; }

# Nodes have no systemd. This stands in for it, so that advice can be pasted.
systemctl() {
  local verb=$1 unit program
  shift
  for unit; do
    program=${unit%%[.@]*}
    case $verb:$program in
      *:--now) ;;
      stop:*) end "$program" ;;
      restart:*) end "$program"; systemctl start "$program" ;;
      reload:*) kill -HUP "$(pidof "$program")" ;;
      enable:*) [[ " $* " != *" --now "* ]] || systemctl start "$program" ;;
      start:libvirtd) start_daemons libvirtd; retry virsh uri >/dev/null ;;
      start:*) pidof "$program" >/dev/null || boot "$(basename /etc/lab-boot.d/??-"$program")" ;;
      *) echo "the lab cannot do: systemctl $verb $unit" >&2; return 1 ;;
    esac
  done
}

# issue NAME ISSUER TEMPLATE-LINE…: writes NAME.key and NAME.pem. With ISSUER - it signs itself.
issue() {
  local name=$PKI/$1
  local by=(--generate-certificate --load-ca-certificate "$PKI/$2.pem" --load-ca-privkey "$PKI/$2.key")
  [ "$2" != - ] || by=(--generate-self-signed)
  printf '%s\n' "${@:3}" | put "$name.info"
  [ -e "$name.key" ] || certtool --generate-privkey --bits 2048 --no-text --outfile "$name.key"
  certtool "${by[@]}" --load-privkey "$name.key" --template "$name.info" --outfile "$name.pem"
}

# leaf server|client [HOST [TEMPLATE-LINE…]]: issues a certificate for this node.
leaf() {
  local host=${2:-$NODE}
  issue "$NODE-$1" ca "cn = $host" "dns_name = $host" "tls_www_$1" signing_key encryption_key "${@:3}"
}

# for_libvirt, for_qemu server|client: install the one that was issued last.
for_libvirt() {
  install -D -m 644 "$PKI/$NODE-$1.pem" "/etc/pki/libvirt/$1cert.pem"
  install -D -m 600 "$PKI/$NODE-$1.key" "/etc/pki/libvirt/private/$1key.pem"
}
for_qemu() {
  install -D -m 644 "$PKI/$NODE-$1.pem" "/etc/pki/qemu/$1-cert.pem"
  install -D -m 600 "$PKI/$NODE-$1.key" "/etc/pki/qemu/$1-key.pem"
}

ceph_is_healthy() {
  local status
  status=$(ceph status) && [[ $status == *HEALTH_OK*" 3 up"*" 8 active+clean"* ]]
}
gluster_is_healthy() { [ "$(gluster volume heal gv info | grep -c '^Number of entries: 0')" = 3 ]; }
