"""Records what the machines answer to the doctor, for `support.storage.recordings`."""

from __future__ import annotations

from backends.doctor.resources import parse_configuration
from backends.model.replace import replace
from machines.faults import FAULTS
from machines.rack import Rack
from machines.snapshots import start
from support.storage import cases, recorder
from support.storage.recordings import HEALTHY, MACHINES, storage_probes


def record(profile: str) -> None:
    """The healthy state, and the state after each fault."""
    with start(profile) as rack:
        _record_state(rack, profile, HEALTHY)
        for fault in FAULTS[profile]:
            fault.cause(rack)
            _record_state(rack, profile, fault.name)


def _record_state(rack: Rack, profile: str, state: str) -> None:
    cib = f"<cib>\n{rack.alpha.run('cibadmin --query --scope configuration')}</cib>"
    context = replace(cases.context({}), configuration=parse_configuration(cib.encode()), facts={})
    answers = recorder.ask(context, rack.ssh_config, [storage_probes] * 3)
    recorder.store(MACHINES / profile, state, {"cib": cib.split("\n"), **answers})
    print(f"recorded {profile}: {state}", flush=True)
