"""Removes secrets, such as the passwords of fence devices, from everything that is shown or saved.
Pure.

The names are those that `crm_report` masks (`passw.*`), and others with the same meaning.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator

from lxml import etree

from backends.pacemaker.xml import parse

REDACTED = "******"

_SECRET = re.compile(r"pass(w|phrase)|secret|token|credential|api_?key|private_?key", re.IGNORECASE)
_A_TIME = r"[\w.-]{0,30}\s{0,9}[=:]\s{0,9}\d+\b"
"""In Corosync's configuration `token` is a time, and followed by this."""
_WORD = rf"(?:pass(?:w|phrase)|secret|credential|api_?key|private_?key|token(?!{_A_TIME}))"
"""Part of a name that stands for a secret. All repetitions in these patterns are bounded, because a
text may be long and is searched on the event loop."""
_VALUE = (
    r"""["']?(?P<secret>(?<=')(?:[^'\n]|'"'"'){1,999}|(?<=")[^"\n]{1,999}|[^\s"'<>;,]{1,999})"""
)
"""One word, or what is in quotes. `'"'"'` is how `shlex` quotes an apostrophe."""
_QUOTED = r"""(?<=")[^"]+|[^']+"""
_SETS = r"(?:--[\w-]{0,99}value|--update|-v)"
"""What crm_resource and crm_attribute expect before a value, after its name."""
_CHANGED = r"[^\n]{0,999}?@value=(?P<secret>[^\n]{1,999}?)(?=, @|\n|\Z)"
"""What Pacemaker logs of a changed value, after its path in the CIB."""
_ABORTED = r"=(?P<secret>[^\n]{1,999}(?= (?:Configuration|Transient attr))|[^\n]{1,999})"
"""What Pacemaker logs, without quotes, of a value whose change has aborted a transition."""
_CALL = r"(?-i:\bfence_\w{1,99}\s[^\n]{0,999}?-p|\bipmitool\s[^\n]{0,999}?-P)"
"""A call of a fence agent, up to its password."""
_SPELT = tuple(
    re.compile(pattern, re.IGNORECASE | re.DOTALL)
    for pattern in (
        rf"""\bdoing \w{{1,9}} [\w.-]{{0,99}}?{_WORD}[\w.-]{{0,99}}{_ABORTED}""",
        rf"""{_WORD}[^"'<>]{{0,99}}["'][^<>]{{0,999}}?\bvalue=["'](?P<secret>{_QUOTED})""",
        rf"""\bvalue=["'](?P<secret>[^"'<>]+)["'][^<>]{{0,999}}?\bname=["'][^"'<>]{{0,99}}?{_WORD}""",
        rf"""{_WORD}[\w.-]{{0,99}}["']?\s{{0,9}}[=:]\s{{0,9}}{_VALUE}""",
        rf"""--[\w.-]{{0,99}}?{_WORD}[\w.-]{{0,99}}\s{{1,9}}{_VALUE}""",
        rf"""{_WORD}[\w.-]{{0,99}}["']?\s{{1,9}}{_SETS}[\s=]{{1,9}}{_VALUE}""",
        rf"""{_WORD}[\w.-]{{0,99}}'\]:\s{_CHANGED}""",
        rf"""{_CALL}\s{{1,9}}{_VALUE}""",
        r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?P<secret>.+?)(?:-----END|\Z)",
    )
)
"""How secrets appear in text that is not a complete document: in XML, settings, options, commands,
logs and PEM files."""
_SIGNS = (
    *("passw", "passphrase", "secret", "token", "credential", "apikey", "api_key"),
    *("privatekey", "private_key", "private key", "fence_", "ipmitool"),
)
"""A text without any of these contains nothing that `_SPELT` finds."""
_FREE_TEXT = re.compile(
    r"(<(entry|cookie)\b[^>]*(?<!/)>)(?:<!\[CDATA\[(?s:.*?)(?:]]>|\Z)|[^<]+)*"
    r"""|(<qemu:\w+\s[^>]*?value=['"])(?:(?<=')[^']*|[^"]*)"""
)
"""Where sites pass credentials to a guest or to QEMU. libvirt hides only its own."""
_NO_SECRET = frozenset({"passwd_script", "password_script"})
"""These name the program that provides the password, not the password."""
_SHORTEST = 4
"""Shorter secrets are not searched for elsewhere: they would match parts of ordinary words."""


def names_a_secret(name: str) -> bool:
    """Whether the value of an option with this name must not be shown."""
    return _SECRET.search(name) is not None and name not in _NO_SECRET


def redact(cib: etree._Element, others: Iterable[str] = ()) -> None:
    """Remove the secrets from a CIB, also where other values or exit reasons repeat them, or repeat
    `others`."""
    anywhere = _pattern(find_secrets(cib).union(others))
    for pair in _pairs(cib):
        pair.set("value", REDACTED)
    if anywhere is None:
        return
    for element in cib.iter(etree.Element):
        for key in map(str, element.attrib):
            value = element.get(key) or ""
            if anywhere.search(value):
                element.set(key, anywhere.sub(REDACTED, value))


def masker(cib: bytes) -> Callable[[str], str]:
    """Like `masked`, as a function that also removes the secrets of a CIB. Raises `BadAnswer`."""
    return mask_with(find_secrets(parse(cib, "cibadmin")))


def mask_with(secrets: set[str]) -> Callable[[str], str]:
    """Like `masked`, as a function that also removes these secrets."""
    anywhere = _pattern(secrets)
    if anywhere is None:
        return masked
    return lambda text: masked(anywhere.sub(REDACTED, text))


def masked(text: str) -> str:
    """The text without the secrets that it contains itself, and without repetitions of them."""
    folded = text.casefold()
    if not any(sign in folded for sign in _SIGNS):
        return text
    found = {match["secret"] for spelt in _SPELT for match in spelt.finditer(text)}
    anywhere = _pattern(found)
    text = text if anywhere is None else anywhere.sub(REDACTED, text)
    for spelt in _SPELT:
        text = spelt.sub(_redacted, text)
    return text


def redact_xml(text: str) -> str:
    """Like `masked`, for a text that may have the XML of a domain."""
    return masked(_FREE_TEXT.sub(lambda match: f"{match[1] or match[3]}{REDACTED}", text))


def _redacted(match: re.Match[str]) -> str:
    start, end = (place - match.start() for place in match.span("secret"))
    return f"{match[0][:start]}{REDACTED}{match[0][end:]}"


def _pairs(cib: etree._Element) -> Iterator[etree._Element]:
    for pair in cib.iter("nvpair"):
        if pair.get("value") and names_a_secret(pair.get("name") or ""):
            yield pair


def find_secrets(cib: etree._Element) -> set[str]:
    return {pair.get("value") or "" for pair in _pairs(cib)}


def _pattern(secrets: set[str]) -> re.Pattern[str] | None:
    long = sorted((each for each in secrets if len(each) >= _SHORTEST), key=len, reverse=True)
    return re.compile("|".join(map(re.escape, long))) if long else None
