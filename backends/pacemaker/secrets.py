"""Removes secrets, such as the passwords of fence devices, from everything that is shown or saved.
Pure.

The names are those that `crm_report` masks (`passw.*`), and others with the same meaning. Ids,
names and paths are never masked, so that masking changes no answer.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import cast

from lxml import etree

from backends.pacemaker.xml import parse

REDACTED = "******"

_A_TIME = r"[\w.-]{0,30}\s{0,9}[=:]\s{0,9}\d+\b"
"""In Corosync's configuration `token` is a time, and followed by this."""
_WORD = (
    rf"(?:pass(?:w|phrase)|secret|credential|token(?!{_A_TIME})|community|cookie|_kg\b"
    r"""|(?:api|private|auth|access)[_-]?key|(?<![a-z])(?:pass|pwd)(?=["'=]|\Z))"""
)
"""Part of a name that stands for a secret. All repetitions in these patterns are bounded, because a
text may be long and is searched on the event loop."""
_SECRET = re.compile(_WORD, re.IGNORECASE)
_A_FILE = re.compile(r"(file|path|script|dir|credentials|private_?key)\W+(value\W+)?/\Z", re.I)
"""A name, and the slash that begins its value. This is where a secret is kept, not the secret."""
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
_SNMP = r"(?:snmp|trap_options|auth(?:no)?priv|-a (?:sha|md5))[^\n]{0,999}?(?<![\w-])"
_SPELT = tuple(
    re.compile(pattern, re.IGNORECASE | re.DOTALL)
    for pattern in (
        rf"""\bdoing \w{{1,9}} [\w.-]{{0,99}}?{_WORD}[\w.-]{{0,99}}{_ABORTED}""",
        rf"""{_WORD}[^"'<>]{{0,99}}["'][^<>]{{0,999}}?\bvalue=["'](?P<secret>{_QUOTED})""",
        rf"""\bvalue=["'](?P<secret>[^"'<>]+)["'][^<>]{{0,999}}?\bname=["'][^"'<>]{{0,99}}?{_WORD}""",
        rf"""{_WORD}[\w.-]{{0,99}}["']?\s{{0,9}}(?:=|(?P<colon>:)(?!/))\s{{0,9}}{_VALUE}""",
        rf"""--[\w.-]{{0,99}}?{_WORD}[\w.-]{{0,99}}\s{{1,9}}{_VALUE}""",
        rf"""{_WORD}[\w.-]{{0,99}}["']?\s{{1,9}}{_SETS}[\s=]{{1,9}}{_VALUE}""",
        rf"""{_WORD}[\w.-]{{0,99}}'\]:\s{_CHANGED}""",
        rf"""{_CALL}\s{{1,9}}{_VALUE}""",
        *(rf"{_SNMP}(?-i:-{option})\s{{0,9}}{_VALUE}" for option in "AXc"),
        *(
            rf"\bipmitool\s[^\n]{{0,999}}?(?<=\s)(?-i:-{option})\s{{1,9}}{_VALUE}"
            for option in "ky"
        ),
        r"""://[^\s/:\["']{0,99}:(?!\d{1,5}/)(?P<secret>[^\s@]{1,999}(?:@[^\s/@]{0,99}){0,9})@""",
        rf"\bcurl\s[^\n]{{0,999}}?(?:-u|--user)\s{{1,9}}[^\s:]{{1,99}}:{_VALUE}",
        rf"\buser(?:name)?=[^\s,%]{{1,99}}%{_VALUE}",
        rf"\b(?:bearer|authorization:\s{{0,9}}(?:basic|token))\s{{1,9}}{_VALUE}",
        r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?P<secret>.+?)(?:-----END|\Z)",
    )
)
"""How secrets appear in text that is not a complete document: in XML, settings, options, commands,
logs and PEM files."""
_SIGNS = (
    *("pass", "pwd", "secret", "token", "credential", "community", "cookie", "_kg", "://", "auth"),
    *("bearer", "apikey", "api_key", "api-key", "private", "access", "user=", "username="),
    *("fence_", "ipmitool", "snmp", "trap_options", "-a ", "curl"),
)
"""A text without any of these contains nothing that `_SPELT` finds."""
_FREE_TEXT = re.compile(
    r"(<(entry|cookie)\b[^>]*(?<!/)>)(?:<!\[CDATA\[(?s:.*?)(?:]]>|\Z)|[^<]+)*"
    r"""|(<qemu:\w+\s[^>]*?value=['"])(?:(?<=')[^']*|[^"]*)"""
)
"""Where sites pass credentials to a guest or to QEMU. libvirt hides only its own."""
_SHORTEST = 4
"""Shorter secrets are not searched for elsewhere: they would match parts of ordinary words."""
_PLAIN = re.compile(r"[A-Z]?[a-z]+|[A-Z]+|\d+[a-z]{0,3}")
"""A word, a number or a duration. Such a secret is searched for only as a whole word."""
_COMMON = re.compile(
    r"\*+|\d{1,5}|true|false|error|warning|notice|info|failed|timeout|start(ed)?|stop(ped)?|monitor"
    r"|running|shutdown|reboot|destroyed|crashed|cluster|pacemaker|corosync|libvirt|qemu|snmp",
    re.IGNORECASE,
)
"""These mean something in the logs of every cluster, and are not searched for elsewhere."""
_PATH = re.compile(r"([\w.,:-]+:)?/[^\s@?]*")
_PROSE = ("description", "exit-reason")
_FREE = frozenset({*_PROSE, "value", "options", "run-command"})
"""The attributes that may hold a secret. The last two are those of a bundle's container."""
_USED = frozenset({"attribute", "score-attribute", "node-attribute"})
"""The attributes with which rules and constraints name an attribute of a node."""
_NAMING = re.compile(r"name|user|login|host|addr|^ip|device")
"""Parameters whose values are names or addresses."""


class Secrets:
    """The secrets of the CIBs that it has learned, and what must stay readable in them."""

    def __init__(self, *cibs: etree._Element) -> None:
        self._found: set[str] = set()
        self._public: set[str] = set()
        """Ids, names, paths and plain values. A secret that is among them stays there."""
        self._names: set[str] = set()
        """Resources and nodes whose names look like that of a secret."""
        self._in_rules: set[str] = set()
        """The attributes of nodes that the scheduler compares."""
        self._anywhere: re.Pattern[str] | None = None
        for cib in cibs:
            self.learn(cib)

    def learn(self, cib: etree._Element) -> None:
        for element in cib.iter("primitive", "group", "clone", "node", "node_state"):
            self._names.update(filter(_SECRET.search, map(element.get, ("id", "uname"), ("", ""))))
        for element in cib.iter("expression", "rule", "rsc_colocation"):
            self._in_rules.update(filter(None, map(element.get, _USED)))
        settings = set()
        for element in cib.iter(etree.Element):
            for key, value in cast("list[tuple[str, str]]", element.items()):
                if key == "update-user" and not _PLAIN.fullmatch(value):
                    continue  # A client can send any text, such as a password, as its user.
                if key not in _FREE or self.is_decisive(element):
                    self._public.add(value)
                elif value and element.tag == "nvpair":
                    settings.add((_section(element), element.get("name", ""), value))
                elif value:
                    self._found |= self._find(value)
        for section, name, value in settings:
            if _is_secret(name, value):
                self._found.add(value)
            elif spelt := self._find(_label(name) + value):
                self._found |= spelt
            elif section != "instance_attributes" or _is_public(name, value):
                self._public.add(value)
        self._anywhere = self._pattern(self._found)

    def is_decisive(self, element: etree._Element) -> bool:
        """Whether the scheduler places resources by this element's value, whatever its name."""
        if element.tag != "nvpair":
            return element.tag == "expression"
        if _section(element) == "utilization":
            return True
        name = element.get("name", "")
        if name in self._in_rules:
            return next(element.iterancestors("node", "node_state"), None) is not None
        if name.startswith("master-"):
            return name.removeprefix("master-").partition(":")[0] in self._names
        return name.startswith(("#", "fail-count-", "last-failure-", "vmferry-"))

    def mask(self, text: str) -> str:
        """The text without these secrets, those that it spells out, and repetitions of both."""
        if self._anywhere is not None:
            text = self._anywhere.sub(REDACTED, text)
        found = self._find(text)
        if not found:
            return text
        if repeated := self._pattern(found):
            text = repeated.sub(REDACTED, text)
        for spelt in _SPELT:
            text = spelt.sub(self._redact, text)
        return text

    def mask_value(self, name: str, value: str) -> str:
        """The value of a parameter or an option, without secrets."""
        if _is_secret(name, value):
            return REDACTED
        return self.mask(_label(name) + value).removeprefix(_label(name))

    def mask_attribute(self, name: str, value: str) -> str:
        """Like `mask_value`, for an attribute of a node."""
        return value if name in self._in_rules else self.mask_value(name, value)

    def mask_prose(self, cib: etree._Element) -> None:
        """Mask descriptions and exit reasons, which mean nothing to the scheduler."""
        for element in cib.iter(etree.Element):
            for key in _PROSE:
                if text := element.get(key):
                    element.set(key, self.mask(text))

    def _find(self, text: str) -> set[str]:
        folded = text.casefold()
        if not any(sign in folded for sign in _SIGNS):
            return set()
        matches = (match for spelt in _SPELT for match in spelt.finditer(text))
        return {match["secret"] for match in matches if not self._is_harmless(match)}

    def _is_harmless(self, match: re.Match[str]) -> bool:
        """Whether this is a path, or what a log says about a resource such as `token-server`."""
        text, start = match.string, match.start("secret")
        if _A_FILE.search(text, match.start(), start + 1):
            return True
        if not match.groupdict().get("colon"):
            return False
        label = re.split(r"[^\w.-]", text[max(0, match.start() - 99) : match.start("colon")])[-1]
        return any(label.startswith(name) for name in self._names)

    def _redact(self, match: re.Match[str]) -> str:
        if self._is_harmless(match):
            return match[0]
        start, end = (place - match.start() for place in match.span("secret"))
        return f"{match[0][:start]}{REDACTED}{match[0][end:]}"

    def _pattern(self, secrets: set[str]) -> re.Pattern[str] | None:
        """Return what finds repetitions of these secrets, if any can be told from other text."""
        public, patterns = "\n".join(self._public), []
        for secret in sorted(secrets, key=len, reverse=True):
            if len(secret) < _SHORTEST or _COMMON.fullmatch(secret):
                continue
            pattern = re.escape(secret)
            if _PLAIN.fullmatch(secret):
                pattern = rf"(?<![^\W_])(?<!--){pattern}(?![^\W_])"
            if secret not in public or not re.search(pattern, public):
                patterns.append(pattern)
        return re.compile("|".join(patterns)) if patterns else None


def _is_secret(name: str, value: str) -> bool:
    return bool(value and _SECRET.search(name)) and not _A_FILE.search(f"{name}={value[0]}")


def _is_public(name: str, value: str) -> bool:
    """Whether a parameter is a name, a path or a plain value."""
    return bool(_NAMING.search(name) or _PATH.fullmatch(value) or _PLAIN.fullmatch(value))


def _section(pair: etree._Element) -> str:
    parent = pair.getparent()
    return "" if parent is None else str(parent.tag)


def _label(name: str) -> str:
    """What must precede a value, so that its options are read as those of SNMP."""
    return "snmp " if "snmp" in name or "trap" in name else ""


def masker(cib: bytes) -> Callable[[str], str]:
    """Like `masked`, as a function that also removes the secrets of a CIB. Raises `BadAnswer`."""
    return Secrets(parse(cib, "cibadmin")).mask


def masked(text: str) -> str:
    """The text without the secrets that it contains itself, and without repetitions of them."""
    return Secrets().mask(text)


def redact_xml(text: str) -> str:
    """Like `masked`, for a text that may have the XML of a domain."""
    return masked(_FREE_TEXT.sub(lambda match: f"{match[1] or match[3]}{REDACTED}", text))
