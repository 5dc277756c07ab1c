"""Probes that share a process answer as they would alone, with the real shell and virsh."""

import subprocess

import pytest

from backends.doctor import batches, script
from backends.model.findings import Probe, ProbeResult

VIRSH = ("virsh", "-q", "-c", "test:///default")


def dump(*names):
    return Probe.of_each(" ".join(names), ((*VIRSH, "dumpxml", "--domain", n) for n in names))


def run(probes, *before):
    argv = (*before, *script.COMMAND)
    done = subprocess.run(argv, input=script.script(probes), capture_output=True, check=True)
    return script.parse(done.stdout, probes)


def ask(probes, *before):
    combined = batches.combine(probes)
    results = run([each.probe for each in combined], *before)
    return batches.separate(combined, results), batches.list_rejected(combined, results)


def in_brief(results):
    return {name: (r.exit_status, r.stdout.strip(), r.said) for name, r in results.items()}


def test_libvirt_is_asked_in_one_session():
    probes = [
        dump("test"),
        dump('it\'s "gone"; quit', "test"),
        Probe.of_each("list", [(*VIRSH, "list", "--name"), ("echo", "#all"), (*VIRSH, "version")]),
        Probe.of("host", *VIRSH, "capabilities"),
    ]
    together, rejected = ask(probes)
    assert len(batches.combine(probes)) == 1 and not rejected
    assert in_brief(together) == in_brief(run(probes))
    assert [together[each.name].ok for each in probes] == [True, False, True, True]


def test_what_can_hang_keeps_its_own_process():
    probes = [
        Probe.of("host", *VIRSH, "version"),
        Probe.of("guest", *VIRSH, "domjobinfo", "test"),
        Probe.of("storage", *VIRSH, "vol-list", "default-pool"),
        Probe.of("far", "virsh", "-q", "-c", "qemu+tcp://bravo/system", "version"),
    ]
    assert {each.probe for each in batches.combine(probes)} == set(probes)


def test_an_option_that_virsh_lacks_has_the_probes_sent_singly():
    probes = [dump("test"), Probe.of("new", *VIRSH, "list", "--no-such-option")]
    together, rejected = ask(probes)
    assert set(rejected) == set(probes) and not any(each.ok for each in together.values())


def test_without_libvirt_each_probe_says_so(tmp_path):
    virsh = ("virsh", "-c", f"qemu+unix:///system?socket={tmp_path}/none")
    together, rejected = ask([Probe.of(word, *virsh, word) for word in ("version", "list")])
    assert not rejected and len(together) == 2
    assert all(not each.ok and "failed to connect" in each.said for each in together.values())


@pytest.mark.parametrize("printed", ["", "<domain/>"])
def test_a_session_that_hangs_keeps_its_answers_so_far(tmp_path, printed):
    answers = rf"printf '9.0\036{printed}'; printf 'error: \036\n' >&2"
    (tmp_path / "virsh").write_text(f"#!/bin/sh\n{answers}; sleep 600")
    (tmp_path / "virsh").chmod(0o755)
    words = ("dumpxml", "version", "list")
    probes = [Probe.of(word, *VIRSH, word, limit_s=1) for word in words]
    together, rejected = ask(probes, "env", f"PATH={tmp_path}:/usr/bin:/bin")
    assert not rejected
    assert [together[word] for word in words] == [
        ProbeResult(None, printed),
        ProbeResult(0, "9.0"),
        ProbeResult(),
    ]


def test_quick_probes_share_a_shell():
    scripts = ("echo out; echo err >&2; false", "printf 'no end'", "cat /no/such", "true")
    probes = [Probe(each, each, is_quick=True) for each in scripts]
    assert len(batches.combine(probes)) == 1
    assert ask(probes)[0] == run(probes)


def test_quick_probes_after_one_that_hangs_have_no_answer():
    scripts = ("echo 1", "sleep 600", "echo 3")
    together, _ = ask([Probe(each, each, limit_s=1, is_quick=True) for each in scripts])
    assert [together[each].exit_status for each in scripts] == [0, None, None]
