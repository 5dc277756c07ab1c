"""`start` and `stop` take several VMs, and a HOST stays a HOST."""

from __future__ import annotations

import json

from backends.model import commands
from support.cli.scene import calm
from support.workflow_helpers import found, written


def test_commas_separate_vms_and_the_next_word_is_a_host(vmferry):
    ended = vmferry("stop", "web1,web2,staging", "alpha", "--yes", "--json", on=calm())
    assert ended.code == 0, ended.err
    assert vmferry.target.hosts == ("alpha",)
    assert [vm["state"] for vm in json.loads(ended.out.splitlines()[-1])["vms"]] == ["stopped"] * 3


def test_a_host_with_the_name_of_a_vm_is_not_stopped(vmferry):
    ended = vmferry("stop", "web1", "web2", "--yes", on=(backend := calm()))
    assert vmferry.target.hosts == ("web2",) and found(backend, "web2").node
    assert "write web1,web2" in ended.out + ended.err


def test_spaces_separate_vms_where_no_host_is_possible(vmferry, home):
    (config := home / "config.toml").write_text('[clusters.lab]\nhosts = ["alpha"]\n')
    options = ("-c", "lab", "--config", str(config), "--dry-run")
    assert "Shut down web1 and web2" in vmferry("stop", "web1", "web2", *options, on=calm()).out


def test_one_misspelt_name_stops_nothing(vmferry):
    ended = vmferry("stop", "web1,wbe2", "--yes", on=(backend := calm()))
    assert ended.code and "wbe2" in ended.err and not written(backend)


def test_a_skipped_vm_that_still_runs_is_a_failure(vmferry):
    backend = calm()
    backend.world.execute(commands.set_maintenance("web2").argv)
    ended = vmferry("stop", "web1,web2", "--yes", on=backend)
    assert ended.code == 1 and "skipped web2" in ended.err
