"""Four guests leave over 400 Mbit/s. vmferry compresses where that is safe and saves time."""

import asyncio
import time

import pytest

from backends.clusters.simulated import SimulatedBackend
from backends.clusters.simulated.domains import remove_resource
from backends.clusters.simulated.state import MiB, Stage
from backends.model.errors import WorkflowFailed
from backends.model.migration import MigrationPolicy
from backends.operations.supervising.rescue.mode import RescueMode
from backends.operations.workflows.evacuation.proposal import propose_evacuation
from backends.operations.workflows.reboot.prediction import plan_rolling_reboot
from backends.operations.workflows.reboot.proposal import propose_reboot
from support.operations.acts import confirm, next_start, planned_move, rescue
from support.operations.scene import boots, left_behind, rebooted
from support.waiting import until
from support.workflow_helpers import carry_out, cut_short, failure_of, is_copying

LINK, SIZE = 48 * MiB, 1024 * MiB
ZSTD = "--parallel --parallel-connections {} --compressed --comp-methods zstd"
RAM_FILE = "/var/lib/libvirt/qemu/ram/1-web1/pc.ram"


@pytest.fixture
async def backend():
    """No guest is restarted, and nothing is left behind."""
    async with SimulatedBackend(3, 12, 1, speed=1, scenario="calm") as backend:
        state = backend.world.state
        state.migration_limit = None
        for extra in [*state.on("alpha")][4:]:
            remove_resource(state, extra.id)
        for guest in state.guests.values():
            guest.after, guest.colocated_with, guest.apart_from = (), None, None
            guest.group, guest.companions, guest.preferences = None, (), {}
            guest.allow_migrate, guest.migrate_to_timeout_s = True, 600.0
            guest.memory_bytes = guest.working_set_bytes = SIZE
            guest.dirty_rate_bytes_per_s, guest.untouched_bytes = 0, 0
            guest.migration_speed_bytes_per_s = None
            guest.history = {key: op for key, op in guest.history.items() if op.source is None}
        link = {"bandwidth_bytes_per_s": LINK, "card_mbit_per_s": 400}
        await change(backend, backend.world.state.hosts, qemu="10.0.2", libvirt="11.3.0", **link)
        before = boots(backend)
        yield backend
        assert (rebooted(backend, before), left_behind(backend)) == (set(), [])
        assert backend.cluster.records == ()


@pytest.fixture
def vms(backend):
    return [guest.id for guest in backend.world.state.on("alpha")]


async def change(backend, names, **values):
    """Set these values on nodes or guests."""
    state = backend.world.state
    for each in (state.hosts.get(name) or state.guests[name] for name in names):
        for name, value in values.items():
            setattr(each, name, value)
    for guest in state.guests.values():
        state.touch(guest)
    state.configured()
    await backend.refresh()


class Witness:
    """Notes the options that the agent gets for each attempt, and all reports."""

    def __init__(self, backend):
        self._state, self._attempts, self.reports = backend.world.state, {}, []

    def __call__(self, progress):
        self.reports.append(progress)
        for guest in self._state.guests.values():
            if guest.activity and guest.activity.stage is Stage.MIGRATE_TO:
                self._attempts[guest.id, guest.activity.since] = guest.activity.options

    @property
    def options(self):
        return [*self._attempts.values()]

    @property
    def text(self):
        return "\n".join(each.text for each in self.reports)


async def watch(backend, proposal):
    witness = Witness(backend)
    await confirm(proposal, witness)
    return witness


async def move(backend, journal, vm, node="bravo", **policy):
    proposal = await planned_move(backend, vm, node, journal, MigrationPolicy(**policy))
    return await watch(backend, proposal)


async def test_a_move_over_a_slow_link_is_compressed_and_its_figures_are_true(
    backend, journal, vms
):
    first = await planned_move(backend, vms[0], "bravo", journal)
    assert f"turns on compression for {vms[0]}" in " ".join(first.briefing.forecast)
    assert first.migrations.safeguards.forecasts[0].expected_s is None  # The gain is not known.
    witness = await watch(backend, first)
    assert witness.options == [ZSTD.format(1)]
    assert "1 GiB compressed to 341 MiB" in witness.text
    copy = [each.migration for each in witness.reports if is_copying(each)][-2]
    assert copy.wire_bytes_per_s == LINK
    assert copy.rate_bytes_per_s == pytest.approx(3 * LINK, rel=0.1)

    [result] = journal.results.read(backend.cluster)
    second = await planned_move(backend, vms[1], "bravo", journal)
    [forecast] = second.migrations.safeguards.forecasts
    assert forecast.expected_s == pytest.approx(result.duration_s, rel=0.1)
    assert forecast.line_bytes_per_s == pytest.approx(LINK, rel=0.1)
    assert forecast.worst.first_pass_s > SIZE / LINK  # The timeout does not count on the gain.


async def test_a_compressed_copy_does_not_speed_up_the_forecast_of_a_plain_one(
    backend, journal, vms
):
    await move(backend, journal, vms[0], tune=False)
    await move(backend, journal, vms[0], "alpha")
    plain, _ = journal.results.read(backend.cluster)
    proposal = await planned_move(backend, vms[0], "bravo", journal, MigrationPolicy(tune=False))
    [forecast] = proposal.migrations.safeguards.forecasts
    assert forecast.expected_s == pytest.approx(plain.duration_s, rel=0.1)


@pytest.mark.parametrize("node", ["alpha", "bravo"])
@pytest.mark.parametrize(
    "values", [{"qemu": "9.2.0"}, {"qemu": "9.1.3"}, {"libvirt": "9.0.0"}, {"idle_cores": 0}]
)
async def test_either_end_can_rule_it_out(backend, journal, vms, node, values):
    await change(backend, [node], **values)
    assert (await move(backend, journal, vms[0])).options == [""]


@pytest.mark.parametrize(
    "values",
    [
        {"qemu": "9.1.0"},
        {"memory_bytes": 128 * MiB},
        {"memory_file": RAM_FILE},
        {"migration_parameters": {"migrate_options": "--p2p --tunnelled"}},
        {"migration_parameters": {"migrate_options": "--parallel"}},
        {"migration_parameters": {"migrate_options": "--compressed"}},
    ],
)
async def test_the_process_a_small_guest_and_the_sites_choice_rule_it_out(
    backend, journal, vms, values
):
    await change(backend, vms[:1], **values)
    own = values.get("migration_parameters", {}).get("migrate_options", "")
    assert (await move(backend, journal, vms[0])).options == [own]


@pytest.mark.parametrize("policy", [{"tune": False}, {"protect": False}])
async def test_it_needs_tuning_and_protection(backend, journal, vms, policy):
    assert (await move(backend, journal, vms[0], **policy)).options == [""]


@pytest.mark.parametrize(("qemu", "options"), [("9.1.0", ""), ("7.2.22", ZSTD.format(1))])
async def test_options_that_a_kill_would_leave_must_not_corrupt_the_guest_on_a_third_node(
    backend, journal, vms, qemu, options
):
    await change(backend, ["charlie"], qemu=qemu)
    assert (await move(backend, journal, vms[0])).options == [options]


async def test_it_needs_connections_that_can_be_closed(backend, journal, vms):
    await change(backend, ["alpha"], can_close_connections=False)
    assert (await move(backend, journal, vms[0])).options == [""]


async def test_a_vm_that_cannot_be_protected_is_not_compressed(backend, journal, vms):
    await change(backend, vms[:1], is_probed=False)
    assert (await move(backend, journal, vms[0])).options == [""]


@pytest.mark.parametrize(
    ("mbit_per_s", "idle_cores", "streams"),
    [(1000, 8, 2), (1000, 1, 1), (2500, 8, 4), (2500, 1, 0), (10_000, 64, 0)],
)
async def test_the_streams_follow_the_link_and_the_idle_cores(
    backend, journal, vms, mbit_per_s, idle_cores, streams
):
    link = {"card_mbit_per_s": mbit_per_s, "bandwidth_bytes_per_s": mbit_per_s * 120_000}
    await change(backend, ["alpha", "bravo"], qemu="11.0.0", idle_cores=idle_cores, **link)
    await change(backend, vms[:1], memory_bytes=8 * SIZE)
    expected = ZSTD.format(streams) if streams else ""
    assert (await move(backend, journal, vms[0])).options == [expected]


@pytest.mark.parametrize(
    ("mbit_per_s", "options"), [(1000, ZSTD.format(1)), (2500, ""), (100_000, "")]
)
async def test_a_guest_that_still_runs_on_qemu_10_gets_one_stream_at_most(
    backend, journal, vms, mbit_per_s, options
):
    await change(backend, ["alpha", "bravo"], qemu="11.0.0", card_mbit_per_s=mbit_per_s)
    await change(backend, ["alpha", "bravo"], bandwidth_bytes_per_s=mbit_per_s * 120_000)
    await change(backend, vms[:1], qemu="10.2.4", memory_bytes=16 * SIZE)
    assert (await move(backend, journal, vms[0])).options == [options]


@pytest.mark.parametrize("values", [{}, {"memory_file": RAM_FILE}, {"qemu": "10.0.2"}])
@pytest.mark.parametrize("mbit_per_s", [1000, 100_000])
async def test_streams_are_dropped_if_the_process_has_changed_since_the_plan(
    backend, journal, vms, mbit_per_s, values
):
    await change(backend, ["alpha", "bravo"], qemu="11.0.0", card_mbit_per_s=mbit_per_s)
    await change(backend, ["alpha", "bravo"], bandwidth_bytes_per_s=mbit_per_s * 120_000)
    await change(backend, vms[:1], memory_bytes=16 * SIZE)
    proposal = await planned_move(backend, vms[0], "bravo", journal)
    await change(backend, vms[:1], **values)
    [options] = (await watch(backend, proposal)).options
    assert ("--parallel" in options) is (not values)


async def test_compression_stops_once_it_has_gained_nothing(backend, journal, vms):
    await change(backend, vms, compression_ratio=1.0)
    trips = [(vms[0], "bravo"), (vms[0], "alpha"), (vms[1], "bravo"), (vms[2], "bravo")]
    options = [(await move(backend, journal, *trip)).options[0] for trip in trips]
    assert [*map(bool, options)] == [True, False, True, False]


async def test_an_evacuation_takes_less_than_half_the_time_of_the_link(backend, context):
    proposal, began = await propose_evacuation(context, "alpha"), time.monotonic()
    assert (await watch(backend, proposal)).options == [ZSTD.format(1)] * 4
    assert time.monotonic() - began < 0.5 * 4 * SIZE / LINK


async def test_a_link_that_is_slower_than_its_card_is_learnt_from_the_first_copy(
    backend, context, journal, vms
):
    await change(backend, backend.world.state.hosts, card_mbit_per_s=10_000)
    await change(backend, vms, dirty_rate_bytes_per_s=2 * MiB)
    witness = await watch(backend, await propose_evacuation(context, "alpha"))
    assert witness.options == ["", *[ZSTD.format(1)] * 3]
    assert "the link carries only 48 MiB/s, so vmferry turns on compression" in witness.text
    target = "charlie" if backend.cluster.vm(vms[0]).node == "bravo" else "bravo"
    assert (await move(backend, journal, vms[0], target)).options == [ZSTD.format(1)]


async def test_a_rolling_reboot_compresses_the_returns_too(backend, context):
    witness = Witness(backend)
    plan = await plan_rolling_reboot(backend, ["alpha"])
    proposal = await propose_reboot(context, plan)
    assert "the migrations will copy up to 7.8 GiB, there and back" in proposal.briefing.forecast
    await confirm(proposal, witness)
    assert witness.options == [ZSTD.format(1)] * 8


async def test_a_refused_start_is_repeated_without_compression(backend, journal, vms):
    await change(backend, ["bravo"], refuses_compression=True)
    witness = await move(backend, journal, vms[0])
    assert witness.options == [ZSTD.format(1), ""]
    assert backend.cluster.vm(vms[0]).node == "bravo"


async def test_an_evacuation_goes_on_without_compression_after_a_refusal(backend, context):
    await change(backend, ["bravo", "charlie"], refuses_compression=True)
    witness = await watch(backend, await propose_evacuation(context, "alpha"))
    assert witness.options.count("") == 4 < len(witness.options)
    assert not [*backend.world.state.on("alpha")]


async def test_refused_repetition_ends_as_a_failure_with_the_real_cause(backend, journal, vms):
    proposal, witness = await planned_move(backend, vms[0], "bravo", journal), Witness(backend)

    def report(progress):
        witness(progress)
        if witness.options:
            backend.world.guest(vms[0]).snapshots = ("before-update",)

    with pytest.raises(WorkflowFailed, match="it has a snapshot"):
        await confirm(proposal, report)
    assert witness.options == [ZSTD.format(1)]


async def watch_hot_set(backend, proposal, vm, hot_mib, core_mib_per_s=300):
    """Once it migrates, the guest keeps rewriting pages that compress so well that a core cannot
    fill the link."""
    guest, source = backend.world.guest(vm), backend.world.state.hosts["alpha"]
    guest.working_set_bytes, guest.compression_ratio = hot_mib * MiB, 30.0
    witness = Witness(backend)

    def report(progress):
        witness(progress)
        if guest.activity and guest.activity.stage is Stage.MIGRATE_TO:
            guest.dirty_rate_bytes_per_s = 1000 * MiB
            is_compressed = "zstd" in guest.activity.options
            source.stream_bytes_per_s = core_mib_per_s * MiB / 30 if is_compressed else LINK

    await confirm(proposal, report)
    return witness


@pytest.mark.parametrize(
    ("hot_mib", "core_mib_per_s", "repeats"),
    [
        (12, 300, [""]),
        (100, 300, [f"--auto-converge {ZSTD.format(1)}"]),
        (100, 30, ["", "--auto-converge"]),
    ],
    ids=["fits into the pause", "too busy for the link too", "the core is slower than the link"],
)
async def test_a_migration_that_compression_may_keep_from_converging_is_repeated_without(
    backend, journal, vms, hot_mib, core_mib_per_s, repeats
):
    proposal = await planned_move(backend, vms[0], "bravo", journal)
    witness = await watch_hot_set(backend, proposal, vms[0], hot_mib, core_mib_per_s)
    assert witness.options == [ZSTD.format(1), *repeats]
    assert ("will migrate again without" in witness.text) is ("" in repeats)
    assert backend.cluster.vm(vms[0]).node == "bravo"


async def test_the_other_vms_of_an_evacuation_keep_their_compression(backend, context, vms):
    witness = await watch_hot_set(backend, await propose_evacuation(context, "alpha"), vms[0], 12)
    assert witness.options.count("") == 1 and not [*backend.world.state.on("alpha")]


async def test_a_failure_in_the_middle_is_not_repeated(backend, journal, vms):
    backend.world.guest(vms[0]).fails_next = "migrate_to"
    witness = Witness(backend)
    await failure_of(confirm(await planned_move(backend, vms[0], "bravo", journal), witness))
    assert witness.options == [ZSTD.format(1)]


async def test_an_abort_is_not_taken_for_a_refusal(backend, journal, vms):
    proposal, witness = await planned_move(backend, vms[0], "bravo", journal), Witness(backend)
    moving = asyncio.create_task(failure_of(confirm(proposal, witness)))
    await until(lambda: witness.options, "the start of the migration")
    await carry_out(rescue, backend, vms[0], RescueMode.ABORT, journal)
    await moving
    assert len(witness.options) == 1 and backend.cluster.vm(vms[0]).node == "alpha"


async def test_a_killed_move_is_finished_by_the_next_start(backend, journal, vms):
    proposal = await planned_move(backend, vms[0], "bravo", journal)
    await cut_short(is_copying, confirm, proposal)
    await next_start(backend, journal)
    assert backend.cluster.vm(vms[0]).node == "bravo"
