# Starts what a cluster node runs and is not running. No argument: all of it; otherwise these names.
# Only a boot asks for `hooks`.
exec </dev/null
mkdir -p /var/log/libvirt /var/log/pacemaker /var/log/corosync
start_sshd() {
  pidof sshd >/dev/null || /usr/sbin/sshd -E /var/log/sshd.log
}
start_hooks() {
  for hook in /etc/lab-boot.d/*; do
    [ ! -e "$hook" ] || sh -e "$hook" >>/var/log/lab-boot.log 2>&1 || :
  done
}
open_sockets() {
  [ -e "/run/$1.socket.pid" ] || LANG=de_DE.UTF-8 LC_ALL= socket-unit "$1" >>/var/log/libvirtd.out 2>&1
}
start_libvirtd() {
  if [ -d /etc/lab-sockets ]; then
    for unit in /etc/lab-sockets/*d.socket; do
      unit=${unit##*/}
      open_sockets "${unit%.socket}"
    done
    return
  fi
  pidof libvirtd >/dev/null && return
  setsid /usr/sbin/libvirtd -d -l -f /etc/libvirt/libvirtd.conf -p /run/libvirtd.pid >>/var/log/libvirtd.out 2>&1
}
is_remote() {
  [ -e /usr/sbin/pacemaker-remoted ]
}
start_corosync() {
  is_remote && return
  pidof corosync >/dev/null || /usr/sbin/corosync >>/var/log/corosync.out 2>&1
  if grep -q 'model: net' /etc/corosync/corosync.conf && ! pidof corosync-qdevice >/dev/null; then
    mkdir -p /run/corosync-qdevice
    /usr/sbin/corosync-qdevice >>/var/log/corosync.out 2>&1
  fi
}
start_cluster() {
  start_corosync
  program=pacemakerd
  is_remote && program=pacemaker-remoted
  pidof $program >/dev/null && return
  PCMK_logfile=/var/log/pacemaker/pacemaker.log PCMK_logfacility=none \
    setsid /usr/sbin/$program >>/var/log/pacemakerd.out 2>&1 &
  echo $! >/run/pacemakerd.pid
}
set -e
for daemon in ${1:-sshd libvirtd cluster}; do
  case $daemon in
    virt*) open_sockets "$daemon" ;;
    *) "start_$daemon" ;;
  esac
done
