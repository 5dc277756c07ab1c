"""Keeps secrets out of vmferry's own sentences and of the commands that it shows.

Text from a cluster is masked as it enters, by `pacemaker/secrets.py`. That is impossible for a
value which vmferry has to use or write back, such as a `remoteuri` with a password. Such a value
stays whole, and loses its secret here, when it becomes part of a text.
"""

from __future__ import annotations

import re

REDACTED = "******"
LOGIN = r"""://[^\s/:\["']{0,99}:(?!\d{1,5}/)(?P<secret>[^\s@]{1,999}(?:@[^\s/@]{0,99}){0,9})@"""
"""The password in a URL."""

_LOGIN = re.compile(LOGIN)
_secrets: re.Pattern[str] | None = None


def set_concealed(secrets: re.Pattern[str] | None) -> None:
    """Set what `conceal` removes. It must match no ordinary word: that would garble sentences."""
    global _secrets
    _secrets = secrets


def conceal(text: str) -> str:
    """Return the text without the secrets of the CIB, and without the passwords of URLs."""
    if _secrets is not None:
        text = _secrets.sub(REDACTED, text)
    return _LOGIN.sub(redact, text) if "@" in text else text


def redact(match: re.Match[str]) -> str:
    """Return the matched text without its group `secret`."""
    start, end = (place - match.start() for place in match.span("secret"))
    return f"{match[0][:start]}{REDACTED}{match[0][end:]}"
