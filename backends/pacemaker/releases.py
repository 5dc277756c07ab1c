"""The Pacemaker release that reads a CIB, and how it treats attributes. Pure.

Sources: `rules.c`, `nvpair.c`, `complex.c` and `pe_actions.c` of 2.0.5 to 3.0.3.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from lxml import etree

_VERSION = re.compile(r"(\d{1,4})\.(\d{1,4})\.(\d{1,4})")


class Release(NamedTuple):
    major: int
    minor: int
    patch: int

    @property
    def can_allow_unhealthy_nodes(self) -> bool:
        """The meta attribute `allow-unhealthy-nodes` exists."""
        return self >= Release(2, 1, 3)

    @property
    def lets_lowest_operation_set_win(self) -> bool:
        """Among an operation's own meta attribute sets, the first one with the lowest
        score wins."""
        return self < Release(2, 1, 7)

    @property
    def lets_first_operation_set_win(self) -> bool:
        """Among an operation's own meta attribute sets with the same score, the first one wins."""
        return self < Release(3, 0, 0)

    @property
    def wants_providers_named(self) -> bool:
        """A rule on a resource type must name the provider, if the agent has one. Otherwise it does
        not hold."""
        return self < Release(2, 1, 8)

    @property
    def looks_around_templates(self) -> bool:
        """For a resource with a template, references are resolved in the whole CIB. A rule that is
        itself a reference is still not found, and counts as true. Later releases search only the
        resource."""
        return self < Release(2, 1, 8)

    @property
    def looks_in_the_resource_alone(self) -> bool:
        """References are resolved only within the resource, even if it has no template, or is a
        group or a clone. A reference to a set of another resource is ignored. Defaults and
        operations may refer to anything."""
        return self >= Release(3, 0, 3)

    @property
    def finds_pairs_around_templates(self) -> bool:
        """For a resource with a template, references to nvpairs are resolved in the whole CIB."""
        return self.looks_around_templates or self >= Release(3, 0, 2)

    @property
    def lets_references_be_renamed(self) -> bool:
        """A reference to an nvpair may have a name or a value of its own."""
        return self < Release(2, 1, 8)

    @property
    def upgrades_older_schemas(self) -> bool:
        """A CIB with an older schema is upgraded first, which changes its sets
        (`upgrade.py`)."""
        return self >= Release(3, 0, 0)

    @property
    def sees_any_zone(self) -> bool:
        """The zone of a date may follow without a blank, as in ISO 8601."""
        return self >= Release(3, 0, 2)

    @property
    def takes_no_timeout(self) -> bool:
        """With a timeout of 0, the executor has no time limit and the controller uses
        `cluster-delay`. Later releases use the default timeout."""
        return self < Release(2, 1, 8)

    @property
    def always_records_pending_migrations(self) -> bool:
        """A running migrate_to is recorded, whatever the value of `record-pending`
        (`pcmk__insert_meta` of `pcmk_sched_migration.c`)."""
        return self >= Release(2, 1, 8)

    @property
    def options_of_fencing(self) -> tuple[str, ...]:
        """The names of the option that turns fencing off. The first one that is set counts."""
        renamed = ("fencing-enabled",) if self >= Release(3, 0, 2) else ()
        return (*renamed, "stonith-enabled")

    @property
    def compares_without_node(self) -> bool:
        """Without a node, an expression on a node attribute treats it as unset. Earlier releases
        treat the expression as false."""
        return self >= Release(2, 1, 8)


_FEATURE_SETS = (
    (Release(3, 20, 5), Release(3, 0, 2)),
    (Release(3, 20, 0), Release(3, 0, 0)),
    (Release(3, 19, 5), Release(2, 1, 8)),
    (Release(3, 19, 0), Release(2, 1, 7)),
)
"""For each release that changed something, the lowest crm_feature_set."""

_OLDER = Release(2, 1, 5)


def release_of(root: etree._Element) -> Release:
    """The release of the DC, which writes it into the cluster properties. If it is missing there,
    it is derived from the CIB's feature set."""
    for pair in root.iterfind("configuration/crm_config/cluster_property_set/nvpair"):
        if pair.get("name") == "dc-version" and (said := _parsed(pair.get("value"))) is not None:
            return said
    features = _parsed(root.get("crm_feature_set")) or _OLDER
    return next((release for least, release in _FEATURE_SETS if features >= least), _OLDER)


def _parsed(text: str | None) -> Release | None:
    found = _VERSION.match(text or "")
    return Release(*map(int, found.groups())) if found is not None else None
