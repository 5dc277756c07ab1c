"""The fixtures of this folder."""

from support.doctor.fixtures import doctor, preview, seeded_lab

__all__ = ["doctor", "preview", "seeded_lab"]
