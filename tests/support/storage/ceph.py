"""The lab's recorded answers about Ceph, for simulated nodes."""

from msgspec.structs import astuple

from support.storage.recordings import results


def osd_answers(state: str, health: str | None = None) -> dict[str, tuple]:
    """Return the answers of a node with an OSD. `health`: another state for `ceph health`."""
    states = {"ceph osd": state, "ceph health": health or state}
    return {name: astuple(results("ceph", each)[name]) for name, each in states.items()}
