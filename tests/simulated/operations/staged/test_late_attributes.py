"""An operation waits for what it has predicted, also while the scheduler is idle."""

import asyncio
import time

import pytest

from backends.model.commands import node_commands
from backends.model.errors import WorkflowFailed
from backends.model.plan import Action, ActionKind
from backends.operations.checklist.tracking import Checklist, advance
from backends.operations.planning.proposal import Context
from backends.operations.resume import resume
from backends.operations.workflows.unstandby import propose_unstandby
from support.operations.acts import confirm, end_standby, move
from support.operations.scene import boots, place, rebooted, typed
from support.operations.states import service, with_resources
from support.pacemaker import cibs
from support.waiting import until
from support.workflow_helpers import carry_out, cut_short, failure_of, interrupted, unfinished

RULE = """<rsc_location id="online" rsc="db-primary"><rule id="online-rule" score="-INFINITY">
<expression id="online-test" attribute="pingd" operation="not_defined"/></rule></rsc_location>"""
PINGD = """<transient_attributes id="3"><instance_attributes id="status-3">
<nvpair id="status-3-pingd" name="pingd" value="1"/></instance_attributes></transient_attributes>"""
START = Action(ActionKind.START, "agent:2", None, "charlie")
PROMOTE = Action(ActionKind.PROMOTE, "agent:2", "charlie", "charlie")


@pytest.fixture(autouse=True)
async def _standby(backend):
    typed(backend, *node_commands.standby("charlie", on=True).argv)
    await backend.refresh()
    await until(lambda: place(backend, "db-primary") != "charlie", "db-primary has left")
    await until(lambda: not backend.cluster.migrations, "db-primary has arrived")


def add_clone(backend, agent, *predicted, meta=None, **parameters):
    """Add a clone that starts with the standby's end. Return its role, for the test to change."""
    attributes = f'class="ocf" provider="pacemaker" type="{agent}"'
    primitive = cibs.vm("agent", meta, "", parameters, attributes)
    backend.configure("resources", f'<clone id="agent-clone">{primitive}</clone>')
    backend.configure("constraints", RULE)
    backend.predict_also("standby", *predicted)
    state = {"role": "Started"}

    def show(now):
        nodes = () if now.node("charlie").standby else ("charlie",)
        return with_resources(
            now, service("agent", *nodes, agent=f"ocf:pacemaker:{agent}", **state)
        )

    backend.show(show)
    return state


def going_home(backend):
    return Action(ActionKind.MIGRATE, "db-primary", place(backend, "db-primary"), "charlie")


def set_pingd(backend):
    backend.configure("../status/node_state[@uname='charlie']", PINGD)


def draw_home(backend):
    backend.world.guest("db-primary").preferences["charlie"] = 5000
    backend.world.execute(("crm_attribute", "--node", "alpha", "--name", "age", "--update", "1"))


def fail_next_copy(backend):
    backend.world.guest("db-primary").memory_bytes = 8 << 30
    backend.world.fail_next_migration("db-primary")


def list_steps(backend, reports):
    """Return what the checklist says that it waits for, on the board and the command line."""
    steps = (advance(Checklist(), each, backend.cluster).step for each in reports)
    return [step for step in steps if step.startswith("waiting")]


def later(seconds, *events):
    for event in events:
        asyncio.get_running_loop().call_later(seconds, event)


@pytest.mark.parametrize("dampen_s", [5, 90])
async def test_a_migration_that_waits_for_pingd_stays_protected(backend, journal, dampen_s):
    add_clone(backend, "ping", START, going_home(backend), dampen=f"{dampen_s}s")
    source, before = place(backend, "db-primary"), boots(backend)
    fail_next_copy(backend)
    later(dampen_s + 3, lambda: set_pingd(backend), lambda: draw_home(backend))
    error = await failure_of(carry_out(end_standby, backend, "charlie", journal))
    assert "db-primary" in str(error) and "as planned" not in str(error)
    assert rebooted(backend, before) == set()
    assert place(backend, "db-primary") in (source, "charlie")


async def test_nothing_waits_for_the_attribute_of_a_lost_node(backend, journal, monkeypatch):
    """Until the node is fenced, crm_mon shows ping as started there."""
    monkeypatch.setattr("backends.clusters.simulated.node_faults.FENCING_S", 60.0)
    add_clone(backend, "ping")
    ping = service("agent", "charlie", agent="ocf:pacemaker:ping")
    backend.show(lambda now: with_resources(now, ping))
    backend.world.guest("web1").memory_bytes = 8 << 30
    later(4, lambda: backend.world.kill("charlie"))
    began = time.monotonic()
    await carry_out(move, backend, "web1", "bravo", journal)
    assert time.monotonic() - began < 30


async def test_it_ends_after_the_migration_and_says_what_it_awaits(backend, journal):
    add_clone(backend, "ping", START, going_home(backend))
    later(10, lambda: set_pingd(backend), lambda: draw_home(backend))
    reports = await carry_out(end_standby, backend, "charlie", journal)
    assert place(backend, "db-primary") == "charlie"
    assert "waiting for agent to set pingd on charlie" in list_steps(backend, reports)


async def test_it_waits_for_pingd_even_if_no_vm_returns(backend, journal):
    """The next command may be a failback."""
    add_clone(backend, "ping", START)
    began = time.monotonic()
    later(20, lambda: set_pingd(backend))
    await carry_out(end_standby, backend, "charlie", journal)
    assert 20 <= time.monotonic() - began < 30


def set_on_charlie(backend, number, values):
    pairs = cibs.nvpairs("instance_attributes", f"status-{number}", values)
    section = f'<transient_attributes id="3-{number}">{pairs}</transient_attributes>'
    backend.configure("../status/node_state[@uname='charlie']", section)


@pytest.mark.parametrize("arriving", [("web", "db"), ("web",)], ids=["both", "one is not there"])
async def test_it_waits_for_the_dampened_scores_of_drbd_attr(backend, journal, arriving):
    add_clone(backend, "drbd-attr", START, attr_name_prefix="score", dampening_delay="60")
    for name in ("web", "db"):
        rule = RULE.replace("online", f"on-{name}").replace("pingd", f"score-{name}")
        backend.configure("constraints", rule)
    scores = {f"score-{name}": "10101" for name in arriving}
    began = time.monotonic()
    later(0, lambda: set_on_charlie(backend, 1, {"score": "(re)init completed at 12:00"}))
    later(60, lambda: set_on_charlie(backend, 2, scores))
    reports = await carry_out(end_standby, backend, "charlie", journal)
    assert 60 <= time.monotonic() - began < 70
    assert "waiting for agent to set score-web on charlie" in list_steps(backend, reports)


async def test_it_waits_for_a_promotion_and_the_migration_after_it(backend, journal):
    meta = {"promotable": "true"}
    state = add_clone(backend, "Stateful", START, PROMOTE, going_home(backend), meta=meta)
    later(15, lambda: state.update(role="Promoted"))
    later(25, lambda: draw_home(backend))
    reports = await carry_out(end_standby, backend, "charlie", journal)
    assert place(backend, "db-primary") == "charlie"
    assert list_steps(backend, reports)[:2] == [
        "waiting for agent to be promoted",
        "waiting for Pacemaker to migrate db-primary",
    ]


async def test_it_awaits_no_second_primary_if_the_first_one_stops(backend, journal):
    stop = Action(ActionKind.STOP, "agent:0", "alpha", None)
    add_clone(backend, "Stateful", stop, START, PROMOTE, meta={"promotable": "true"})

    def show(now):
        primary = "alpha" if now.node("charlie").standby else "charlie"
        agent = service("agent", primary, role="Promoted", agent="ocf:pacemaker:Stateful")
        return with_resources(now, agent)

    backend.show(show)
    await backend.refresh()
    reports = await carry_out(end_standby, backend, "charlie", journal)
    assert not [each.text for each in reports if "to be promoted" in each.text]


@pytest.mark.parametrize("agent", ["ping", "Dummy"])
async def test_a_migration_that_never_comes_is_a_failure(backend, journal, agent):
    action = going_home(backend)
    add_clone(backend, agent, START, action)
    began = time.monotonic()
    error = await failure_of(carry_out(end_standby, backend, "charlie", journal))
    assert isinstance(error, WorkflowFailed)
    assert error.what == f"charlie is out of standby; but Pacemaker did not {action} as planned"
    assert time.monotonic() - began < 60
    assert not backend.cluster.records and not unfinished(journal)


async def test_the_time_of_a_slow_scheduler_counts_toward_the_limit(backend, journal):
    add_clone(backend, "ping", START, going_home(backend))
    set_pingd(backend)
    simulate = backend.simulate

    async def simulate_slowly(commands):
        await asyncio.sleep(5)
        backend.world.execute(("crm_attribute", "-N", "alpha", "-n", "age", "-v", str(time.time())))
        return await simulate(commands)

    proposal = await propose_unstandby(Context(backend, journal), "charlie")
    backend.before_sending("standby", lambda: setattr(backend, "simulate", simulate_slowly))
    began = time.monotonic()
    assert "as planned" in str(await failure_of(carry_out(confirm, proposal)))
    assert time.monotonic() - began < 120


async def test_a_later_run_keeps_the_protection_until_pingd_is_there(backend, journal):
    add_clone(backend, "ping", START, going_home(backend))
    await cut_short(lambda each: "pingd" in each.text, end_standby, backend, "charlie", journal)
    before = boots(backend)
    fail_next_copy(backend)
    later(20, lambda: set_pingd(backend), lambda: draw_home(backend))
    resumed = (resume(backend, entry, lambda _: None) for entry in interrupted(backend, journal))
    for each in resumed:
        await asyncio.gather(each, return_exceptions=True)
    await asyncio.sleep(120)
    assert rebooted(backend, before) == set()
