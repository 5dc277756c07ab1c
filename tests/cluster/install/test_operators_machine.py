"""vmferry on an operator's machine: a Debian release with its own Python and pipx, without a
checkout."""

import json
import os
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import cache, network, releases, seed
from lab.system import call, wait
from support.install.machine import ENVIRONMENT, HOME, Machine
from support.paths import ROOT
from support.terminal import Terminal
from support.waiting import PATIENCE_S

pytestmark = pytest.mark.install
OUTSIDE = network.namespace_of("self")
"""Where packages are fetched from. Tests on the lab are in its network."""


@pytest.fixture(scope="session")
def machine(tmp_path_factory):
    """Of the release that the lab's nodes have, or else Debian 13."""
    release = os.environ.get(releases.VARIABLE, "").partition(",")[0]
    directory = tmp_path_factory.mktemp("machine")
    call("mount", "-t", "tmpfs", "-o", "mode=755,size=4g", "vmferry-machine", directory)
    try:
        with ThreadPoolExecutor(1, initializer=lambda: network.enter(os.dup(OUTSIDE))) as pool:
            name = release if release in releases.RELEASES else "trixie"
            yield pool.submit(_installed, name, directory).result()
    finally:
        call("umount", "--lazy", directory)


def _installed(release, directory):
    """With vmferry's wheel from pipx, and beside it what `git` has of the checkout."""
    machine = Machine(release, directory)
    built = directory / "built"
    call(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", built, cwd=ROOT)
    wheel = next(built.glob("*.whl"))
    machine.path("/srv").mkdir()
    shutil.copy(wheel, machine.path("/srv"))
    machine.install(f"/srv/{wheel.name}[libvirt]")
    clone = machine.path(f"{HOME}/vmferry.git")
    call("git", "clone", "--quiet", "--bare", ROOT, clone)
    call("chown", "--recursive", f"--reference={machine.path(HOME)}", clone)
    machine.install("--suffix=-git", f"vmferry @ git+file://{HOME}/vmferry.git")
    return machine


@pytest.fixture
def operator(machine, settled_lab):
    """The machine, in the lab's network, with its nodes in the SSH configuration."""
    known = f"{HOME}/.ssh/known_hosts"
    config = seed.ssh_config(settled_lab.nodes, known)
    machine.give(".ssh/config", config.replace(str(cache.key("operator")), "~/.ssh/id_ed25519"))
    machine.give(".ssh/known_hosts", settled_lab.known_hosts.read_text())
    machine.give(".ssh/id_ed25519", settled_lab.identity.read_text())
    return machine


def test_the_main_job(operator, settled_lab):
    version = operator.run("vmferry", "--version")
    assert (version.returncode, version.stderr) == (0, "")

    def sees_all():
        """A node that is busy may answer too late for one look."""
        status = operator.run("vmferry", "status", "--json", "alpha")
        assert (status.returncode, status.stderr) == (0, "")
        nodes = json.loads(status.stdout)["nodes"]
        return {node["hypervisor"]["state"] for node in nodes} == {"up"}

    wait(sees_all, PATIENCE_S, "libvirt answers on all nodes")

    before = settled_lab.guest("web1")
    moved = operator.run("vmferry", "migrate", "web1", "charlie", "--yes", "alpha")
    assert moved.returncode == 0, moved.stderr
    assert settled_lab.where("web1") == "charlie"
    after = settled_lab.wait_guest("web1", after_ticks=before.ticks + 2)
    assert (after.boot_id, after.boots) == (before.boot_id, before.boots)

    doctor = operator.run("vmferry", "doctor", "--json", "alpha")
    assert doctor.stderr == ""
    assert json.loads(doctor.stdout)["schema"] == 1

    with Terminal(operator.command("vmferry", "alpha"), ENVIRONMENT) as terminal:
        terminal.until_sees("web1")
        terminal.until_sees("quorum")
        terminal.type("q")
        assert terminal.end() == 0


def test_installed_from_git_it_shows_the_cluster_without_libvirt(operator):
    status = operator.run("vmferry-git", "status", "--json", "alpha")
    assert (status.returncode, status.stderr) == (0, "")
    assert {vm["node"] for vm in json.loads(status.stdout)["vms"]} > {"alpha"}
