"""All that a lab's layout for `lab up` imports from the harness, besides `labs.testing`.

These names keep their meaning in later releases.
"""

from labs.live.cluster_state import ClusterPicture, Observed, Observer, SeenServer
from labs.live.command_table import TypedCommand, command
from labs.live.layouts import Experiment, Instruction, Launch, Layout, clerks
from labs.live.live_session import LiveSession
from labs.live.python_literals import literal, variable
from labs.repl.grammar import BadCommand

__all__ = [  # noqa: RUF022  # the reference page has this order, and these headings
    # Layouts
    "Layout",
    "Launch",
    "clerks",
    "Experiment",
    "Instruction",
    # The state of servers
    "Observer",
    "Observed",
    "ClusterPicture",
    "SeenServer",
    # Commands
    "command",
    "TypedCommand",
    "LiveSession",
    "BadCommand",
    "literal",
    "variable",
]

# The names that these classes had in earlier releases.
Start = Launch
Step = Instruction
