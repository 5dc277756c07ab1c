# A node in the manner of RHEL and SLES, hardened after the CIS benchmarks. See lab/enterprise.py.
ln -sf bash /usr/bin/sh
echo LANG=de_DE.UTF-8 >/etc/default/locale
at_boot 05-mounts <<X
mount -o remount,noexec,nosuid,nodev /tmp
mount -o remount,noexec,nosuid,nodev /dev/shm
X

for unit in /etc/lab-sockets/*d.socket; do
  daemon=$(basename "$unit" .socket)
  sed "/^listen_/d; s/libvirtd/$daemon/" /etc/libvirt/libvirtd.conf >"/etc/libvirt/$daemon.conf"
done
rm /usr/sbin/libvirtd /etc/libvirt/libvirtd.conf
chmod 700 /etc/libvirt

echo 'Nur befugte Benutzer.' >/etc/issue.net
sed -i '/pam_loginuid\|pam_motd\|pam_mail/d' /etc/pam.d/sshd
sed -i '/pam_systemd/d' /etc/pam.d/common-session
sed -i 's/^UsePAM no/UsePAM yes/' /etc/ssh/sshd_config
# Among the nodes root may log in, which migration_transport=ssh needs.
cat >>/etc/ssh/sshd_config <<X
DenyUsers root@$(address operator)
Banner /etc/issue.net
DisableForwarding yes
MaxAuthTries 4
MaxSessions 4
MaxStartups 10:30:60
LoginGraceTime 60
ClientAliveInterval 15
ClientAliveCountMax 3
Compression no
RekeyLimit 1M 60
Ciphers aes256-gcm@openssh.com,aes256-ctr
KexAlgorithms ecdh-sha2-nistp384,diffie-hellman-group16-sha512
MACs hmac-sha2-512-etm@openssh.com
X
put /etc/sudoers.d/cis <<X
Defaults use_pty, logfile=/var/log/sudo.log, timestamp_timeout=0, umask=0077, always_set_home
X
for home in /root /home/*; do
  echo 'umask 077; declare -xr TMOUT=900' >"$home/.bashrc"
done
