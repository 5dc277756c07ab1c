"""List the generated pages. Each is a function that yields blocks of Markdown."""

from support.paths import ROOT
from support.reference.checks import describe_checks
from support.reference.commands import describe_commands
from support.reference.keys import describe_keys

FOLDER = ROOT / "docs/reference"
PAGES = {
    "checks.md": describe_checks,
    "commands.md": describe_commands,
    "keys.md": describe_keys,
}
NOTICE = "<!-- Generated from the code by `make man`. Do not edit. -->"


def render_page(name):
    return "\n\n".join([NOTICE, *PAGES[name]()]) + "\n"
