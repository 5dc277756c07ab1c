"""Addresses, rates and XML of a guest, from what virsh prints."""

from backends.guest import Counters, measure_traffic, parse_addresses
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


def test_a_counter_that_began_anew_gives_no_rate():
    first = Counters(10, "alpha", {"rd": 100, "wr": 900})
    assert measure_traffic(first, Counters(12, "alpha", {"rd": 500, "wr": 3})) == Traffic(200)
    assert measure_traffic(first, Counters(12, "bravo", {"rd": 500})) == Traffic()


def test_the_xml_has_no_secrets():
    text = redact_xml(
        "<name>web1</name>\n<graphics type='vnc' passwd='hush1'/>\n"
        "<entry name='opt/com.coreos/config'>hush2</entry>\n<qemu:arg value='data=hush3'/>"
    )
    assert "<name>web1</name>" in text
    assert "hush" not in text
