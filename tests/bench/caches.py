"""Keep one round of a benchmark from profiting by the work of the round before."""

from backends.domain.parser import parse_domain
from backends.pacemaker.cib import shared


def forget_parsed_xml() -> None:
    """Drop the parsed CIB and domains. They belong to the process, and so outlast a backend."""
    shared._kept.clear()
    parse_domain.cache_clear()
