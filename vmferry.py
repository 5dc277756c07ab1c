"""The `vmferry` command, and `python -m vmferry`."""

import sys
from pathlib import Path
from typing import NoReturn


def main() -> NoReturn:
    # The wheel keeps tui, widgets and backends there, since other projects have these names too.
    packages = Path(__file__).with_name("_vmferry")
    if packages.is_dir():
        sys.path.insert(0, str(packages))
    from tui import cli

    cli.main()


if __name__ == "__main__":
    main()
