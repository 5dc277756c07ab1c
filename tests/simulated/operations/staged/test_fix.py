"""`fix` allows no migration that would do harm, and overwrites no file that it cannot judge."""

import pytest

from backends.model.commands import constraint_commands, resource_commands
from backends.model.errors import Refused
from backends.model.findings import NO_ANSWER, Code, Finding, Fix, ProbeResult, Report, State, Topic
from backends.model.impact import DATA_UNKNOWN, HARMLESS, MIGRATION_FAILS, Effect, Impact
from backends.model.replace import replace
from backends.operations.checks.definitions import LIVE
from backends.operations.workflows.fixes import shortcomings as fitting
from backends.operations.workflows.fixes.definition import plan_update
from backends.operations.workflows.fixes.live_migration import propose_fit
from support.operations.states import HEALTHY, migrating, record, with_records
from support.workflow_helpers import confirm_and_run, found

FILE = "definition file"
DISK = "<disk type='file'><source file='/vm/a.img'/><target dev='vdb'/>{}</disk>"
ALLOW = resource_commands.set_meta("web1", "allow-migrate", "true")


def finding(state=State.WRONG, **more):
    return Finding(Topic.STORAGE, "disks", state, "seen", vm="web1", **{"impact": HARMLESS, **more})


@pytest.fixture
def plan_with(backend, monkeypatch):
    """Return a planner for web1, which may not migrate yet. It takes the doctor's findings, and
    those that replace them once its fixes are applied."""
    backend.world.guest("web1").allow_migrate = False
    examine = fitting.examine_vm

    async def plan(*findings, afterwards=None):
        reports = iter((findings, findings if afterwards is None else afterwards))

        async def examine_vm(*args, **options):
            context, _ = await examine(*args, **options)
            return context, Report(next(reports))

        monkeypatch.setattr(fitting, "examine_vm", examine_vm)
        return await fitting.plan_fitting(
            backend, await backend.configuration(), found(backend, "web1")
        )

    return plan


@pytest.mark.parametrize(
    ("fault", "is_allowed"),
    [
        (finding(impact=MIGRATION_FAILS, node="bravo"), True),
        (finding(impact=MIGRATION_FAILS, passes=True), True),
        (finding(impact=MIGRATION_FAILS), False),
        (finding(impact=Impact(Effect.HARMS), node="bravo"), False),
        (finding(State.UNKNOWN, impact=DATA_UNKNOWN), False),
    ],
)
async def test_migration_is_allowed_if_it_works_somewhere_and_harms_nowhere(
    plan_with, fault, is_allowed
):
    assert (ALLOW in (await plan_with(fault)).settings) is is_allowed


@pytest.mark.parametrize("code", [Code.ORDER, Code.COLOCATION])
async def test_constraint_is_added_and_the_vm_is_examined_again_with_it(plan_with, code):
    constraint = constraint_commands.locate("web1", "bravo", allowed=True)
    planned = await plan_with(
        finding(code=code, fixes=Fix.of(constraint)), afterwards=(finding(impact=MIGRATION_FAILS),)
    )
    assert planned.constraints == (constraint,)
    assert ALLOW not in planned.settings


async def test_fix_that_restarts_the_guest_is_left_out(plan_with):
    fixes = Fix.of(resource_commands.set_meta("web1", "example", "1"), restarts=True)
    assert (await plan_with(finding(code=Code.TRANSPORT, fixes=fixes))).settings == (ALLOW,)


SHARED = finding(State.OK, code=Code.DISKS)


@pytest.mark.parametrize(
    ("findings", "is_copied"),
    [
        ([SHARED], True),
        ([finding(State.OK)], False),
        ([replace(SHARED, state=State.WARNING)], False),
        ([SHARED, finding(State.UNKNOWN, impact=DATA_UNKNOWN)], False),
    ],
)
async def test_unsafe_is_copied_from_other_vms_only_if_the_disks_are_shared(
    backend, plan_with, findings, is_copied
):
    for guest in map(backend.world.guest, ("web2", "db-primary")):
        guest.parameters = guest.started_with = {**guest.parameters, "migrate_options": "--unsafe"}
    planned = await plan_with(*findings, afterwards=())
    assert any("--unsafe" in str(each) for each in planned.settings) is is_copied
    assert any("--unsafe" in each for each in planned.warnings) is is_copied


@pytest.mark.parametrize("cluster", [migrating(), with_records(HEALTHY, record("web1"))])
async def test_temporary_settings_are_not_taken_for_those_of_the_vm(backend, context, cluster):
    backend.show(lambda _: cluster)
    with pytest.raises(Refused, match="has not finished"):
        await propose_fit(context, "web1")


async def test_setting_that_is_newer_than_the_plan_is_not_overwritten(backend, context):
    guest = backend.world.guest("web1")
    guest.migrate_to_timeout_s = None
    proposal = await propose_fit(context, "web1")
    guest.migrate_to_timeout_s = 777.0
    with pytest.raises(Refused, match="changed since the plan"):
        await confirm_and_run(proposal)


def domain(devices="", name="web1"):
    return ProbeResult(
        0, f"<domain type='kvm'><name>{name}</name><devices>{devices}</devices></domain>"
    )


@pytest.mark.parametrize(
    ("node", "probe", "answer", "reason"),
    [
        ("alpha", LIVE, ProbeResult(0, "garbage"), "did not describe"),
        (
            "alpha",
            LIVE,
            domain(
                DISK.format(
                    "<mirror type='file' file='/vm/b.img'><source file='/vm/b.img'/></mirror>"
                )
            ),
            "block job",
        ),
        ("alpha", FILE, ProbeResult(3), "is missing on alpha"),
        ("bravo", FILE, NO_ANSWER, "cannot tell"),
        ("bravo", FILE, ProbeResult(0, "garbage"), "not a definition of web1"),
        ("bravo", FILE, domain(name="other"), "not a definition of web1"),
        ("bravo", FILE, domain("<!-- \N{REPLACEMENT CHARACTER} -->"), "UTF-8"),
    ],
)
async def test_no_definition_is_updated_from_doubtful_input(backend, node, probe, answer, reason):
    backend.answers = {(name, FILE): domain() for name in backend.world.state.hosts}
    backend.answers["alpha", LIVE] = domain(DISK.format(""))
    backend.answers[node, probe] = answer
    with pytest.raises(Refused, match=reason):
        await plan_update(backend, found(backend, "web1"), "/vm/web1.xml", as_running=True)
