"""The entries of a release run, as arguments of make.

docs/development/releases.md says what change calls for each entry of the second list.
"""

import re

from support.paths import ROOT


def count_releases() -> int:
    """Return the number of releases in the changelog, which includes the one under test."""
    return len(re.findall(r"^## \d", (ROOT / "CHANGELOG.md").read_text(), re.M))


def list_regular(turn: int) -> dict[str, str]:
    """Return what runs for every release, in order. Each turn has other seeds and shares."""
    seed = 1000 * turn
    return {
        "simulation": f"test-simulation SIMULATION='--every=53 --offset={turn % 53}'",
        "simulation-seeds": f"test-simulation SEEDS={seed + 1}-{seed + 800}",
        "search": f"test-search SEEDS={seed + 1}-{seed + 3}",
        "variants": f"test-lab SUITE=variants SHARE={turn % 10 + 1}/10",
        "days": "test-lab SUITE=days",
        "incidents": "test-lab SUITE=incidents",
        "guests-enterprise": "test-lab SUITE=guests PROFILE=enterprise",
        "comparison-sid": "test-lab SUITE=comparison RELEASE=sid",
        "scheduler": f"test-lab SUITE=scheduler SHARE={turn % 8 + 1}/8",
        "usual-sid": f"test-lab SUITE=usual RELEASE=sid SHARE={turn % 3 + 1}/3",
        "dist": "test-lab SUITE=dist",
    }


def list_occasional(turn: int) -> dict[str, str]:
    """Return the second list. `{pacemakers}` holds the compiled sources of Pacemaker."""
    return {
        "machines": "test-machines",
        "stacks": "test-lab SUITE=stacks",
        "upgrade": "test-lab SUITE=upgrade",
        "short-2.1.2": "test-lab SUITE=short PACEMAKER={pacemakers}/2.1.2",
        "incidents-2.1.2": "test-lab SUITE=incidents PACEMAKER={pacemakers}/2.1.2",
        "fleet": "test-lab SUITE=fleet",
        "compression": "test-lab SUITE=compression",
        "losses": f"test-lab SUITE=losses SHARE={turn % 6 + 1}/6",
        "hardware": "test-lab SUITE=hardware INPUTS=$(LIBVIRT_SOURCES)/tests",
    }


REGULAR = list_regular(count_releases())
SUITES = REGULAR | list_occasional(count_releases())
