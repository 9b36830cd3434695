"""Save a session as a script of its commands, or as a graded test. Run scripts."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from string import Formatter
from typing import Any, Final

from labs import testing
from labs.live.command_table import SESSION_TOPIC, CommandSession, TypedCommand, command, execute
from labs.live.layouts import INITIAL_CLERKS, Launch, Layout, messages_of
from labs.live.live_session import COMMAND_ERRORS, ExecutedCommand
from labs.live.python_literals import literal, variable
from labs.repl.grammar import QUIT_COMMANDS, Arguments, BadCommand, find, join_words, split
from labs.support import paths, shell_words
from labs.traces.history import Operation

MIN_PAUSE_SECONDS: Final = 0.15
"""A script leaves out pauses that are shorter than this, in seconds."""
MAX_PAUSE_SECONDS: Final = 3.0
"""Longer pauses are shortened to this, in seconds. The user was probably thinking, and not waiting for the servers."""
TIMEOUT_MARGIN: Final = 60.0
"""A saved test may take this many seconds longer than the session that it repeats."""
MAX_SCRIPT_DEPTH: Final = 10
"""The greatest depth of scripts that run other scripts."""


class ScriptFailed(BadCommand):
    """A line of a script has failed. The message contains the line and the reason."""


class Quit(Exception):
    """A script or the panel has given the command `quit`. This ends all running scripts, and the session."""


@dataclass(slots=True)
class ScriptLine:
    """A line of a script."""

    words: list[str]
    entry: ExecutedCommand | None = None
    """The command of the session that the line repeats. None if the line only waits."""


def lines_of(entries: Sequence[ExecutedCommand]) -> Iterator[ScriptLine]:
    """Yield the commands of a session, with the pauses between them.

    A pause usually becomes a line such as `wait 0.5`. But if the cluster's state changed during the pause, the line
    waits for the new state instead, as in `until view pb-1 pb-2`. Each entry has such a line in its field `until`.
    """
    previous: ExecutedCommand | None = None
    last_until: list[str] = []  # the last line that waits for a state
    for entry in entries:
        if previous is not None and previous.ended is not None:
            pause = min(entry.began - previous.ended, MAX_PAUSE_SECONDS)
            state_changed = bool(entry.until) and entry.until != previous.until
            already_waits = entry.until in (last_until, entry.words)
            if state_changed and not already_waits:
                last_until = entry.until
                yield ScriptLine(last_until)
            elif pause >= MIN_PAUSE_SECONDS:
                yield ScriptLine(["wait", f"{pause:.1f}"])
        yield ScriptLine(entry.words, entry)
        previous = entry
        user_waited_for_state = entry.words[:2] == entry.until[:2]  # for example, both begin with `until view`
        if user_waited_for_state:
            last_until = entry.words


def as_script(session: CommandSession) -> str:
    """Write the session as a script."""
    name = session.shape.suite.name
    text = [f"# A session of `lab up {name}`. To repeat it: lab up {name}{_options(session.shape)} --script FILE"]
    for line in lines_of(session.entries):
        if line.entry is None:
            text.append(join_words(line.words))
            continue
        text.append(f"# {line.entry.began:.2f} s")
        text.append(line.entry.line if line.entry.is_repeated else f"# {line.entry.line}")
        text += [f"#   {answer_line}" for answer_line in line.entry.said.splitlines()]
    return "\n".join(text) + "\n"


def _options(layout: Layout) -> str:
    """Return the options that the user gave for the layout of the cluster."""
    return "".join(f" {option}" for option in layout.options)


# --- as a test -------------------------------------------------------------------------------------------------------


@dataclass(slots=True)
class _TestBuilder:
    """Builds the code of a test, line by line."""

    session: CommandSession
    body: list[str] = field(default_factory=list)
    clerks: set[str] = field(default_factory=set)
    late: list[ExecutedCommand] = field(default_factory=list)
    """Commands that had no answer yet when the next one was given. Their tasks are called `late_1`, `late_2`, …"""

    def add(self, code: str) -> None:
        self.body += code.splitlines()

    def start(self, launch: Launch) -> None:
        """Add the start of a server."""
        self.add(f"await cluster.start({literal(launch.role)}, {literal(launch.name)}{_keywords(launch.arguments)})")

    def clerk(self, name: str) -> str:
        """Return the variable of a clerk. When the clerk is first used, also add the line that starts it."""
        target = variable(name)
        if name not in self.clerks:
            self.clerks.add(name)
            keywords = _keywords(self.session.shape.clerk or {})
            self.add(f"{target} = await cluster.clerk({literal(name)}{keywords})")
        return target

    def line(self, line: ScriptLine) -> None:
        """Add the code that repeats a line of the script."""
        parsed = find(self.session.commands, join_words(line.words))
        assert parsed is not None
        live_command, arguments = parsed
        entry = line.entry or ExecutedCommand(0.0, "", [])
        if not entry.is_repeated:
            self.add(f"# {entry.line} failed: {entry.said.splitlines()[0]}")
        elif entry.operation is not None:
            self._operation(entry, entry.operation, arguments)
        elif line.words == ["until", "answered"]:
            self._finish_late_tasks(wait_for_all=True)
        elif entry.request is not None:
            self._message(entry, arguments)
        elif callable(live_command.in_test):
            if "CLERK" in live_command.usage and self.session.shape.clerk is not None:
                self.clerk(arguments.word("CLERK", INITIAL_CLERKS[0]))  # the test must start the clerk before using it
            self.add(live_command.in_test(TypedCommand(self.session, entry, arguments)))
        elif live_command.in_test:
            values = {name: arguments.word(name) for name in arguments}
            self.add(_CodeFormatter().vformat(live_command.in_test, (), values))
        elif live_command.recorded:
            self.add(f"# {live_command.name} is left out, because this command has no `in_test`")

    def _spawn(self, entry: ExecutedCommand, call: str) -> None:
        """Add a line that runs the code `call` as a late task, in the background."""
        self.late.append(entry)
        self.add(f"late_{len(self.late)} = cluster.spawn({call})")

    def _message(self, entry: ExecutedCommand, arguments: Arguments) -> None:
        """Add the code for a request that the user has sent with `send`."""
        server = literal(arguments.word("SERVER"))
        if entry.awaited:
            call = f"cluster.call({server}, {entry.request!r})"
            self.add(f"expect_equal({literal(entry.line)}, repr(await {call}), {literal(entry.said)})")
        else:
            self._spawn(entry, f"cluster.call({server}, {entry.request!r}, timeout=None)")

    def _operation(self, entry: ExecutedCommand, operation: Operation, arguments: Arguments) -> None:
        """Add the code for a Get, Put or Append."""
        name = operation.client
        ck = self.clerk(name) if name in self.session.clerks else f"Clerk(cluster, {literal(name)})"
        key = literal(operation.key)
        key_and_value = key if operation.value is None else f"{key}, {literal(operation.value)}"
        if not entry.awaited and entry.words[0] != "expect":
            self._spawn(entry, f"{ck}.{operation.op}({key_and_value})")
        elif operation.op == "get":
            expected = arguments.word("VALUE", otherwise=operation.result or "")
            self.add(f"await asking.check({ck}, {key}, {literal(expected)})")
        else:
            self.add(f"await asking.{operation.op}({ck}, {key_and_value})")

    def _finish_late_tasks(self, wait_for_all: bool = False) -> None:
        """Add a line for each late task, which either waits for the task or cancels it.

        The test waits for the tasks whose commands were answered in the session. With `wait_for_all`, it also waits
        for the others, unless they can never be answered.
        """
        for number, entry in enumerate(self.late, 1):
            if entry.answered or (wait_for_all and not entry.abandoned):
                self.add(f"await asking.finish(late_{number}, {literal(entry.line)})")
            else:
                self.add(f"late_{number}.cancel()  # the session ended without an answer to it")
        self.late.clear()

    def text(self) -> str:
        """Return the content of the file."""
        self._finish_late_tasks()
        if any("asking." in line for line in self.body):
            self.body.insert(0, "asking = Asking(cluster)")
        body = "\n".join(f"    {each}" for each in self.body)
        return _TEST_FILE_TEMPLATE.format(
            suite=self.session.shape.suite.name,
            imports="\n".join(_imports(self.session, body)),
            within=self.session.cluster.now() + TIMEOUT_MARGIN,
            body=body,
        )


def _imports(session: CommandSession, body: str) -> list[str]:
    """Return the import statements that a test with this body needs."""
    without_strings = _STRING.sub("", body)
    needed = {"Cluster", "graded", *_NAME.findall(without_strings)}
    statements = []
    for module, names in sorted(_importable_names(session).items()):
        used = [name for name in names if name in needed]
        if used:
            statements.append(f"from {module} import {', '.join(used)}")
    return statements


def _importable_names(session: CommandSession) -> dict[str, list[str]]:
    """Return the names that a saved test can import, by module."""
    modules: dict[str, list[str]] = {}
    for name, message in sorted(messages_of(session.shape.lab).items()):
        modules.setdefault(message.__module__, []).append(name)
    helpers = [helper for each in session.commands for helper in each.uses]
    for helper in dict.fromkeys(helpers):
        modules.setdefault(helper.__module__, []).append(helper.__name__)
    modules[testing.__name__] = testing.__all__
    return modules


_STRING: Final = re.compile(r'"(\\.|[^"])*"')
"""A string literal in double quotes."""
_NAME: Final = re.compile(r"(?<![.\w])\w+")
"""A word that does not follow a dot, and so is not an attribute."""
_TEST_FILE_TEMPLATE: Final = '''\
"""A session of `lab up {suite}`, saved as a test: `lab test FILE`, or with `--world sim`.

Each request must get the same answer as in the session. The whole history must also be correct.
"""

{imports}

SUITE = "{suite}"


@graded(part="live", points=0, within={within:.0f})
async def test_session(cluster: Cluster) -> None:
    """A session of lab up {suite}."""
{body}
'''


def as_test(session: CommandSession) -> str:
    """Write the session as a file with a graded test."""
    test = _TestBuilder(session)
    for step in session.shape.opening:
        if isinstance(step, Launch) and step.name in session.clerks:
            test.clerk(step.name)
        elif isinstance(step, Launch):
            test.start(step)
        else:
            test.line(ScriptLine(split(step)))
    for line in lines_of(session.entries):
        test.line(line)
    return test.text()


class _CodeFormatter(Formatter):
    """A formatter for lines of code. A field with `!r` is written as a Python literal."""

    def convert_field(self, value: Any, conversion: str | None) -> Any:
        return literal(value) if conversion == "r" else value


def _keywords(arguments: Mapping[str, Any]) -> str:
    """Write keyword arguments for the end of a call, each with a comma before it."""
    return "".join(f", {name}={literal(value)}" for name, value in arguments.items())


# --- the commands ----------------------------------------------------------------------------------------------------


def save(session: CommandSession, file: Path) -> None:
    """Save the session as a test if the file's name ends in `.py`, or else as a script. Raises `OSError`."""
    file.write_text(as_test(session) if file.suffix == ".py" else as_script(session))


@command("save FILE", SESSION_TOPIC, "save old-primary.py", recorded=False)
async def save_(words: TypedCommand) -> str:
    """Save the session as a script, or as a graded test if FILE ends in .py.

    A test runs in both worlds: lab test old-primary.py --world sim --seeds 100
    """
    file = Path(words["FILE"])
    try:
        save(words.session, file)
    except OSError as error:
        raise BadCommand(f"cannot write {file}: {error.strerror}") from None
    return f"saved {len(words.session.entries)} commands in {file}"


@command("run FILE", SESSION_TOPIC, "run old-primary.lab", recorded=False)
async def run_(words: TypedCommand) -> str:
    """Carry out the commands of a script.

    The order and the pauses are the same as when the script was saved. Is the result also the same?
    """
    file = Path(words["FILE"])
    if file.suffix == ".py":
        raise BadCommand(
            f"{file} is a test, not a script. Run it with: {paths.command()} test {shell_words.quote(str(file))}"
        )
    count = await run(words.session, file)
    return f"{count} commands of {file} were run"


async def execute_or_quit(session: CommandSession, line: str) -> str:
    """Like `execute`, but raise `Quit` for `quit` and its synonyms, which are not in the table of commands."""
    if line.strip() in QUIT_COMMANDS:
        raise Quit
    return await execute(session, line)


async def run(session: CommandSession, file: Path) -> int:
    """Carry out a script, and return the number of its commands. Raises `ScriptFailed` or `Quit`."""
    try:
        lines = _read(file)
    except (OSError, UnicodeDecodeError) as error:
        raise BadCommand(f"cannot read {file}: {error}") from None
    if session.scripts >= MAX_SCRIPT_DEPTH:
        raise BadCommand(f"more than {MAX_SCRIPT_DEPTH} scripts run inside each other: does {file} run itself?")
    session.scripts += 1
    count = 0
    try:
        for number, line in enumerate(lines, 1):
            if not line.strip() or line.lstrip().startswith("#"):
                continue
            count += 1
            try:
                answer = await execute_or_quit(session, line)
            except COMMAND_ERRORS as error:
                raise ScriptFailed(f"{file}, line {number}: {line.strip()}: {error}") from None
            echo = f"> {line.strip()}"
            session.say(f"{echo}\n{answer}" if answer else echo)
    finally:
        session.scripts -= 1
    return count


def _read(file: Path) -> list[str]:
    return file.read_text().splitlines()
