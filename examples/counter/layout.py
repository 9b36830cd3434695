"""The cluster that `lab up counter` starts. At its prompt, try `send ck-1 Increment`."""

from labs.layout import Launch, Layout


def counter() -> Layout:
    """Start the server and two clerks."""
    clerks = [Launch("clerk", name, {"server": "counter"}) for name in ("ck-1", "ck-2")]
    return Layout([Launch("server", "counter"), *clerks])


LAYOUTS = {"counter": counter}
"""The layout of each suite."""
