"""The commands for a cluster whose clerks have Get, Put and Append."""

import asyncio
from typing import Final

from labs import linearizability
from labs.cluster import NotInTime
from labs.cluster.background_tasks import Stream
from labs.linearizability.operation_text import describe
from labs.live.command_table import TypedCommand, command
from labs.live.layouts import INITIAL_CLERKS
from labs.live.live_session import UnexpectedAnswer
from labs.live.python_literals import literal, variable
from labs.repl.grammar import BadCommand
from labs.support.text import pluralize, shown

MAX_OPERATIONS_SHOWN: Final = 20
"""The command `history` shows this many of the latest operations."""
OPERATIONS_TOPIC: Final = "Operations"
"""The heading in the help for the commands of this module."""


def _clerk_name(words: TypedCommand) -> str:
    return words.get("CLERK", INITIAL_CLERKS[0])


@command("put KEY VALUE [by CLERK]", OPERATIONS_TOPIC, "put a hello")
async def put(words: TypedCommand) -> str:
    """Set KEY to VALUE.

    The clerk is a process, too. It asks the servers until one of them answers. If you do not name a CLERK, ck-1 sends
    the request.
    """
    return await words.session.operate(words.entry, _clerk_name(words), "put", words["KEY"], words["VALUE"])


@command("get KEY [by CLERK]", OPERATIONS_TOPIC, "get a by ck-2")
async def get(words: TypedCommand) -> str:
    """Show the value of KEY.

    If a key was never written, its value is the empty string. No clerk may ever read an older value after a newer one.
    """
    return await words.session.operate(words.entry, _clerk_name(words), "get", words["KEY"], None)


@command("append KEY VALUE [by CLERK]", OPERATIONS_TOPIC, "append a x")
async def append(words: TypedCommand) -> str:
    """Add VALUE to the end of the value of KEY.

    If an append is executed twice, the value shows it. If a put is executed twice, the value is the same as after one
    put.
    """
    return await words.session.operate(words.entry, _clerk_name(words), "append", words["KEY"], words["VALUE"])


def _stream_code(words: TypedCommand) -> str:
    """Return the code of `stream` in a saved test."""
    ck = variable(_clerk_name(words))
    return f"stream_{ck} = Stream({ck}, {literal(words['KEY'])})"


@command("stream KEY [by CLERK]", OPERATIONS_TOPIC, "stream log by ck-2", in_test=_stream_code)
async def stream(words: TypedCommand) -> str:
    """Let a clerk append to KEY again and again, until you `stop` it.

    Meanwhile, kill a server or cut a link. `stop` then says how long the clerk had to wait for an answer.
    """
    session = words.session
    name = _clerk_name(words)
    ck = await session.free_clerk(name)
    session.streams[name] = Stream(ck, words["KEY"])
    return f"{name} appends to {words['KEY']} until you type: stop {name}"


def _stop_code(words: TypedCommand) -> str:
    """Return the code of `stop` in a saved test."""
    # Each line of the command's answer begins with the name of a clerk whose stream was stopped.
    clerks = [line.split()[0] for line in words.entry.said.splitlines()]
    return "\n".join(f"await stream_{variable(clerk)}.stop()" for clerk in clerks)


@command("stop [CLERK]", OPERATIONS_TOPIC, "stop ck-2", in_test=_stop_code)
async def stop(words: TypedCommand) -> str:
    """Stop a stream, and show its longest wait for an answer.

    After a failure, clients have to wait for a timeout, an election, or a new view. The longest wait shows how long
    this took.
    """
    session = words.session
    names = [words["CLERK"]] if "CLERK" in words.arguments else list(session.streams)
    if not names or names[0] not in session.streams:
        streaming = ", ".join(session.streams) or "none"
        raise BadCommand(f"name a clerk with a stream. There are: {streaming}")
    lines = []
    for name in names:
        stream = session.streams.pop(name)
        count = await stream.stop()
        lines.append(
            f"{name} appended {pluralize(count, 'time')} to {stream.key}."
            f" Its longest wait for an answer was {stream.longest:.3f} s"
        )
    return "\n".join(lines)


@command("expect KEY VALUE [by CLERK]", OPERATIONS_TOPIC, 'expect a "hello"')
async def expect(words: TypedCommand) -> str:
    """Get KEY, and fail unless it has this VALUE.

    Use `expect` to check a value in a script. If the value is different, the script stops here, and a saved test fails.
    """
    answer = await get.action(words)  # carry out the command `get`
    operation = words.entry.operation
    assert operation is not None
    if not words.entry.awaited:  # the answer has not come in time
        raise NotInTime(f"expected {shown(words['VALUE'])}: {answer}")
    if operation.result != words["VALUE"]:
        raise UnexpectedAnswer(f"expected {shown(words['VALUE'])}, got {shown(operation.result)}")
    return f"as expected: {answer}"


@command("history [KEY]", OPERATIONS_TOPIC, "history a", recorded=False)
async def history(words: TypedCommand) -> str:
    """List the latest operations and their answers.

    Only this list decides whether a service is correct: the operations of clients, their answers, and the times.
    """
    key = words.get("KEY", "")
    operations = [each for each in words.session.cluster.history if not key or each.key == key]
    lines = []
    if len(operations) > MAX_OPERATIONS_SHOWN:
        lines.append(f"… {len(operations) - MAX_OPERATIONS_SHOWN} before")
    for operation in operations[-MAX_OPERATIONS_SHOWN:]:
        line = describe(operation)
        if operation.result is not None:
            line += f" gave {shown(operation.result)}"
        lines.append(line)
    return "\n".join(lines) or "there are no operations yet"


@command("check", OPERATIONS_TOPIC, "check", recorded=False)
async def check(words: TypedCommand) -> str:
    """Check whether all answers so far are linearizable.

    Answers are linearizable if a single server that does one operation at a time could have given them. A lab
    may have its own check instead. If the check fails, a script stops here.
    """
    if words.session.shape.keeps_data:
        raise BadCommand("with --data, this is impossible: other sessions and programs may have written values, too")
    operations = list(words.session.cluster.history)
    if own_check := words.session.cluster.rules.check:
        try:
            own_check(words.session.cluster.history)
        except AssertionError as error:
            raise UnexpectedAnswer(f"the history fails this lab's check: {error}") from None
        return "the history passes this lab's check"
    verdict = await asyncio.to_thread(linearizability.check, operations)
    count = f"{len(operations)} operations"
    if verdict.ok:
        return f"linearizable ({count})"
    if verdict.ok is None:  # the checker could not decide
        raise UnexpectedAnswer(verdict.explanation)
    raise UnexpectedAnswer(f"not linearizable ({count}): {verdict.explanation}")


COMMANDS: Final = (put, get, append, stream, stop, expect, history, check)
