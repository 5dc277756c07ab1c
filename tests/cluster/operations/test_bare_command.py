"""Where Pacemaker's own command migrates live, vmferry does too: with exit code 0, without a
guard, and leaving nothing behind. Where that command reboots a guest, vmferry does not."""

from dataclasses import dataclass

import pytest

from lab import reset
from search.oracle import observe
from search.traits import configured
from support.engine.copies import Log, rest, without_trace
from support.engine.operator import DONE, REFUSED

pytestmark = pytest.mark.comparison


@dataclass(frozen=True)
class Shape:
    traits: str = ""
    vm: str = "web1"
    source: str = "alpha"
    target: str = "bravo"
    rebooted: tuple[str, ...] = ()
    """By the bare command. It is stated, so that no row silently stops comparing migrations."""
    returns: bool = False
    """Whether the VM would go back without the constraint of its move, which then stays."""


SHAPES = {
    "plain": Shape(),
    "group": Shape("group web1 web2"),
    "group-by-its-last": Shape("group web1 web2", "web2"),
    "group-before-a-resource": Shape("group web1 address"),
    "group-after-a-resource": Shape("live db1", "mail1", "bravo", "alpha", rebooted=("mail1",)),
    "order": Shape("order web1 web2"),
    "colocation": Shape("colocation web1 web2 INFINITY"),
    "order-and-colocation": Shape("order web1 web2, colocation web1 web2 INFINITY"),
    "anti-colocation": Shape("colocation web1 app1 -INFINITY", target="charlie"),
    "sets": Shape("set colocation web1 web2, set order web1 web2 app1"),
    "clone-below": Shape("clone web1 web2"),
    "template": Shape("template web1 web2"),
    "no-stickiness": Shape("stickiness 0", returns=True),
    "utilization": Shape("utilization balanced 3"),
}


def rows(*short):
    """`short`: the rows that every run of CI has."""
    marks = {name: [pytest.mark.short] for name in short}
    return [pytest.param(each, id=name, marks=marks.get(name, ())) for name, each in SHAPES.items()]


@pytest.fixture
def shape(request, settled_lab):
    traits = [each for each in request.param.traits.split(", ") if each]
    with configured(settled_lab, traits):
        assert settled_lab.where(request.param.vm) == request.param.source
        yield request.param


def run_bare(lab, shape, *commands):
    """Run the commands, and restore the lab. Return the migrations and the resulting places."""
    before, log = observe(lab).boot_ids, Log(lab)
    for command in commands:
        lab.cluster.ask(*command.split())
        rest(lab)
    after = observe(lab).boot_ids
    assert {vm for vm in before if after.get(vm) != before[vm]} == {*shape.rebooted}
    result = list_arrivals(log), lab.cluster.placement()
    reset.settle(lab)
    lab.wait_guests()
    return result


def list_arrivals(log):
    return sorted(log.find(r"Result of migrate_from operation for (\S+) on (\S+): (?:ok|OK)"))


@pytest.mark.parametrize("shape", rows("group", "template"), indirect=True)
def test_a_move_does_as_well_as_crm_resource(shape, operator, aftermath, lab):
    move = f"crm_resource --move --resource {shape.vm} --node {shape.target}"
    clear = f"crm_resource --clear --resource {shape.vm}"
    arrivals, places = run_bare(lab, shape, *([move] if shape.returns else [move, clear]))
    with without_trace(lab, aftermath):
        log = Log(lab)
        ended = operator.run("migrate", shape.vm, shape.target, "--yes")
        ended.expect(REFUSED if shape.rebooted else DONE)
        rest(lab)
        result = list_arrivals(log), lab.cluster.placement()
        if shape.returns:
            operator.run("prefer", shape.vm, shape.target, "--lift", "--yes").expect(DONE)
    assert not log.list_guarded()
    if not shape.rebooted:
        assert (shape.vm, shape.target) in arrivals
        assert result == (arrivals, places)


@pytest.mark.parametrize("shape", rows("order-and-colocation"), indirect=True)
def test_an_evacuation_does_as_well_as_crm_standby(shape, operator, aftermath, lab):
    arrivals, _ = run_bare(lab, shape, f"crm_standby --node {shape.source} --update on")
    with without_trace(lab, aftermath):
        log = Log(lab)
        ended = operator.run("evacuate", shape.source, "--yes")
        if not shape.rebooted:
            ended.expect(DONE)
            assert lab.crm_mon().find(f"nodes/*[@name='{shape.source}']").get("standby") == "true"
        left = {vm for vm, node in lab.cluster.placement().items() if node == shape.source}
        assert left == {*shape.rebooted}
        assert len(list_arrivals(log)) <= len(arrivals) and not log.list_guarded()
        lab.cluster.ask("cibadmin", "--delete", "--xpath", "//node/*[nvpair/@name='standby']")
