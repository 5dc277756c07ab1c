# Certificates for libvirt and for QEMU, and a TLS listener beside the one for tcp.
create_ca() { issue ca - "cn = lab" ca cert_signing_key "expiration_days = 3650"; }
once create_ca
for file in CA/cacert.pem qemu/ca-cert.pem; do put "/etc/pki/$file" <"$PKI/ca.pem"; done
for kind in server client; do leaf $kind; for_libvirt $kind; for_qemu $kind; done
sed -i 's/^listen_tls = 0/listen_tls = 1/' /etc/libvirt/libvirtd.conf
