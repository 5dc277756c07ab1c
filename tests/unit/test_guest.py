"""Addresses, rates and XML of a guest, from what virsh prints."""

from backends.guest import Counters, measure_traffic, parse_addresses, parse_counters
from backends.model.guest import Traffic
from backends.pacemaker.secrets import redact_xml


def test_only_addresses_that_others_can_reach_are_kept():
    text = """\
 lo         00:00:00:00:00:00    ipv4         127.0.0.1/8
 Ethernet 2 52:54:00:12:34:56    ipv4         192.0.2.7/24
 -          -                    ipv6         fe80::5054:ff:fe12:3456/64
 -          -                    ipv6         2001:db8::7/64
 eth1       52:54:00:12:34:57    N/A          N/A
"""
    assert list(parse_addresses(text)) == ["192.0.2.7", "2001:db8::7"]


DOMSTATS = """\
Domain: 'it's web 1'
  net.count=1
  net.0.name=vnet8
  net.0.rx.bytes=30
  net.0.rx.pkts=970
  net.0.tx.bytes=40
  block.count=2
  block.0.name=vda
  block.0.path=/srv/block.0.rd.bytes=7
  block.0.rd.bytes=1000
  block.0.wr.bytes=2000
  block.1.name=sda
  block.1.rd.bytes=352
  block.1.wr.bytes=0
Domain: 'busy'
  net.count=0
  block.count=1
  block.0.name=vda
"""


def test_the_devices_of_each_domain_are_added_up():
    totals = {"rd": 1352, "wr": 2000, "rx": 30, "tx": 40}
    assert parse_counters(DOMSTATS, "alpha", 10) == {
        "it's web 1": Counters(10, "alpha", totals, ("vnet8", "vda", "sda")),
        "busy": Counters(10, "alpha", {}, ("vda",)),
    }


def test_a_counter_that_began_anew_gives_no_rate():
    first = Counters(10, "alpha", {"rd": 100, "wr": 900}, ("vnet1",))
    for node, totals, interface, traffic in (
        ("alpha", {"rd": 500, "wr": 900, "rx": 7}, "vnet1", Traffic(200, 0)),
        ("alpha", {"rd": 500, "wr": 3}, "vnet1", Traffic()),
        ("alpha", {"rd": 500, "wr": 999}, "vnet2", Traffic()),
        ("bravo", {"rd": 500, "wr": 999}, "vnet1", Traffic()),
    ):
        assert measure_traffic(first, Counters(12, node, totals, (interface,))) == traffic


def test_the_xml_has_no_secrets():
    text = redact_xml(
        "<name>web1</name>\n<graphics type='vnc' passwd='hush1'/>\n"
        "<entry name='opt/com.coreos/config'>hush2</entry>\n<qemu:arg value='data=hush3'/>"
    )
    assert "<name>web1</name>" in text
    assert "hush" not in text
