"""Records what a real QEMU reports while it sends the memory of a large, busy guest.

There is no guest and no receiver: the recorder writes the pages itself, and discards the stream.
Sizes and rates are divided by the same number, so the times are those of the full size.
"""
