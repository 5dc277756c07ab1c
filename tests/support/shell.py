"""Runs shellcheck over the shell that is sent to nodes: `python -m support.shell`.

It finds the script of each `Probe` and of each `"sh", "-c"` in the source.
"""

import ast
import shlex
import subprocess
import sys
import tempfile
from contextlib import suppress
from importlib import import_module
from itertools import product
from pathlib import Path

from backends.clusters.live import polling
from backends.clusters.ssh.channels import with_group_line
from backends.clusters.ssh.timeouts import Lifetime
from backends.doctor import script as doctor
from backends.logs import script as logs
from backends.model.findings import Probe
from support.paths import ROOT

WORDS = '"$@"'
"""Stands for what is only known at run time."""

ASSEMBLED = {
    "backends.clusters.ssh.channels": shlex.split(with_group_line("true", Lifetime()))[3],
    "backends.doctor.script": doctor.script([Probe("any", "true")]).decode(),
    "backends.logs.script": logs.command(logs.LogRequest(since=0))[2],
}
"""Modules whose script takes more than an expression."""

MEANT = {
    "backends.audit.boot": "2012,2046",  # a word for each unit
    "backends.clusters.live.polling": "3045",  # `read -t` only in bash
    "backends.doctor.checks.guest.cpu_comparison": "2093",  # WORDS ends no here-document
    "backends.doctor.checks.network.certificate_files": "2086",  # a list of files
    "backends.doctor.checks.network.transport": "2119,2120",  # WORDS within a function
    "backends.doctor.checks.storage.drbd": "2015",
    "backends.doctor.script": "2015,2016,2086",  # lists of processes and files; inner scripts
}
"""The notes that a module is spared. A directive in its script would be sent to the nodes."""


def scripts(module, source):
    """Yield the line and the text of each script."""
    for statement in ast.parse(source).body:
        for node in ast.walk(statement):
            for script in _scripts_in(node):
                for text in _texts(script, statement, vars(import_module(module))):
                    yield script.lineno, text


def _scripts_in(node):
    match node:
        case ast.Call(ast.Name("Probe"), [_, script, *_]):
            yield script
        case ast.Call(args=words) | ast.Tuple(words) | ast.List(words):
            values = [getattr(word, "value", None) for word in words]
            for at in range(2, len(words)):
                if values[at - 2] in ("sh", "/bin/sh") and values[at - 1] == "-c":
                    yield words[at]


def _texts(node, statement, names):
    """What an expression within a top-level statement may stand for."""

    def joined(*parts):
        return ["".join(each) for each in product(*(_texts(p, statement, names) for p in parts))]

    with suppress(NameError):
        return [str(eval(ast.unparse(node), names))]
    match node:
        case ast.JoinedStr(parts):
            return joined(*(p.value if isinstance(p, ast.FormattedValue) else p for p in parts))
        case ast.BinOp(left, ast.Add(), right):
            return joined(left, right)
        case ast.BinOp(template, ast.Mod()):
            return [text % WORDS for text in joined(template)]
        case ast.Call(ast.Attribute(template, "format"), keywords=keywords):
            fields = {each.arg: joined(each.value)[0] for each in keywords}
            return [text.format_map(fields) for text in joined(template)]
        case ast.IfExp(_, one, other):
            return joined(one) + joined(other)
        case ast.Name(name):
            for each in ast.walk(statement):
                if isinstance(each, ast.Assign) and ast.unparse(each.targets[0]) == name:
                    return joined(each.value)
    return [WORDS]


def main():
    found = [(module, 1, text) for module, text in ASSEMBLED.items()]
    found.append((polling.__name__, 1, polling.SCRIPT))  # an argument of another script
    for path in sorted((ROOT / "backends").rglob("*.py")):
        module, source = ".".join(path.relative_to(ROOT).with_suffix("").parts), path.read_text()
        if module not in ASSEMBLED and ("Probe(" in source or '"-c"' in source):
            found += [(module, *each) for each in scripts(module, source)]
    with tempfile.TemporaryDirectory() as folder:
        files = []
        for number, (module, line, text) in enumerate(found):
            spared = f" disable={MEANT[module]}" if module in MEANT else ""
            files.append(f"{module}:{line}.{number}")
            Path(folder, files[-1]).write_text(f"# shellcheck shell=sh{spared}\n{text}\n")
        shellcheck = Path(sys.executable).with_name("shellcheck")
        sys.stdout.write(f"shellcheck: {len(files)} scripts for nodes\n")
        return subprocess.run([shellcheck, "--norc", *files], cwd=folder).returncode


if __name__ == "__main__":
    sys.exit(main())
