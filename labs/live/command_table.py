"""The table of commands for a live cluster, for the prompt, for scripts and for the panel."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from labs.live.layouts import Launch, Layout, requests_of
from labs.live.live_session import COMMAND_ERRORS, ExecutedCommand, LiveSession, UnexpectedAnswer
from labs.processes.process_cluster import ProcessCluster
from labs.repl import grammar
from labs.repl.grammar import Arguments, BadCommand, find, split
from labs.support.exit_status import EXIT_PASSED
from labs.support.moved_names import add_old_names
from labs.support.text import shown
from labs.traces.recorder import Recorder

SESSION_TOPIC: Final = "Session"
"""The heading in the help for commands about the session itself."""


@dataclass(frozen=True, slots=True)
class TypedCommand:
    """A command as the user typed it, with the session in which it runs."""

    session: CommandSession
    entry: ExecutedCommand
    arguments: Arguments

    def __getitem__(self, name: str) -> str:
        # Each argument is a list of words. Only an argument with dots in the usage, such as NAMES..., has several.
        return self.arguments[name][0]

    def get(self, name: str, otherwise: str) -> str:
        """Return an argument, or `otherwise` if it is missing."""
        return self.arguments.word(name, otherwise)

    def server(self, name: str = "SERVER") -> str:
        """Return an argument that names a server or a clerk. Raises `BadCommand`."""
        return require_known_name(self.session, self[name])

    def number(self, name: str, least: int = 0, otherwise: int = 0) -> int:
        """Return an argument that is a number, or `otherwise` if it is missing. Raises `BadCommand`."""
        return self.arguments.number(name, least, otherwise)


Action = Callable[[TypedCommand], Awaitable[str]]


@dataclass(frozen=True, slots=True)
class LiveCommand(grammar.Command):
    """A command for a live cluster."""

    in_test: str | Callable[[TypedCommand], str] | None = None
    """The Python code for this command in a saved test, such as `cluster.pause({SERVER!r})`.

    The command's arguments replace the names in braces. A function that returns the code is also allowed.
    """
    recorded: bool = True
    """Whether scripts contain this command. They leave out commands that only show something."""
    uses: Sequence[Callable[..., Any]] = ()
    """The functions and classes of the lab's helper modules that the code of `in_test` needs."""


class CommandSession(LiveSession):
    """A session, with the commands that its user can give."""

    def __init__(
        self, cluster: ProcessCluster, shape: Layout, recorder: Recorder, commands: Sequence[LiveCommand]
    ) -> None:
        super().__init__(cluster, shape, recorder)
        self.commands = commands
        self.exit_status = EXIT_PASSED
        """The exit status if the session ends now. It is `EXIT_FAILED` once a line from a pipe or file has failed."""
        self.ended_by_panel = asyncio.Event()
        """The panel sets this event when its user types `quit`, or runs a script that contains `quit`."""


def command(usage: str, topic: str, example: str, **more: Any) -> Callable[[Action], LiveCommand]:
    """Turn a coroutine into a command of `lab up`. Its docstring becomes the command's help.

    The coroutine takes a `TypedCommand`, and returns the text to print.

    In `usage`, arguments are in capitals and optional parts in brackets. `topic` is a heading of `help`. `in_test` is
    the command's code in a saved test, with arguments in braces, or a function that returns this code. `uses` lists
    the helpers that this code needs. A command that only shows something has `recorded=False` instead.
    """
    return lambda action: LiveCommand(usage, topic, example, action, **more)


def require_known_name(session: CommandSession, name: str) -> str:
    """Return `name` if it is the name of a server or a clerk. Raises `BadCommand`."""
    if name not in session.starts:
        raise BadCommand(f"there is no server or clerk {shown(name)}. There are: {', '.join(session.starts)}")
    return name


# --- in a session ----------------------------------------------------------------------------------------------------


async def execute(session: CommandSession, line: str) -> str:
    """Carry out a command line, and return the answer. Raises the exceptions in `live_session.COMMAND_ERRORS`."""
    parsed = find(session.commands, line)
    if parsed is None:
        return ""
    live_command, arguments = parsed
    action: Action = live_command.action
    if not live_command.recorded:
        return await action(TypedCommand(session, ExecutedCommand(0.0, line, []), arguments))
    words = [live_command.name, *split(line)[1:]]  # the user may have abbreviated the name
    entry = session.entry(line.strip(), words)
    session.cluster.record("note", "", text=f"> {entry.line}")
    try:
        entry.said = await action(TypedCommand(session, entry, arguments))
    except COMMAND_ERRORS as error:
        entry.failed, entry.said = True, str(error)
        if isinstance(error, BadCommand) and not isinstance(error, UnexpectedAnswer):
            session.entries.remove(entry)  # The command was refused, so saved scripts and tests leave it out.
        raise
    finally:
        entry.ended = session.cluster.now()
        if entry in session.entries:
            for listener in session.followers:
                listener(entry)
    return entry.said


async def open_session(session: CommandSession) -> None:
    """Start the servers and clerks of the cluster's layout, and carry out the commands that the layout contains."""
    for step in session.shape.opening:
        if isinstance(step, Launch):
            await session.start(step)
        else:
            parsed = find(session.commands, step)
            assert parsed is not None
            live_command, arguments = parsed
            await live_command.action(TypedCommand(session, ExecutedCommand(0.0, step, []), arguments))
    await session.look()
    session.watch()


def complete(session: CommandSession, words: list[str]) -> list[str]:
    """Return the words that the user can type next."""
    return grammar.complete(session.commands, words, choices_of(session))


def choices_of(session: CommandSession) -> dict[str, list[str]]:
    """Return the words that Tab offers for each argument, by the argument's name in the usage of the commands."""
    names = list(session.starts)
    keys = list(dict.fromkeys(operation.key for operation in session.cluster.history))
    clerks = [*session.clerks, session.new_clerk()] if session.shape.clerk is not None else []
    return {
        "SERVER": names,
        "SRC": names,
        "DST": names,
        "NAMES": [*names, "|"],
        "KEY": keys,
        "CLERK": clerks,
        "MESSAGE": list(requests_of(session.shape.lab)),
        "STATE": ["slow", "full", "failing", "sound", "lost", "damaged"],
        "FAULTS": [
            "unreliable",
            "evil",
            "loss=10%",
            "reply-loss=20%",
            "duplicate=10%",
            "reorder=20%",
            "delay=0.1",
            "silent",
        ],
        **session.shape.observer.choices(session.servers),
    }


add_old_names(globals())
