"""What a shutdown with a deadline has achieved, for its last line and its JSON."""

from __future__ import annotations

from dataclasses import dataclass, field

from backends.model.text import all_of


@dataclass
class ShutdownResult:
    """The result of the shutdown. The run fills it in as it goes, so that it is also known after an
    interruption."""

    forced: list[str] = field(default_factory=list)
    """The guests whose power was cut."""
    still_running: list[str] = field(default_factory=list)
    silent_nodes: list[str] = field(default_factory=list)
    doubtful_nodes: list[str] = field(default_factory=list)
    """The silent nodes on which guests may still run."""
    steps: list[str] = field(default_factory=list)
    """How the steps after the guests have ended."""
    has_finished: bool = False
    """Whether the last step that was asked for has succeeded."""

    @property
    def is_success(self) -> bool:
        """Whether the last step has succeeded, and all guests are known to be off."""
        return self.has_finished and not self.still_running and not self.doubtful_nodes

    def __str__(self) -> str:
        parts = []
        if self.still_running:
            parts.append(f"{all_of(self.still_running)} did not stop")
        if self.doubtful_nodes:
            parts.append(f"guests may still be running on {all_of(self.doubtful_nodes)}")
        where = " on the nodes that responded" if self.silent_nodes else ""
        if not self.still_running:
            parts.append(f"all guests have stopped{where}")
        if self.forced:
            parts.append(f"{all_of(self.forced)} had to be forced off")
        if self.silent_nodes:
            parts.append(f"{all_of(self.silent_nodes)} did not respond")
        parts += self.steps
        return "; ".join(parts)
