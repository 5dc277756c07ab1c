"""A change is one write, and takes back only what is still its own."""

import json
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from threading import Event

import pytest

from lab.pace import held, hurried
from lab.system import write
from support.engine.acting import foreign_move
from support.engine.copies import Log, epoch, is_copying, preferred, rest, without_trace
from support.engine.operator import DONE
from support.waiting import PATIENCE_S, until

EVACUATE = ("evacuate", "alpha", "--at-once=1", "--yes")
ON_ALPHA = ("web1", "web2")
TOOLS = ("cibadmin", "crm_resource")
OVERTAKEN = """#!/bin/sh
case "$CIB_file $*" in
" "*--move*|" "*--clear*|" "*--delete*|" "*--patch*|" "*--replace*)
    rm /srv/lab/overtake 2>/dev/null && /usr/sbin/{command} </dev/null >/dev/null ;;
esac
exec /usr/sbin/"${{0##*/}}" "$@"
"""


@contextmanager
def overtaken(lab, command):
    """This command reaches the cluster just before the next move or removal."""
    roots = [node.root for node in lab.members.values()]
    tools = [root / "usr/local/sbin" / tool for root in roots for tool in TOOLS]
    once = lab.base / "shared/overtake"
    once.touch()
    try:
        for tool in tools:
            write(tool.with_suffix(".new"), OVERTAKEN.format(command=command), 0o755)
            tool.with_suffix(".new").rename(tool)
        yield
        assert not once.exists(), "nothing was overtaken"
    finally:
        for path in (*tools, once):
            path.unlink(missing_ok=True)


def first_and_second(evacuation, lab):
    evacuation.until(lambda: any(is_copying(lab, vm) for vm in ON_ALPHA), "the first copy")
    return ON_ALPHA if is_copying(lab, ON_ALPHA[0]) else ON_ALPHA[::-1]


def read_targets(operator):
    lines = operator.run(*EVACUATE, "--dry-run", "--json").said.splitlines()
    plan = next(json.loads(line) for line in lines if line.startswith("{"))
    return {each["vm"]: each["target"] for each in plan["vms"]}


def is_in_standby(lab, node):
    return lab.crm_mon().find(f"nodes/node[@name='{node}']").get("standby") == "true"


def test_a_routine_move_changes_the_configuration_twice(operator, aftermath, lab):
    with without_trace(lab, aftermath), hurried(lab):
        before = epoch(lab)
        operator.run("migrate", "web2", "bravo", "--yes").expect(DONE)
        assert (lab.where("web2"), epoch(lab) - before) == ("bravo", 2)


@contextmanager
def changing_attribute(lab):
    """Change a permanent node attribute each second."""
    attribute, stop = ("crm_attribute", "--node", "charlie", "--name", "backup-age"), Event()

    def change():
        while not stop.wait(1 - time.monotonic() % 1):
            lab.cluster.ask(*attribute, "--update", str(time.monotonic()))

    with ThreadPoolExecutor() as pool:
        changing = pool.submit(change)
        try:
            yield
        finally:
            stop.set()
            changing.result()
            lab.cluster.ask(*attribute, "--delete")


def test_a_move_succeeds_while_a_node_attribute_changes_each_second(operator, aftermath, lab):
    with changing_attribute(lab), hurried(lab):
        operator.run("migrate", "web2", "bravo", "--yes").expect(DONE)
    assert (lab.where("web2"), preferred(lab, "web2")) == ("bravo", None)
    aftermath.check()


@pytest.mark.variant
def test_a_kept_preference_is_replaced_in_one_write(operator, aftermath, lab):
    """Without stickiness, the scheduler would send the VM home between two."""
    lab.cluster.ask("crm_resource", "-r", "web2", "--meta", "-p", "resource-stickiness", "-v", "0")
    with hurried(lab):
        operator.run("migrate", "web2", "charlie", "--keep", "--yes").expect(DONE)
        log = Log(lab)
        operator.run("migrate", "web2", "bravo", "--keep", "--yes").expect(DONE)
    assert set(log.find(r"Actions: Migrate +web2 +\( *(.*?) *\)")) == {"charlie -> bravo"}
    name = "cli-prefer-web2"
    for change in log.find(r"(?s)Diff: \+\+\+.*?Completed cib_"):
        removed = f"-- /cib/configuration/constraints/rsc_location[@id='{name}']" in change
        assert not removed or f'id="{name}"' in change, change
    assert preferred(lab, "web2") == lab.where("web2") == "bravo"
    lab.cluster.ask("crm_resource", "-r", "web2", "--meta", "-d", "resource-stickiness")
    lab.cluster.ask("crm_resource", "-r", "web2", "--clear")
    aftermath.check()


def test_an_evacuation_leaves_the_constraint_of_a_colleague_who_was_faster(
    operator, aftermath, lab
):
    with operator.running(*EVACUATE) as evacuation, ExitStack() as stack:
        with held(lab, *ON_ALPHA):
            first, second = first_and_second(evacuation, lab)
        with held(lab, second):
            evacuation.until(lambda: is_copying(lab, second), "the second copy")
            [elsewhere] = {"bravo", "charlie"} - {lab.where(first)}
            stack.enter_context(overtaken(lab, f"crm_resource --move -r {first} -N {elsewhere}"))
        with hurried(lab):
            ended = evacuation.end()
            rest(lab)
    assert preferred(lab, first) == lab.where(first) == elsewhere
    ended.expect(DONE)
    assert is_in_standby(lab, "alpha")
    lab.cluster.ask("crm_resource", "-r", first, "--clear")
    lab.cluster.ask("crm_standby", "--node", "alpha", "--delete")
    aftermath.check()


@pytest.mark.variant
def test_an_evacuation_goes_on_if_a_second_vmferry_takes_a_waiting_vm(
    operator, colleague, aftermath, lab
):
    with operator.running(*EVACUATE) as evacuation:
        with held(lab, *ON_ALPHA):
            _, second = first_and_second(evacuation, lab)
            evacuation.process.send_signal(signal.SIGSTOP)
        with hurried(lab):
            rest(lab)
            colleague.run("migrate", second, "charlie", "--yes").expect(DONE)
            evacuation.process.send_signal(signal.SIGCONT)
            evacuation.end().expect(DONE)
    assert is_in_standby(lab, "alpha") and lab.where(second) == "charlie"
    lab.cluster.ask("crm_standby", "--node", "alpha", "--delete")
    aftermath.check()


@pytest.mark.variant
def test_an_evacuation_skips_a_vm_that_a_colleague_moves(operator, aftermath, lab):
    planned = read_targets(operator)
    with operator.running(*EVACUATE) as evacuation:
        with held(lab, *ON_ALPHA):
            first, second = first_and_second(evacuation, lab)
            evacuation.process.send_signal(signal.SIGSTOP)
        with held(lab, second):
            rest(lab)
            [elsewhere] = {"bravo", "charlie"} - {planned[second]}
            foreign_move(lab, second, elsewhere)
            lab.wait(lambda: is_copying(lab, second), PATIENCE_S, "the colleague's copy")
            evacuation.process.send_signal(signal.SIGCONT)
        evacuation.end().expect(DONE)
    assert is_in_standby(lab, "alpha") and lab.where(first) != "alpha"
    assert preferred(lab, second) == lab.where(second) == elsewhere
    lab.cluster.ask("crm_resource", "-r", second, "--clear")
    lab.cluster.ask("crm_standby", "--node", "alpha", "--delete")
    aftermath.check()


@pytest.mark.variant
def test_an_evacuation_goes_on_if_a_colleague_takes_its_next_vm_first(operator, aftermath, lab):
    planned = read_targets(operator)
    with operator.running(*EVACUATE) as evacuation, ExitStack() as stack:
        with held(lab, *ON_ALPHA):
            _, second = first_and_second(evacuation, lab)
            [elsewhere] = {"bravo", "charlie"} - {planned[second]}
            stack.enter_context(overtaken(lab, f"crm_resource --move -r {second} -N {elsewhere}"))
        with hurried(lab):
            evacuation.end().expect(DONE)
            rest(lab)
    assert is_in_standby(lab, "alpha")
    assert preferred(lab, second) == lab.where(second) == elsewhere
    lab.cluster.ask("crm_resource", "-r", second, "--clear")
    lab.cluster.ask("crm_standby", "--node", "alpha", "--delete")
    aftermath.check()


async def test_the_heartbeat_of_an_ended_operation_is_deleted(connect, lab):
    def read():
        query = "attrd_updater --query --all --name vmferry-1f 2>&1; echo exit=$?"
        return str(lab.run("bravo", "sh", "-c", query))

    async with connect() as backend:
        await backend.show_life("1f", is_running=True)
        await until(lambda: re.search(r'value="\d', read()), "the heartbeat")
        await backend.show_life("1f", is_running=False)
        await until(lambda: not re.search(r'value="\d', read()), "its deletion")
        assert re.search(r"exit=(0|78|105)\b", read())
        assert b"vmferry-1f" not in await backend.configuration()
