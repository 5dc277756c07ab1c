"""Format blocks of Markdown."""


def format_table(header, rows):
    rule = "|---" * len(header) + "|"
    return "\n".join([_format_row(header), rule, *map(_format_row, rows)])


def _format_row(cells):
    return "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |"


def format_code(lines):
    return "\n".join(["```", *lines, "```"])
