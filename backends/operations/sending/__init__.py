"""Check each write once more, journal it, and send it.

An operation uses only `Run`. Each of its base classes adds one job:

    Waiter             waiter.py    waits for a cluster state
    └ Sender           sender.py    journals and sends a write that has been checked
      └ ConsentChecker consent.py   refuses harm that the operator has not confirmed
        └ Run          run.py       puts waits, checks, safeguards and the write in order
"""
