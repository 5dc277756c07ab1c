"""The rehearsal of a shutdown says what the real run then does."""

import json
import math

import pytest

from backends.clusters.simulated import SimulatedBackend, probes
from backends.clusters.simulated.domains import start_by_hand
from backends.model.errors import NotPermitted
from backends.model.findings import Facts
from support.guides import find_block, read_guide

FAILED, USAGE, REFUSED = 1, 2, 4


class Site:
    """web1, web2 and db-primary each have a node, and a stop timeout of 3 min."""

    def __init__(self, vmferry):
        self.vmferry, self.world = vmferry, SimulatedBackend(3, 3, scenario="calm").world

    def run(self, options, code=0):
        backend = SimulatedBackend(1, 0, speed=10, scenario="calm")
        backend.world = self.world
        ended = self.vmferry("shutdown-cluster", *options.split(), on=backend)
        assert ended.code == code, ended.out + ended.err
        return ended

    def rehearse(self, options="--until nodes", code=0):
        """Return the plan's JSON, and its text."""
        ended = self.run(f"{options} --dry-run --json", code)
        return json.loads(ended.out.splitlines()[0]), ended.err

    def finish(self, code=0):
        """Return the last message of a real run. A failure has its advice on a second line."""
        lines = self.run("--until nodes --yes", code).err.splitlines()
        return " ".join(lines[-2:]) if code else lines[-1]

    def execute(self, line):
        assert self.world.execute(line.split()).exit_status == 0
        self.world.advance(5)


@pytest.fixture
def site(vmferry):
    return Site(vmferry)


def list_kinds(plan):
    return [each["kind"] for each in plan["obstacles"]]


def unmanage(site):
    site.execute("crm_resource -r web1 -m -p is-managed -v false")


def start_stray_guest(site):
    start_by_hand(site.world.state, "scratch", "bravo")


def serve_ceph(site):
    site.world.state.hosts["bravo"].tells["processes"] = "7 ceph-osd /usr/bin/ceph-osd\n"


def use_dlm(site):
    site.run("--until storage --yes")
    site.world.state.hosts["bravo"].tells["dlm lockspaces"] = "images\n"


def begin_maintenance(site):
    site.execute("crm_attribute --type crm_config --name maintenance-mode --update true")


def hot_plug_disk(site):
    state, file = site.world.state, "/etc/libvirt/vm/web1.xml"
    running = probes.list_files(state, state.hosts["alpha"], [file])[file]
    start, end = running.index("<disk"), running.index("</disk>") + len("</disk>")
    for host in state.hosts.values():
        host.files = {file: running[:start] + running[end:]}


def test_healthy_plan_has_a_time_and_names_each_vm_once(site):
    plan, text = site.rehearse()
    assert (plan["reaches"], plan["obstacles"], plan["guests_s"]) == ("nodes", [], 180)
    assert plan["longest_s"] > site.rehearse("--until storage")[0]["longest_s"] > 180
    assert "3 min 0 s for the guests" in text
    assert [text.count(vm) for vm in plan["stopped"]] == [1, 1, 1]
    assert "Memory" not in text and "warning" not in text


def test_short_time_limit_is_a_warning_unless_a_deadline_replaces_it(site):
    site.world.guest("web1").stop_timeout_s = 20
    assert "web1 has 15 s to shut down" in site.rehearse()[1]
    assert "warning" not in site.rehearse("--within 5m")[1]


@pytest.mark.parametrize(
    ("cause", "kind", "reaches", "end"),
    [
        (unmanage, "unstoppable-vm", None, "before stopping the storage"),
        (start_stray_guest, "guest-without-resource", None, "before stopping the storage"),
        (serve_ceph, "storage-server", "guests", "while stopping the storage"),
        (use_dlm, "dlm", "guests", "while stopping the storage"),
    ],
)
def test_run_ends_where_its_rehearsal_has_said(site, cause, kind, reaches, end):
    cause(site)
    plan, text = site.rehearse()
    assert (plan["until"], plan["reaches"], list_kinds(plan)) == ("nodes", reaches, [kind])
    assert f"will end early, {end}" in text and "powers off" not in text
    assert f"ended early, {end}: {plan['obstacles'][0]['text']}" in site.finish(FAILED)


def test_obstacle_beyond_the_last_step_is_left_out(site):
    serve_ceph(site)
    plan, _ = site.rehearse("--until guests")
    assert (plan["reaches"], plan["obstacles"]) == ("guests", [])


def test_rehearsal_foresees_that_yes_does_not_cover_a_loss(site):
    hot_plug_disk(site)
    plan, text = site.rehearse()
    assert (plan["reaches"], list_kinds(plan)) == (None, ["state-loss"])
    assert "would be refused without --allow-state-loss" in text
    assert "--allow-state-loss" in site.finish(REFUSED)
    assert site.rehearse("--allow-state-loss")[0]["reaches"] == "storage"


def test_maintenance_mode_is_refused(site):
    begin_maintenance(site)
    assert list_kinds(site.rehearse(code=REFUSED)[0]) == ["maintenance-mode"]
    assert "the cluster is in maintenance mode" in site.finish(REFUSED)


@pytest.mark.parametrize(
    "cause", [unmanage, start_stray_guest, serve_ceph, begin_maintenance, hot_plug_disk]
)
def test_plan_with_a_deadline_handles_the_obstacle(site, cause):
    cause(site)
    plan, text = site.rehearse("--within 5m")
    (obstacle,) = plan["obstacles"]
    assert obstacle["handling"] in text
    assert (plan["reaches"], plan["refusal"], plan["longest_s"]) == ("nodes", None, 300)
    assert not plan["needs_allow_state_loss"]
    assert [row["fate"] for row in plan["overview"]["vms"]] == ["stops"] * 3


def test_rehearsal_fails_in_too_short_a_time_and_names_one_that_does(site):
    site.world.guest("web2").after = ("web1",)
    plan, text = site.rehearse("--within 450s", REFUSED)
    assert (plan["guests_s"], plan["sufficient_within_s"]) == (360, 480)
    assert (list_kinds(plan), plan["refusal"]) == (["too-little-time"], None)
    assert "--within 8m" in text.splitlines()[-1]
    site.rehearse("--within 8m")


@pytest.mark.parametrize(("is_denied", "kind"), [(True, "no-login"), (False, "silent-node")])
def test_rehearsal_fails_if_a_node_is_out_of_reach(site, monkeypatch, is_denied, kind):
    collect = SimulatedBackend.collect

    async def collect_elsewhere(backend, node, asked):
        if node == "bravo":
            return Facts(node, error="no way in", denied=is_denied)
        return await collect(backend, node, asked)

    monkeypatch.setattr(SimulatedBackend, "collect", collect_elsewhere)
    plan, text = site.rehearse("--within 5m", REFUSED)
    assert (list_kinds(plan)[0], plan["obstacles"][0]["nodes"]) == (kind, ["bravo"])
    assert "powers off alpha and charlie" in text
    assert site.rehearse()[0]["reaches"] is None


def test_rehearsal_leaves_a_node_out_only_if_pacemaker_says_that_it_is_off(site):
    site.world.kill("bravo")
    site.world.advance(120)
    assert "absent-node" in list_kinds(site.rehearse("--within 30m")[0])
    site.world.stop_pacemaker_answers("it sent nothing")
    assert "silent-node" in list_kinds(site.rehearse("--within 30m", REFUSED)[0])


def test_rehearsal_fails_without_permission(site, monkeypatch):
    async def forbid(_backend, _commands):
        raise NotPermitted("sudo does not allow it")

    monkeypatch.setattr(SimulatedBackend, "require_permission", forbid)
    assert list_kinds(site.rehearse("--within 5m", REFUSED)[0]) == ["not-permitted"]
    assert list_kinds(site.rehearse()[0]) == ["not-permitted"]


def test_paused_guest_is_resumed_and_shuts_down_cleanly(site):
    site.execute("virsh suspend web1")
    text = site.rehearse()[1]
    assert "vmferry resumes it first" in text and "cannot shut down" not in text
    assert "web1" not in site.finish()
    guest = site.world.guest("web1")
    assert guest.clean_boot == guest.boots


@pytest.mark.parametrize("code", [0, FAILED])
def test_last_line_names_the_guest_whose_power_was_cut(site, code):
    site.world.guest("web1").shutdown_s = math.inf
    site.world.guest("web2").shutdown_s = 170
    if code:
        serve_ceph(site)
    assert "web1 had to be forced off" in site.finish(code)


def test_allow_reboot_is_accepted_but_not_advertised(site):
    site.rehearse("--allow-reboot")
    assert "--allow-reboot" not in site.run("--help").out


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("", 0),
        (find_block(read_guide("power-cut"), "[clusters."), 0),
        ("read_only = true", USAGE),
        ('default = "a"\n[clusters.a]\nhosts = ["alpha"]\nread_only = true', USAGE),
        ('[clusters.a]\nhosts = ["alpha"]', USAGE),
    ],
)
def test_only_the_hooks_rehearsal_fails_for_settings_of_no_use(site, tmp_path, text, code):
    (tmp_path / "ups.toml").write_text(text)
    options = f"--config {tmp_path}/ups.toml --within 30m --dry-run"
    site.run(options)
    site.run(f"{options} --check-config", code)
