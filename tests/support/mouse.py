"""A drag on the board, with the bytes that a real mouse sends."""

from support.terminal import Terminal

STEPS = 10


def drag(terminal: Terminal, vm: str, node: str) -> None:
    """Drag a VM's card to a node, confirm the live migration, and wait until it has ended."""
    terminal.until_sees(f"● {vm} ")
    terminal.until_sees("N+1")  # The board has its final layout.
    x, y = terminal.at(f"● {vm} ")
    to_x, header = terminal.at(f"● {node} ")
    to_y = header + 1

    terminal.type(f"\x1b[<0;{x};{y}M")
    for step in range(1, STEPS + 1):
        now_x, now_y = x + (to_x - x) * step // STEPS, y + (to_y - y) * step // STEPS
        terminal.type(f"\x1b[<32;{now_x};{now_y}M")
    terminal.until_sees("LIVE")
    terminal.type(f"\x1b[<0;{to_x};{to_y}m")

    terminal.until_sees(f"Move {vm} to {node}")
    terminal.until_sees("d Details")
    assert "LIVE" in terminal.text
    terminal.type("\r")

    terminal.until_sees(f"{vm} is now running on {node}: ")
    terminal.until(lambda text: f"Moving {vm}" not in text, "the end of the closing check")
