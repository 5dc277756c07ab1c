"""The board offers a failback once a node can keep the VMs that it had to give up."""

from backends.model.cluster import Obstacle
from backends.model.replace import replace
from support.operations.scene import calm, calm_guests, place
from support.recording_ui import Table
from support.waiting import until
from tui.session.failback import FailbackService


async def test_the_offer_follows_the_end_of_an_obstacle(journal):
    async with calm() as backend:
        calm_guests(backend)
        table, home = Table(backend, journal), place(backend, "web1")
        service = FailbackService(table.runner, {})
        service.follow(backend.cluster)

        ban = f'<rsc_location id="no-ping" rsc="web1" node="{home}" score="-INFINITY"/>'
        backend.world.execute(("cibadmin", "--create", "--scope", "constraints", "--xml-text", ban))
        await until(lambda: place(backend, "web1") not in (None, home), "web1 has left")
        # The simulated cluster reports no obstacles of location constraints.
        barred = replace(backend.cluster.vm("web1"), obstacles=(Obstacle(home, "no ping"),))
        vms = tuple(barred if vm.id == "web1" else vm for vm in backend.cluster.vms)
        service.follow(replace(backend.cluster, vms=vms))
        await until(lambda: not backend.cluster.migrations, "the migration has ended")
        assert not service.is_offered(backend.cluster, home)

        backend.world.execute(("cibadmin", "--delete", "--xml-text", ban))
        service.follow(backend.cluster)
        await until(lambda: service.is_offered(backend.cluster, home), "the offer")
        assert table.ui.said == [f"{home} can run its VMs again. Press b to move web1 back."]
        await table.ui.close()
