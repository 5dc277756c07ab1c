"""No guest is stopped for a start that cannot work."""

import pytest

from backends.clusters.simulated import SimulatedBackend, probes
from backends.doctor.checks.guest import syntax
from backends.model.change import Hold
from backends.model.findings import ProbeResult
from backends.model.plan import Action, ActionKind
from backends.model.replace import replace
from backends.operations import execution as runner
from backends.operations.checks import hold_release as release
from backends.operations.checks.overlooked import why_overlooked
from backends.operations.checks.state_losses import find_losses
from backends.operations.sending import consent

FILE = "/etc/libvirt/vm/web1.xml"
RESTART, COLD_MOVE = "restart web1 --yes", "migrate web1 bravo --yes --allow-reboot"
RESTARTS = [
    RESTART,
    COLD_MOVE,
    "evacuate alpha --yes --allow-reboot",
    "ban web1 alpha --yes --allow-reboot",
    "rolling-reboot alpha --yes --restart web1",
    "rolling-reboot alpha --yes --shut-down web1",
]
REFUSAL = "web1 could not start again"


class Site:
    """web1 runs on alpha, and cannot migrate live."""

    def __init__(self, vmferry):
        self.vmferry, self.backend = vmferry, SimulatedBackend(3, 3, speed=100, scenario="calm")
        self.hosts, self.guest = self.backend.world.state.hosts, self.backend.world.guest("web1")
        self.guest.allow_migrate = False
        self.backend.world.state.touch(self.guest)

    def break_file(self):
        for host in self.hosts.values():
            host.files = {FILE: "<domain>"}

    def run(self, line):
        return self.vmferry(*line.split(), on=self.backend)

    def assert_refused(self, line, reason, codes=(4,)):
        boots, ended = self.guest.boots, self.run(line)
        said = " ".join((ended.out + ended.err).split())
        assert REFUSAL in said
        assert reason in said
        assert ended.code in codes
        assert (self.guest.host, self.guest.boots) == ("alpha", boots)


@pytest.fixture
def site(vmferry):
    return Site(vmferry)


def answer_on(monkeypatch, node, name, result):
    usual = probes.answer

    def answer(state, host, probe):
        return result if (host.name, probe.name) == (node, name) else usual(state, host, probe)

    monkeypatch.setattr(probes, "answer", answer)


def after_the_plan(monkeypatch, change):
    async def confirm(*_, **__):
        change()

    monkeypatch.setattr(runner, "confirm_facts", confirm)


@pytest.mark.parametrize("line", RESTARTS)
def test_the_plan_is_refused_for_a_file_that_libvirt_rejects(site, line):
    site.break_file()
    site.assert_refused(line.replace("--yes", "--dry-run"), "libvirt rejects")


@pytest.mark.parametrize("line", RESTARTS)
def test_the_write_is_refused_if_the_file_breaks_while_the_plan_is_open(site, monkeypatch, line):
    after_the_plan(monkeypatch, site.break_file)
    site.assert_refused(line, "libvirt rejects", codes=(1, 4))


@pytest.mark.parametrize("line", ["stop web1 --yes", "shutdown-cluster --yes"])
def test_a_plain_stop_only_warns(site, line):
    site.break_file()
    ended = site.run(line)
    assert ended.code == 0
    assert "may not start again" in ended.out + ended.err


def test_a_restart_is_refused_without_its_file(site, monkeypatch):
    error = f"error: Failed to open file '{FILE}': No such file or directory\n"
    answer_on(monkeypatch, "alpha", syntax.NAME, ProbeResult(0, syntax.END, error))
    site.assert_refused(RESTART, "is missing on alpha")


def test_a_cold_move_is_refused_if_the_target_lacks_the_bridge(site):
    site.hosts["bravo"].tells["lacks for a start"] = "link br0\n"
    site.assert_refused(COLD_MOVE, "br0")


def test_what_another_node_lacks_does_not_hold_up_a_restart(site):
    site.hosts["bravo"].tells["lacks for a start"] = "link br0\n"
    site.hosts["bravo"].files = {FILE: "<domain>"}
    assert site.run(RESTART).code == 0


def test_a_hook_of_libvirt_may_provide_what_is_missing(site):
    site.hosts["bravo"].tells["lacks for a start"] = "link br0\n"
    site.hosts["bravo"].tells["libvirt hooks"] = "/etc/libvirt/hooks/qemu\n"
    assert site.run(COLD_MOVE).code == 0


def test_a_restart_needs_consent_if_its_node_falls_silent_after_the_plan(site, monkeypatch):
    after_the_plan(monkeypatch, lambda: answer_on(monkeypatch, "alpha", syntax.NAME, ProbeResult()))
    ended = site.run(RESTART)
    assert ended.code == 4
    assert "--allow-unchecked" in ended.err


async def test_a_resource_that_starts_first_may_provide_what_is_missing(site):
    site.hosts["bravo"].tells["lacks for a start"] = "link br0\n"
    move, bridge = (Action(ActionKind.MOVE, each, "alpha", "bravo") for each in ("web1", "bridge"))
    async with site.backend as backend:
        assert (await find_losses(backend, ["web1"], [move])).refusal
        assert not (await find_losses(backend, ["web1"], [bridge, move])).refusal
        site.break_file()
        assert (await find_losses(backend, ["web1"], [bridge, move])).refusal


def test_the_write_counts_on_a_mount_that_starts_first_too(site, monkeypatch):
    predict = consent.predict_side_effects

    async def with_mount(*words, **options):
        return (
            Action(ActionKind.START, "mount", target="bravo"),
            *await predict(*words, **options),
        )

    monkeypatch.setattr(consent, "predict_side_effects", with_mount)
    lacks = {"lacks for a start": "link br0\n"}
    after_the_plan(monkeypatch, lambda: site.hosts["bravo"].tells.update(lacks))
    assert site.run(COLD_MOVE).code == 0


@pytest.mark.parametrize("target", ["alpha", "charlie"])
@pytest.mark.parametrize(("lacking", "is_named"), [("alpha", True), ("bravo", False)])
async def test_a_guard_stays_while_the_guest_runs_without_its_file(
    site, monkeypatch, lacking, is_named, target
):
    """The agent takes such a guest for stopped."""
    answer_on(monkeypatch, lacking, "definition file", ProbeResult(3))
    site.guest.host, site.guest.found_on = None, ("alpha",)
    site.backend.world.state.touch(site.guest)

    async def predict(*_):
        return (Action(ActionKind.START, "web1", target=target),)

    monkeypatch.setattr(release, "_predict_actions", predict)
    guard = release.Guard("web1", "bravo", "alpha", must_stay=False)
    async with site.backend as backend:
        verdict = await release.examine_release(
            backend, release.Release([Hold("web1", None)], guard=guard)
        )
        assert (FILE in getattr(verdict, "why", "")) == is_named
        nameless = replace(backend.cluster.vm("web1"), domain=None)
        assert bool(await why_overlooked(backend, nameless)) == is_named


def test_a_broken_file_does_not_refuse_the_live_part_of_an_evacuation(site):
    site.break_file()
    ended = site.run("evacuate alpha --yes")
    said = " ".join((ended.out + ended.err).split())
    assert f"standby was refused: {REFUSAL}" in said
    assert (ended.code, site.guest.host) == (1, "alpha")
