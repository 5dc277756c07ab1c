"""Which version of the configuration a state belongs to, and who changed it last."""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec import Struct


class Author(Struct, frozen=True):
    """Who changed the CIB last, as Pacemaker records it. What it does not record is empty."""

    user: str = ""
    client: str = ""
    origin: str = ""

    def __str__(self) -> str:
        # Pacemaker 3.0 also records the user as the client.
        tool = self.client if self.client != self.user else ""
        by = " with ".join(word for word in (self.user, tool) if word)
        return f"{by or 'somebody'}{f' on {self.origin}' if self.origin else ''}"


@dataclass(frozen=True, slots=True, order=True)
class CibVersion:
    admin_epoch: int
    epoch: int
    num_updates: int
    author: Author = field(default=Author(), compare=False)
    """Who has changed the configuration last."""
