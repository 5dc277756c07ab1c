# A second corosync link on 10.78.0.0/24. It is a macvlan, since not every kernel has VLANs.
number=$(address "$NODE" | cut -d. -f4)
at_boot 10-link <<X
ip link add eth1 link eth0 address 02:00:00:00:78:$number type macvlan
ip address add 10.78.0.$number/24 dev eth1
ip link set eth1 up
X
sed -i 's/^\( *\)ring0_addr: 10.77.\(.*\)/&\n\1ring1_addr: 10.78.\2/' /etc/corosync/corosync.conf
