"""The resource `p_vm-web1` runs the domain `web1`, which is paused. The tools are scripts."""

from __future__ import annotations

import pytest

from backends.analysis.health.assessment import judge_health
from backends.analysis.health.problems import HealthInputs
from backends.clusters.hypervisor import watcher
from backends.clusters.live.backend import LiveBackend
from backends.clusters.ssh import Login
from backends.model.cluster import VMState
from support.waiting import PATIENCE_S, until

VM = "p_vm-web1"
CIB = f"""<cib admin_epoch="0" epoch="1" num_updates="$updates"><configuration><crm_config/>
<nodes><node id="1" uname="ring1"/><node id="2" uname="ring2"/></nodes><resources>
<primitive id="{VM}" class="ocf" provider="heartbeat" type="VirtualDomain">
<instance_attributes id="a"><nvpair id="c" name="config" value="/vm/web1.xml"/>
</instance_attributes></primitive></resources><constraints/></configuration><status/></cib>"""
STATUS = f"""<pacemaker-result><nodes>
<node name="ring1" id="1" online="true"/><node name="ring2" id="2" online="true"/></nodes>
<resources><resource id="{VM}" resource_agent="ocf:heartbeat:VirtualDomain" role="Started"
active="true" managed="true"><node name="$runs_on"/></resource></resources></pacemaker-result>"""
VIRSH = r"""case $1 in nodeinfo*)
  printf 'CPU(s): 2\nuser: %s\nsystem: 1\nidle: %s\niowait: 0\n' "$(date +%s%N)" "$(date +%s%N)"
  [ "$NODE" != "$runs_on" ] || printf "Domain: 'web1'\n  state.state=3\n  state.reason=5\n" ;;
esac"""
GREP = """case $* in */vm/web1.xml*) ;; *) exec /bin/grep "$@" ;; esac
while [ -e "$HOME/hangs" ]; do sleep 0.05; done
[ ! -e "$HOME/mounted-on-$NODE" ] || echo '/vm/web1.xml:<name>web1</name>'"""


def run_on(site, node, updates=1):
    (site.home / "new").write_text(f"runs_on={node} updates={updates}\n")
    (site.home / "new").rename(site.home / "state")


@pytest.fixture
async def backend(site, serve, monkeypatch):
    """Not yet open. It queries ring1, and the guest is on ring2."""
    monkeypatch.setattr(watcher, "load_client", lambda: None)
    for node in ("ring1", "ring2"):
        (await serve(node)).environment = {**site.environment, "NODE": node}
    state = f". {site.home}/state"
    site.program("crm_node", "echo $NODE")
    site.program("cibadmin", f"{state}; cat <<E\n{CIB}\nE")
    site.program("crm_mon", f'[ "$1" != -i ] || exit 1\n{state}; cat <<E\n{STATUS}\nE')
    site.program("virsh", f"{state}\n{VIRSH}")
    site.program("virt-admin", "exit 1")
    site.program("grep", GREP)
    run_on(site, "ring2")
    yield LiveBackend(["ring1"], Login(ssh_config=site.config), is_brief=True)
    (site.home / "hangs").unlink(missing_ok=True)


def list_problems(cluster):
    return [each.text for each in judge_health(cluster, HealthInputs()).urgent if each.vm == VM]


async def wait_for_loads(backend):
    await until(lambda: all(n.cpu_percent is not None for n in backend.cluster.nodes), "loads")


async def test_state_is_not_settled_before_the_names_are_read(site, backend):
    (site.home / "mounted-on-ring1").touch()
    (site.home / "hangs").touch()
    async with backend:
        await wait_for_loads(backend)
        assert not list_problems(backend.cluster)  # The board raises no alarm meanwhile.
        (site.home / "hangs").unlink()
        cluster = await backend.settled(within_s=PATIENCE_S)
    assert (cluster.vm(VM).domain, cluster.vm(VM).state) == ("web1", VMState.PAUSED)


async def test_guest_is_not_called_well_while_its_file_hangs(site, backend):
    (site.home / "hangs").touch()
    async with backend:
        await wait_for_loads(backend)
        cluster = await backend.settled(within_s=0.1)
    (problem,) = list_problems(cluster)
    assert problem.startswith(f"cannot tell whether {VM} is running")
    assert not cluster.node("ring2").unmanaged_domains


async def test_file_that_the_queried_node_has_not_mounted_is_read_on_another(site, backend):
    (site.home / "mounted-on-ring2").touch()
    async with backend:
        assert (await backend.with_domains()).vm(VM).domain == "web1"


async def test_missing_file_is_read_again_once_its_vm_has_started_somewhere(site, backend):
    async with backend:
        await wait_for_loads(backend)
        assert "cannot tell" in list_problems(await backend.with_domains())[0]
        (site.home / "mounted-on-ring1").touch()
        run_on(site, "ring1", updates=2)
        await backend.refresh()
        await until(lambda: backend.cluster.vm(VM).domain == "web1", "the name")


async def test_queried_node_keeps_its_name_on_a_machine_with_another_host_name(
    site, backend, monkeypatch
):
    for name, value in {**site.environment, "NODE": "ring1"}.items():
        monkeypatch.setenv(name, value)
    async with LiveBackend([], Login(ssh_config=site.config), is_brief=True) as local:
        await local.refresh()
        assert local.cluster.queried_node == "ring1"
