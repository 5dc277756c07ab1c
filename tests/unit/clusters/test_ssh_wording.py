"""An SSH error has its one colon after the host's name, so its sentences may have none."""

import ast
from pathlib import Path

from backends.clusters import ssh
from backends.model.text import count_colons

FOLDER = Path(ssh.__file__).parent
QUESTIONS = ("dialogue.py", "credentials.py")
"""Their prompts end with a colon."""


def list_sentences(file):
    """Yield each string of a module except docstrings, with X for what is filled in."""
    nodes = list(ast.walk(ast.parse(file.read_text())))
    skipped = {each.value for each in nodes if isinstance(each, ast.Expr)}
    for node in nodes:
        if isinstance(node, ast.JoinedStr):
            skipped.update(node.values)
            yield "".join(p.value if isinstance(p, ast.Constant) else "X" for p in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in skipped:
            yield node.value


def test_no_sentence_has_a_colon_of_its_own():
    files = [file for file in FOLDER.glob("*.py") if file.name not in QUESTIONS]
    sentences = [text for file in files for text in list_sentences(file)]
    assert "sudo refuses (X)" in sentences
    assert not [text for text in sentences if count_colons(text)]
