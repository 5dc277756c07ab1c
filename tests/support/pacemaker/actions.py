"""The actions in what one crm_simulate has printed."""

from backends.model.plan import Action
from backends.pacemaker.scheduler.moves import parse_single


def parse_actions(text: bytes) -> tuple[Action, ...]:
    return parse_single(text + b"\n#vmferry 0\n", b"", 0)
