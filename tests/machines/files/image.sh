# image.sh ROOT KEYS: makes root.img, vmlinuz and initrd in the current directory.
files=$(dirname "$0")
cp -a "$1" root

printf 'MODULES=list\nCOMPRESSLEVEL=1\n' >root/etc/initramfs-tools/conf.d/small
printf '%s\n' virtio_pci virtio_blk ext4 crc32c_generic >root/etc/initramfs-tools/modules
chroot root update-initramfs -u
cp root/boot/vmlinuz-* vmlinuz
cp root/boot/initrd.img-* initrd

install -Dm600 "$2/operator.pub" root/root/.ssh/authorized_keys
install -m600 "$2/host-alpha" root/etc/ssh/ssh_host_ed25519_key
install -m644 "$2/host-alpha.pub" root/etc/ssh/ssh_host_ed25519_key.pub
install -m755 "$files/fence_machine" root/usr/sbin/
install -m644 "$files/corosync.conf" root/etc/corosync/

# The name and the machine id come from the kernel's command line.
rm -f root/etc/hostname root/var/lib/dbus/machine-id root/etc/apt/apt.conf.d/99mmdebstrap
: >root/etc/machine-id
: >root/etc/resolv.conf
echo '/dev/vda / ext4 defaults 0 0' >root/etc/fstab
cat >root/etc/hosts <<'END'
127.0.0.1 localhost
10.77.0.1 san
10.77.0.11 alpha.lab.test alpha
10.77.0.12 bravo.lab.test bravo
10.77.0.13 charlie.lab.test charlie filer
END
cat >root/etc/network/interfaces <<'END'
auto lo eth0
iface lo inet loopback
iface eth0 inet manual
  up ip address add $(hostname -i)/24 dev eth0
END
# Not the operator's zone, so that a time which is not converted shows.
ln -sf /usr/share/zoneinfo/Europe/Berlin root/etc/localtime

# Debian enables all that it installs. Each profile starts what it needs.
for unit in pacemaker corosync sbd logd dlm lvmlockd lvmlocks sanlock wdmd o2cb ocfs2 cron e2scrub_reap \
  nfs-server nfs-kernel-server nfs-blkmap fsidd; do
  rm -f root/etc/systemd/system/*.wants/$unit.service root/etc/systemd/system/*.requires/$unit.service
  rm -f root/etc/rc?.d/S??$unit
done
rm -f root/etc/systemd/system/timers.target.wants/* root/etc/update-motd.d/*
install -D /dev/null root/var/lib/systemd/linger/root
sed -i 's/usage-count yes/usage-count no/' root/etc/drbd.d/global_common.conf
touch root/etc/.updated root/var/.updated

mke2fs -q -t ext4 -E lazy_itable_init=0 -d root root.img 4G
rm -r root
