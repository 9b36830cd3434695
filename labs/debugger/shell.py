"""The commands of `lab debug`. They go to another moment of the run, show a part of it, or change what happens next."""

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.table import Table
from rich.text import Text

from labs.debugger.divergence import TIMING_INDEPENDENT_KINDS, Divergence, first_divergences, with_simplest_outcome
from labs.debugger.event_lines import describe_message
from labs.debugger.schedule_files import describe
from labs.debugger.session import CommandRefused, DebugSession, VariableNotFound, label_messages, server_in
from labs.debugger.state_lines import change_line, change_text, state_lines
from labs.debugger.timeline import Instant, Timeline, is_fault, is_operation, message_to
from labs.debugger.variable_search import parse_name
from labs.debugger.worker_protocol import (
    ChangeText,
    MessageInFlight,
    RunSnapshot,
    ServerSnapshot,
    TaskSnapshot,
    VariableName,
)
from labs.repl.grammar import Arguments, BadCommand, Command, complete, find, format_help
from labs.screen.animation import animated
from labs.support.text import printable_line, shown
from labs.traces.events import Event
from labs.traces.variables import Value, changes

CONTEXT_MOMENTS: Final = 5
"""`events` shows this many moments before and after the current one."""
MOMENTS_BEFORE_DIVERGENCE: Final = 3
"""`diverge` shows this many moments before the first difference between the two runs."""
MOMENTS_AFTER_DIVERGENCE: Final = 4
"""From the first difference on, `diverge` shows this many moments of each run."""
MAX_DIVERGENCES_SHOWN: Final = 6
"""`diverge` lists the first difference of at most this many servers and clerks."""
MAX_DIFFERENCES_SHOWN: Final = 8
"""The maximum number of changes of state that are shown after a step."""
INDENT: Final = " " * 23
"""Stands before each change of state, so that it is indented below the events of its moment."""


class Shell:
    """Carries out the commands of a user."""

    def __init__(self, session: DebugSession, console: Console, save: Callable[[Path], str]) -> None:
        self.session = session
        self.console = console
        self._save = save
        """Saves the run as a schedule, and returns the command that replays it."""
        self._seen: dict[str, tuple[int, Value]] = {}
        """For each server, the state that was last shown to the user, and the moment to which it belongs."""
        self._line = ""
        """The last line that was run."""

    async def do(self, line: str) -> bool:
        """Carry out a line, or repeat the last one if it is empty. Return whether it succeeded."""
        self._line = line.strip() or self._line
        try:
            found = find(COMMANDS, self._line)
            if found is not None:
                command, given = found
                command.action(self, given)
        except (BadCommand, KeyboardInterrupt) as error:
            reason = str(error) or "interrupted"
            self.console.print(Text(f"! {reason}", "red"))
            return False
        return True

    def prompt(self) -> str:
        """Return the text of the prompt: the current moment and its time."""
        session = self.session
        time = max(0.0, session.timeline.time(session.place))
        return f"{session.place}/{len(session.timeline)} {time:.4f} s> "

    def complete(self, words: list[str]) -> list[str]:
        """Return the words that the user can type next."""
        names = self.names()
        messages = [label for label, flight in label_messages(self.session.snapshot.flights).items() if flight.choice]
        choices = {
            "WHAT": ["op", "fault", *names],
            "WHERE": ["start", "end"],
            "NUMBER": messages,
            "SERVERS": names,
            "PARTS": names,
        }
        return complete(COMMANDS, words, choices)

    def names(self) -> list[str]:
        """Return the names of all servers and clerks in the run."""
        events = (event for moment in self.session.timeline.moments for event in moment.events)
        return list(dict.fromkeys(event.src for event in events if event.kind == "start"))

    # --- moving ------------------------------------------------------------------------------------------------------

    def step(self, given: Arguments) -> None:
        """Go forward one moment, or N moments."""
        self.session.step(given.number("N", otherwise=1))
        self.show()

    def back(self, given: Arguments) -> None:
        """Go back one moment, or N moments."""
        self.session.step(-given.number("N", otherwise=1))
        self.show()

    def next(self, given: Arguments) -> None:
        """Go to the next WHAT: an event of a server, `op`, `fault`, a change of a variable, or any text.

        next pb-1      a request or a reply reaches pb-1, or it learns that no reply will come
        next op        a client starts an operation, or gets its answer
        next fault     a server is killed or paused, a link is cut, a message is lost, …
        next ballot    a variable or field with this name changes; also log[0].ballot, or px-1.ballot for one server
        next Forward   an event that contains this text: a method, a value, a number such as #57, a word in a log

        A word that is in events too means the variable, if a server has one with that name now or at the end of the
        run. For the events, add what stands next to the word, as in `next ballot=`.
        """
        self._find(" ".join(given["WHAT"]), back=False)

    def last(self, given: Arguments) -> None:
        """Go back to the last WHAT, such as an event or a change of a variable. See `help next`."""
        self._find(" ".join(given["WHAT"]), back=True)

    def _find(self, query: str, back: bool) -> None:
        found: list[ChangeText] = []
        if query == "fault":
            self.session.find(is_fault, "fault", back)
        elif query == "op":
            self.session.find(is_operation, "operation of a client", back)
        elif query in self.names():
            self.session.find(message_to(query), f"message that reaches {query}", back)
        else:
            found = self._find_variable_or_text(query, back)
        self.show(found)

    def _find_variable_or_text(self, query: str, back: bool) -> list[ChangeText]:
        """Go to a change of a variable, and return it. Or go to an event with this text."""
        timeline = self.session.timeline
        name = parse_name(query, self.names())

        def has_text(event: Event) -> bool:
            return timeline.mentions(event, query)

        if name is not None and (name.server or self.session.has_variable(name)):
            return self._find_change(name, back)
        try:
            self.session.find(has_text, f"event with {query!r} in it", back)
        except CommandRefused as no_event:
            if name is None or timeline.forward(0, has_text) is not None:
                raise
            try:
                return self._find_change(name, back)
            except VariableNotFound as no_variable:
                raise CommandRefused(f"{no_event}, and {no_variable}") from None
        return []

    def _find_change(self, name: VariableName, back: bool) -> list[ChangeText]:
        words = f"looking for changes of {printable_line(name.path)}"
        with animated(self.console.status(Text(words))) as status:
            return self.session.find_change(
                name, back, lambda seen, total: status.update(Text(f"{words}: {seen} of {total} moments"))
            )

    def goto(self, given: Arguments) -> None:
        """Go to the moment with this number, to a time such as 1.5s, or to `start` or `end`."""
        where = given.word("WHERE")
        if where in ("start", "end"):
            place = 0 if where == "start" else len(self.session.timeline)
        elif where.endswith("s"):
            place = self.session.timeline.at_time(_decimal(where[:-1]))
        else:
            place = given.number("WHERE")
        self.session.go(place)
        self.show()

    def failure(self, _: Arguments) -> None:
        """Go to the moment that shows why the run fails.

        If a client got a wrong answer, go to that answer. Otherwise, go to the end of the run.
        """
        if self.session.timeline.outcome.status == "passed":
            raise CommandRefused("this run passes. Try another seed, or change the run")
        self.session.go(self.session.failure)
        self.show()

    # --- showing -----------------------------------------------------------------------------------------------------

    def show(self, found: Sequence[ChangeText] = ()) -> None:
        """Show the moment that has just happened, and what it changed. What a search has `found` comes first."""
        session = self.session
        moment = session.timeline.at(session.place)
        if moment is None:
            self.console.print("the beginning: nothing has happened yet")
            return
        self._moment(session.place, moment)
        stepped = _changes_between(session.snapshot_at(session.place - 1), session.snapshot)
        changed = list(dict.fromkeys([*found, *stepped]))
        for change in changed[:MAX_DIFFERENCES_SHOWN]:
            self.console.print(Text(INDENT) + change_line(change))
        if len(changed) > MAX_DIFFERENCES_SHOWN:
            self.console.print(Text(f"{INDENT}… and {len(changed) - MAX_DIFFERENCES_SHOWN} more changes", "dim"))
        if session.place == len(session.timeline):
            self.verdict()

    def verdict(self) -> None:
        """Show how the run ends."""
        outcome = self.session.timeline.outcome
        if outcome.status == "passed":
            self.console.print(Text("the end: the test passes", "bold green"))
        else:
            self.console.print(Text(f"the end: {outcome.status}", "bold red"))
            for line in outcome.message.splitlines():
                self.console.print(Text(printable_line(line), "red"))

    def _moment(self, at: int, moment: Instant, is_current: bool = False, timeline: Timeline | None = None) -> None:
        """Print the events of the moment with the number `at`. Give a `timeline` if the moment is of another run."""
        for number, event in enumerate(_without_tracebacks(moment.events)):
            head = f"{at:>6} {moment.time:10.4f} s  " if number == 0 else f"{'':>6} {'':>10}    "
            words = (timeline or self.session.timeline).words(event)
            self.console.print(Text.assemble((head, "bold" if is_current else "dim"), (words, event.info.colour)))

    def events(self, given: Arguments) -> None:
        """Show the N moments before and after this one."""
        session = self.session
        around = given.number("N", otherwise=CONTEXT_MOMENTS)
        first = max(1, session.place - around)
        last = min(len(session.timeline), session.place + around)
        for at in range(first, last + 1):
            moment = session.timeline.at(at)
            assert moment is not None
            self._moment(at, moment, is_current=at == session.place)
            if at == session.place:
                self.console.print(Text(f"{'':>6} {'you are here':-^60}", "bold"))

    def state(self, given: Arguments) -> None:
        """Show the state of servers, and what they are waiting for.

        Name servers, parts of their state, or both. Values that have changed since you last looked are marked.
        A part can be an entry that is not shown otherwise, such as log[3].
        """
        words = given.get("PARTS", [])
        snapshot = self.session.snapshot
        known = {server.name for server in snapshot.servers}
        named = [word for word in words if word in known or word in self.names()]
        parts = [word for word in words if word not in named]
        if named:
            servers = [server_in(snapshot, name) for name in named]
        else:
            servers = [server for server in snapshot.servers if server.state != "killed"]
        if not servers:
            raise CommandRefused("no server is running yet. Use `step` to continue")
        if parts and not any(state_lines(server.variables, names=parts) for server in servers if server.variables):
            if all(server.variables is None for server in servers):
                raise CommandRefused(f"the variables of {servers[0].name} cannot be read: {servers[0].unreadable}")
            raise CommandRefused(f"no server ({', '.join(sorted(known))}) and no part of their state has this name")
        for server in servers:
            self._server(server, parts)

    def _server(self, server: ServerSnapshot, parts: list[str]) -> None:
        """Show the state of a server. If `parts` is not empty, show only fields whose names contain one of them."""
        seen_at, before = self._seen.get(server.name, (None, None))
        since = "" if seen_at is None or seen_at == self.session.place else f", changes since moment {seen_at}"
        self.console.print(Text.assemble((server.name, "bold"), f" ({server.role}, {server.state}{since})"))
        if server.variables is None:
            self.console.print(Text(f"  its variables cannot be read: {server.unreadable}", "dim"))
        else:
            self._seen[server.name] = self.session.place, server.variables
            for line in state_lines(server.variables, before, parts):
                self.console.print(line)
        if parts:
            return
        for call in server.calls:
            self.console.print(Text(f"  waits for {call}", "cyan"))
        for task in server.tasks:
            self._task(task, only_last_line=True)

    def where(self, given: Arguments) -> None:
        """Show where the test is waiting, or where the tasks or goroutines of the given servers are waiting.

        Each is shown with its call stack. The last line is the one that waits.
        """
        snapshot = self.session.snapshot
        if given:
            for name in given["SERVERS"]:
                for task in server_in(snapshot, name).tasks:
                    self._task(task, only_last_line=False)
            return
        if not snapshot.test:
            self.console.print("the test is over")
        for task in snapshot.test:
            self._task(task, only_last_line=False)
        for operation in snapshot.operations:
            self.console.print(Text(f"  not answered yet: {operation}", "cyan"))

    def _task(self, task: TaskSnapshot, only_last_line: bool) -> None:
        self.console.print(Text(f"  {task.kind} {task.name}", "dim"))
        stack = task.places[-1:] if only_last_line else task.places
        style = "dim" if only_last_line else ""
        for file, line, function, text in stack:
            self.console.print(Text(f"    {_short(file)}:{line} in {function}: {text}", style))

    def flight(self, _: Arguments) -> None:
        """List the messages in flight.

        Each message has the number of its call. Use it with `deliver`, `drop` and `delay`.
        """
        flights = label_messages(self.session.snapshot.flights)
        if not flights:
            self.console.print("no message is in flight")
            return
        table = Table("", "From", "To", "What", "Arrives", "", box=None, pad_edge=False)
        now = self.session.timeline.time(self.session.place)
        for label, flight in flights.items():
            table.add_row(f"#{label}", flight.src, flight.dst, self._message(flight), *_arrival(flight, now))
        self.console.print(table)

    def _message(self, flight: MessageInFlight) -> str:
        """Describe the content of a message in flight."""
        if flight.what == "notice":
            return f"no reply to {flight.method} will come"
        kind = "request" if flight.what == "request" else "reply"
        event = self._past_event(kind, flight.id)
        message = flight.method if event is None else describe_message(event)
        return f"{message} (reply to {flight.method})" if kind == "reply" else message

    def _past_event(self, kind: str, call_id: int) -> Event | None:
        """Return the first event of this kind in a call, if it is before the current position."""
        for moment in self.session.timeline.moments[: self.session.place]:
            for event in moment.events:
                if event.kind == kind and event.id == call_id:
                    return event
        return None

    def timers(self, _: Arguments) -> None:
        """List the timers that are running."""
        table = Table("At", "Who", "What", box=None, pad_edge=False)
        for timer in self.session.snapshot.timers:
            table.add_row(f"{timer.when:.4f} s", timer.who, Text(timer.what))
        self.console.print(table)

    def links(self, _: Arguments) -> None:
        """List the links that are cut or held."""
        for line in self.session.snapshot.cuts or ["no link is cut or held"]:
            self.console.print(Text(line))

    def log(self, given: Arguments) -> None:
        """Show the logs of servers up to this moment."""
        for name in given["SERVERS"]:
            for line in server_in(self.session.snapshot, name).log:
                self.console.print(Text(line))

    # --- choosing ----------------------------------------------------------------------------------------------------

    def deliver(self, given: Arguments) -> None:
        """Let a message arrive next.

        The run continues from there, and everything else still comes from the seed. The change stays when you go back
        to an earlier moment. `undo` removes it.
        """
        self._show_change(self.session.deliver(given.word("NUMBER")).words)

    def drop(self, given: Arguments) -> None:
        """Lose a message.

        The caller is not told, and waits until its timeout.
        """
        self._show_change(self.session.drop(given.word("NUMBER")).words)

    def delay(self, given: Arguments) -> None:
        """Let a message arrive MS milliseconds later."""
        seconds = _decimal(given.word("MS").removesuffix("ms")) / 1000
        self._show_change(self.session.delay(given.word("NUMBER"), seconds).words)

    def undo(self, _: Arguments) -> None:
        """Undo your last change."""
        self._show_change(f"undone: {self.session.undo().words}")

    def _show_change(self, words: str) -> None:
        status = self.session.timeline.outcome.status
        self._seen = {}
        self.console.print(
            Text.assemble(
                (words, "bold"),
                ". Now the test ",
                ("passes", "bold green") if status == "passed" else (f"has {status}", "bold red"),
                f" after {self.session.timeline.outcome.sim.virtual_seconds:.3f} s",
            )
        )

    def choices(self, _: Arguments) -> None:
        """List your changes to the run."""
        if not self.session.changes:
            self.console.print("you have not changed this run")
        for number, change in enumerate(self.session.changes, 1):
            self.console.print(Text(f"{number}. at moment {change.place}: {change.words}"))

    def save(self, given: Arguments) -> None:
        """Save this run with your changes.

        `lab replay FILE` repeats exactly this run, and `lab debug --schedule FILE` steps through it.
        """
        replay_command = self._save(Path(given.word("FILE")))
        self.console.print(f"replay  {replay_command}", soft_wrap=True)

    # --- comparing runs ----------------------------------------------------------------------------------------------

    def diverge(self, given: Arguments) -> None:
        """Show where this failing run first differs from one that passes.

        Without a seed, it looks for a run that passes and differs as little as possible. That takes some seconds. With
        a seed, it compares this run with the run of that seed.
        """
        if given:
            self._compare_with_seed(given.number("SEED"))
            return
        with animated(self.console.status("looking for the nearest run that passes")) as status:
            nearest = self.session.nearest(status.update)
        if nearest is None:
            raise CommandRefused(
                "this run fails even without any delays and faults, so there is no similar run that passes. Use"
                " `diverge SEED` to compare it with the run of another seed"
            )
        self.console.print(f"The nearest run that passes ({nearest.runs} runs tried) differs in this:")
        self.console.print(Text(f"  here   {describe(nearest.choice).strip()}", "red"))
        self.console.print(Text(f"  there  {describe(with_simplest_outcome(nearest.choice)).strip()}", "green"))
        if not nearest.alone:
            self.console.print("  and without all later delays and faults")
        failing, passing = self.session.timeline, nearest.timeline
        last_common = failing.same_until(passing)
        self.console.print(
            Text(f"\nBoth are the same up to moment {last_common}, {failing.time(last_common):.4f} s:", "bold")
        )
        for at in range(max(1, last_common - MOMENTS_BEFORE_DIVERGENCE + 1), last_common + 1):
            self._moment(at, failing.moments[at - 1])
        for name, timeline, style in (("here", failing, "bold red"), ("there", passing, "bold green")):
            self.console.print(Text(f"then {name}", style))
            for at in range(last_common + 1, min(last_common + MOMENTS_AFTER_DIVERGENCE, len(timeline)) + 1):
                self._moment(at, timeline.moments[at - 1], timeline=timeline)
        self._partings(first_divergences(failing, passing), passing)

    def _compare_with_seed(self, seed: int) -> None:
        other_run = self.session.other_seed(seed)
        self.console.print(
            f"seed {seed} has {other_run.outcome.status} after {other_run.outcome.sim.virtual_seconds:.3f} s"
        )
        self.console.print(
            "Messages take other times with that seed, so only operations, faults and logs are compared."
        )
        self._partings(
            first_divergences(self.session.timeline, other_run, lambda event: event.kind in TIMING_INDEPENDENT_KINDS),
            other_run,
        )

    def _partings(self, divergences: list[Divergence], other_run: Timeline) -> None:
        """Print the first difference of each server between the current run and `other_run`."""
        if not divergences:
            self.console.print("\nThe runs differ only in the times of their events.")
            return
        this_run = self.session.timeline
        self.console.print(Text("\nThe first difference of each server:", "bold"))
        for divergence in divergences[:MAX_DIVERGENCES_SHOWN]:
            time = this_run.time(divergence.place)
            self.console.print(Text(f"{divergence.owner}, at moment {divergence.place}, {time:.4f} s", "bold"))
            self.console.print(Text(f"  here   {_event_or_end(this_run, divergence.event)}", "red"))
            self.console.print(Text(f"  there  {_event_or_end(other_run, divergence.other_event)}", "green"))
        if len(divergences) > MAX_DIVERGENCES_SHOWN:
            self.console.print(Text(f"… and {len(divergences) - MAX_DIVERGENCES_SHOWN} more", "dim"))

    # --- help --------------------------------------------------------------------------------------------------------

    def help(self, given: Arguments) -> None:
        """Explain a command, or list all commands."""
        self.console.print(format_help(COMMANDS, given.word("COMMAND")))
        if not given:
            self.console.print(HELP_INTRO)


HELP_INTRO: Final = """
A run is a sequence of moments. `step` goes to the next one, and shows what it changed in the servers.
Begin at the end: `failure` goes to the moment that shows why the run fails. From there `last pb-1` goes back to the
last message that reached pb-1, and `state pb-1` shows what pb-1 knew at that moment. If a variable such as `view` has a
wrong value, `last pb-1.view` goes back to the moment at which it got that value.
You can also change what happens: `flight` lists the messages in flight. `deliver` one of them next, or `drop` it, and
see whether the test still fails. An empty line repeats the last command."""

MOVE_TOPIC: Final = "Move"
INSPECT_TOPIC: Final = "Inspect"
CHANGE_TOPIC: Final = "Change what happens"
MORE_TOPIC: Final = "More"

COMMANDS: Final = (
    Command("step [N]", MOVE_TOPIC, "step 10", Shell.step),
    Command("back [N]", MOVE_TOPIC, "back 10", Shell.back),
    Command("next WHAT...", MOVE_TOPIC, "next pb-1", Shell.next),
    Command("last WHAT...", MOVE_TOPIC, "last pb-1", Shell.last),
    Command("failure", MOVE_TOPIC, "failure", Shell.failure),
    Command("goto WHERE", MOVE_TOPIC, "goto 1.5s", Shell.goto),
    Command("events [N]", INSPECT_TOPIC, "events 10", Shell.events),
    Command("state [PARTS...]", INSPECT_TOPIC, "state pb-1 view", Shell.state),
    Command("where [SERVERS...]", INSPECT_TOPIC, "where pb-1", Shell.where),
    Command("flight", INSPECT_TOPIC, "flight", Shell.flight),
    Command("timers", INSPECT_TOPIC, "timers", Shell.timers),
    Command("links", INSPECT_TOPIC, "links", Shell.links),
    Command("log SERVERS...", INSPECT_TOPIC, "log pb-1", Shell.log),
    Command("deliver NUMBER", CHANGE_TOPIC, "deliver 43", Shell.deliver),
    Command("drop NUMBER", CHANGE_TOPIC, "drop 43", Shell.drop),
    Command("delay NUMBER MS", CHANGE_TOPIC, "delay 43 400", Shell.delay),
    Command("choices", CHANGE_TOPIC, "choices", Shell.choices),
    Command("undo", CHANGE_TOPIC, "undo", Shell.undo),
    Command("diverge [SEED]", MORE_TOPIC, "diverge", Shell.diverge),
    Command("save FILE", MORE_TOPIC, "save mine.json", Shell.save),
    Command("help [COMMAND]", MORE_TOPIC, "help next", Shell.help),
)


# --- words -----------------------------------------------------------------------------------------------------------


def _decimal(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        raise CommandRefused(f"{shown(text)} is not a number.") from None


def _without_tracebacks(events: Sequence[Event]) -> Iterator[Event]:
    """Leave out the traceback of a server that crashed. Its log and the verdict still contain the traceback."""
    crashed = {event.src for event in events if event.kind == "crash"}
    dying: set[str] = set()
    for event in events:
        if event.kind == "log" and event.src in crashed and event.text.startswith("Traceback"):
            dying.add(event.src)
        if event.kind != "log" or event.src not in dying:
            yield event


def _changes_between(before: RunSnapshot, after: RunSnapshot) -> Iterator[ChangeText]:
    """Yield the changes of all servers whose variables can be read at both moments."""
    old = {server.name: server.variables for server in before.servers if server.variables is not None}
    for server in after.servers:
        if server.name in old and server.variables is not None:
            for change in changes(old[server.name], server.variables):
                yield change_text(server.name, change)


def _short(file: str) -> str:
    return "/".join(Path(file).parts[-3:])


def _event_or_end(timeline: Timeline, event: Event | None) -> str:
    return "no more events" if event is None else timeline.words(event)


def _arrival(flight: MessageInFlight, now: float) -> tuple[str, str]:
    """Return two cells for the table of `flight`: when the message arrives, and a remark about that time."""
    if flight.arrives is None:
        return "", flight.why
    return f"{flight.arrives:.4f} s, in {1000 * (flight.arrives - now):.1f} ms", flight.why
