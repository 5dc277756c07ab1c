"""Every command finds a VM by its resource's name and by its domain's name, and rejects others."""

from __future__ import annotations

import asyncio
import re

import click
import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.domains import start_by_hand
from backends.journal.store import Journal
from backends.model.cluster import Failure
from backends.model.replace import replace
from support.cli.still_backend import StillBackend
from tui.cli import group
from tui.dialogs.console import ConsoleScreen

RESOURCE, DOMAIN, UNKNOWN = "web1", "shop", "nosuchvm"

LINES = {
    ("why", "subject"): ("why {}", "why {} --at -1s"),
    ("logs", "vm"): ("logs --vm {}",),
    ("preview", "vm"): ("preview {} bravo",),
    ("doctor", "vm"): ("doctor --vm {}",),
    ("move", "vms"): ("move {} bravo", "move web2,{} charlie", "move web2 {} charlie"),
    ("migrate", "vm"): ("migrate {} bravo", "migrate web2,{} charlie"),
    ("abort", "vm"): ("abort {}",),
    ("ban", "vm"): ("ban {} bravo", "ban web2,{} charlie"),
    ("prefer", "vm"): ("prefer {} bravo", "prefer web2,{} charlie"),
    ("cleanup", "name"): ("cleanup {}", "cleanup web2,{}"),
    ("maintenance", "name"): ("maintenance {}", "maintenance {} --end", "maintenance web2,{}"),
    **{
        (command, "vm"): (f"{command} {{}}", f"{command} web2,{{}}")
        for command in ("start", "stop", "restart", "clear", "refresh", "manage", "unmanage", "fix")
    },
    ("adopt", "domain"): ("adopt {}",),
    ("adopt", "like"): ("adopt wiki --like {}",),
    ("adopt", "needs"): ("adopt wiki --needs {}",),
    ("release", "vm"): ("release {}",),
    ("rolling-reboot", "restarted"): (
        "rolling-reboot --restart {}",
        "rolling-reboot --outdated --restart web2,{}",
    ),
    ("rolling-reboot", "shut_down"): ("rolling-reboot --shut-down {}",),
    ("console", "vm"): ("console {}",),
}
"""For each parameter that takes a VM, command lines with `{}` in its place."""

OTHERS = {
    "since": {"time_"},
    "why": {"at"},
    "logs": {"began", "ended", "grep"},
    "report": {"since"},
    "ban": {"lifetime"},
    "prefer": {"lifetime"},
    "adopt": {"name", "agent", "template", "timeouts", "definition"},
    "rolling-reboot": {"update", "command"},
    "shutdown-cluster": {"within", "command"},
    "start-cluster": {"wait", "without"},
}
"""The parameters that take some text, but no VM. Those for nodes and hosts need not be listed."""


def list_parameters(name):
    return group.vmferry.get_command(click.Context(group.vmferry), name).params


def make_cluster():
    """The guest of web1 has crashed once, so that there is something to clean up and to tell."""
    backend = SimulatedBackend(3, 4, 1, 0, "calm")
    backend.world.guest(RESOURCE).domain = DOMAIN
    backend.world.state.touch(backend.world.guest(RESOURCE))
    start_by_hand(backend.world.state, "wiki", "bravo")
    backend.world.execute(("virsh", "destroy", DOMAIN))
    backend.world.advance(90)
    return backend


def show_console(backend, target, app_class):
    """Stands in for the terminal: print which console opens."""

    async def run():
        app = app_class(backend, Journal.default())
        async with app.run_test() as pilot:
            while app.is_running and app.return_code is None:
                if isinstance(app.screen, ConsoleScreen):
                    return app.screen._heading
                await pilot.pause()
        return ""

    click.echo(asyncio.run(run()))
    return 0


@pytest.fixture
def answer(vmferry, monkeypatch):
    """Runs a line on a new cluster. Returns the exit code and the output, without times."""
    monkeypatch.setattr("tui.cli.commands.console.need_terminal", lambda _: None)
    monkeypatch.setattr("tui.cli.launcher.show_board", show_console)

    def run(line, backend=None):
        words, backend = line.split(), backend or make_cluster()
        if any(each.name == "dry_run" for each in list_parameters(words[0])):
            words.append("--dry-run")
        past = backend.record if "--at" in words else None
        ended = vmferry(*words, on=backend, past=past)
        said = re.sub(r"\d+:[\d:.]+|\d+ s\b", "TIME", ended.out + ended.err)
        return ended.code, " ".join(said.split())

    return run


@pytest.mark.parametrize("command", group.COMMANDS)
def test_each_command_resolves_names_in_the_same_way(answer, command):
    common = {each.name for each in group.vmferry.params} | {"host_words", "node", "nodes"}
    for parameter in list_parameters(command):
        if parameter.type is not click.STRING:
            continue
        if parameter.name in common | OTHERS.get(command, set()):
            continue
        assert (command, parameter.name) in LINES, "add this parameter to LINES or to OTHERS"
        for line in LINES[command, parameter.name]:
            code, said = answer(line.format(RESOURCE))
            assert code != 2 and "a bug" not in said, (line, said)
            assert answer(line.format(DOMAIN)) == (code, said), line
            code, said = answer(line.format(UNKNOWN))
            assert code == 2 and re.search(f"no [\\w ]+ '{UNKNOWN}'", said), (line, said)


def with_failures(*names):
    """The cluster has the group mail-service of mail-ip and mail."""
    cluster = SimulatedBackend(3, 16, 1, 0, "calm").world.cluster()
    failures = tuple(Failure(name, "alpha", "monitor", 7, "", None) for name in names)
    return replace(cluster, failures=failures)


@pytest.mark.parametrize(
    ("typed", "failed"),
    [("deleted", "deleted"), ("mail-ip", "mail-ip"), ("mail-service", "mail-ip")],
)
def test_cleanup_finds_the_failures_of_other_resources(answer, monkeypatch, typed, failed):
    backend = SimulatedBackend(3, 16, 1, 0, "calm")
    cluster = with_failures(failed)
    monkeypatch.setattr(backend.world, "cluster", lambda: cluster)
    code, said = answer(f"cleanup {typed}", backend)
    assert code == 0 and f"Clean up the failures of {failed}" in said, said


def test_cleanup_of_a_group_names_its_failed_members(answer):
    code, said = answer("cleanup mail-service", StillBackend(with_failures("mail", "mail-ip")))
    assert code == 4 and "`vmferry cleanup mail,mail-ip`" in said


@pytest.mark.parametrize(
    ("line", "text"),
    [
        (f"migrate web2 {DOMAIN}", f"'{DOMAIN}' is a VM, not a node"),
        (f"stop web2 {DOMAIN}", f"For both VMs, write web2,{DOMAIN}"),
        ("maintenance alpah", "did you mean alpha?"),
    ],
)
def test_a_slip_is_explained(answer, line, text):
    assert text in answer(line)[1]


def test_a_domain_that_is_named_like_another_resource_can_be_adopted(answer):
    backend = make_cluster()
    start_by_hand(backend.world.state, RESOURCE, "bravo")
    code, said = answer(f"adopt {RESOURCE} --name other --definition /srv/other.xml", backend)
    assert code == 0 and "nothing to do" not in said, said
