"""Completion in bash of words with a colon, such as `tag:prod`."""

from __future__ import annotations

from click.shell_completion import BashComplete, CompletionItem


class BashCompletion(BashComplete):
    """bash passes a colon as a word of its own, and replaces only what follows the last one."""

    _kept = ""
    """The beginning of the current word, which bash does not replace."""

    def get_completion_args(self) -> tuple[list[str], str]:
        earlier, last = super().get_completion_args()
        words: list[str] = []
        previous = ""
        for piece in (*earlier, last):
            if words and ":" in (previous, piece):
                words[-1] += piece
            else:
                words.append(piece)
            previous = piece
        self._kept = words[-1] if last == ":" else words[-1].removesuffix(last)
        return words[:-1], words[-1]

    def format_completion(self, item: CompletionItem) -> str:
        rest = str(item.value).removeprefix(self._kept)
        return super().format_completion(CompletionItem(rest, item.type))
