"""Play the program of a generated scenario: faults that last while a few ordinary things happen.

The invariant: a correct solution passes every program, and still does if any steps but the first are deleted. So no
step demands an answer, and a step that is impossible does nothing. Only the final check demands progress, after all
faults have ended.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Coroutine, Iterable, Iterator, Mapping, Sequence
from itertools import product
from types import MappingProxyType
from typing import Any, Final, Literal, NamedTuple

from labs.cluster import Clerk, Cluster, NotInTime, programs
from labs.cluster.episode_trap import BLOCKED_AFTER_SECONDS, REACTION_SECONDS
from labs.cluster.grading import fixture
from labs.cluster.lasting_faults import Cuts, Ending, FaultKind, LinkFault, Scope, SlowMessages, describe_fault
from labs.cluster.programs import ProgramStep, Swarm, step
from labs.cluster.sweep import Stage
from labs.cluster.traps import Message
from labs.cluster.verdicts import judge
from labs.support.text import shown
from labs.traces.events import EventData

Verb = Literal["get", "put", "append", "put_empty", "put_large", "put_unchanged", "append_same", "append_many"]

FAULT_SETTLE_SECONDS: Final = 0.11
"""The pause after a fault has begun. It lets the fault catch a periodic message, such as a Ping."""
LAST_ANSWER_SECONDS: Final = 1.0
"""After the faults, a clerk stays with its server for this long. That server is the most likely to answer wrongly."""
LARGE_VALUE_LENGTH: Final = 600_000
MANY_APPENDS: Final = 30


class _ActiveFault(NamedTuple):
    roles: tuple[str, str]
    number: int
    """The number of the step that has begun the fault."""
    fault: LinkFault


class Player(Stage, ABC):
    """The steps of a generated scenario. Subclass it, and add the step `start` and your service's operations.

    Make the player before any server starts. It has the steps that all services share: lasting faults of links, slow
    messages, deaths, restarts and pauses.
    """

    roles: Mapping[str, str] = MappingProxyType({})
    """The words by which steps name servers and clerks, each with its description, as in `{"old": "the old primary"}`.

    The description is empty if the names say enough.
    """
    final_check: str = "check the service"
    """What `check` does, for the last line of a printed program."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        cluster.tap_everything()
        self.servers: list[str] = []
        """The servers among which `free_clerk` can direct a clerk. The step `start` sets this."""
        self.clerks: list[str] = []
        """The clerks among which `free_clerk` chooses. The step `start` sets this."""
        self.killed: dict[str, float] = {}
        """The servers that were killed, each with the time of its latest death."""
        self._paused: list[str] = []
        self._faults: list[_ActiveFault] = []
        self._slow_messages: list[SlowMessages] = []
        self._last_restarted = ""
        self._cuts = Cuts(cluster)

    @abstractmethod
    def draw(self, swarm: Swarm) -> Iterable[ProgramStep]:
        """Return a program that the course's rules allow. Its first step is `start`, and no server runs yet."""

    @abstractmethod
    async def check(self) -> None:
        """Check all that the service promises once the faults have ended. Killed servers are still dead."""

    async def names_of(self, role: str) -> Sequence[str]:
        """Return the servers or clerks that have a role now. By default, a role is a name."""
        return [role]

    def in_words(self, names: Sequence[str]) -> str:
        """List servers in the description of a step. Override this to abbreviate whole groups."""
        return ", ".join(names)

    async def may_kill(self, name: str) -> bool:
        """Whether a step may kill this server now. By default, a majority of its `group` must never have died."""
        group = self.group(name)
        return 2 * len({name, *self.killed}.intersection(group)) < len(group)

    async def play(self, program: str = "") -> None:
        """Play a program, end its faults, and `check` the service.

        By default, this is the program that the user has named with `--episode`, or else the one that the seed draws.
        """
        cluster = self.cluster
        if not (program or cluster.is_generated):
            raise ValueError(f"add player={type(self).__name__} to the test's @graded, or give `play` a program")
        program = program or cluster.episode or programs.name_of(self.draw(Swarm(cluster.seed)))
        (start, arguments), *steps = programs.parse(program, type(self))
        if cluster.is_generated:
            cluster.episode, cluster.episode_triggered = program, True
        await fixture(getattr(type(self), start))(self, *arguments)
        for method, arguments in steps:
            cluster.check()
            await getattr(self, method)(*arguments)
        self._note(f"End all faults, and deliver their messages. Then {self.final_check}.")
        await self._end_all_faults()
        try:
            await self.check()
        except NotInTime:
            judge(cluster)  # an earlier wrong answer is closer to the cause than the hang
            raise

    # --- for writing steps -------------------------------------------------------------------------------------------

    def say(self, sentence: str) -> None:
        """Describe the current step. A step calls this once, before it acts, unless it does nothing."""
        number = len(self.cluster.played)
        if number:
            self._note(f"{number}. {sentence}", number)
        else:
            self.cluster.played.append(sentence)

    def _note(self, text: str, number: int = 0) -> None:
        self.cluster.played.append(text)
        self.cluster.record("note", "", text=text, subkind="program step", data=EventData(count=number))

    @property
    def pending(self) -> list[asyncio.Task[Any]]:
        """The latest operation of each clerk. Some may be answered already."""
        return [operation.task for operation in self._open.values()]

    def is_awake(self, name: str) -> bool:
        """Whether a server has started, and is neither dead nor paused."""
        return name in self.cluster.names and self.cluster.running(name) and name not in self._paused

    async def free_clerk(self, number: int, role: str) -> str:
        """Return clerk `number` (from 1), or the next one if it is busy. Return "" if all are, or the role is vacant.

        Of the `servers`, this clerk reaches only those with the role, until it gets another operation.
        """
        servers = await self.names_of(role)
        if not servers:
            return ""
        for offset in range(len(self.clerks)):
            name = self.clerks[(number - 1 + offset) % len(self.clerks)]
            if self.is_free(name):
                self._direct(name, servers)
                return name
        return ""

    async def ask(self, clerk: str, operation: Coroutine[Any, Any, object], what: str, within: float) -> None:
        """Like `attempt`, but also `say` it."""
        reachable = [name for name in self.servers if name in self.cluster.names and self.cluster.link(clerk, name).up]
        is_limited = any(name in self.cluster.names and name not in reachable for name in self.servers)
        where = f", which reaches only {self.in_words(reachable)}" if reachable else ", which is cut off"
        self.say(f"{what} by {clerk}{where if is_limited else ''}.")
        if not await self.attempt(clerk, operation, what, within):
            self.cluster.played[-1] += " It has no answer yet."

    async def launch(self, start: Coroutine[Any, Any, object]) -> None:
        """Await the start of a server or a clerk. It may call others before it serves, so end faults that block it."""
        starting = self.cluster.spawn(start)
        if not await self.cluster.finishes(starting, BLOCKED_AFTER_SECONDS * self.cluster.patience):
            self.cluster.played[-1] += " It does not serve yet, so end all faults."
            await self._end_all_faults()
        await starting

    def _direct(self, clerk: str, servers: Sequence[str]) -> None:
        self._cuts.set(clerk, [(clerk, name) for name in self.servers if name not in servers])

    def _describe(self, role: str, names: Sequence[str]) -> str:
        listed = self.in_words(names)
        return f"{self.roles[role]} ({listed})" if self.roles[role] else listed

    async def _end_all_faults(self) -> None:
        while self._paused:
            self.cluster.resume(self._paused.pop())
        longest_delay = sum(each.limit for each in self._slow_messages)
        while self._slow_messages:
            self._slow_messages.pop().end()
        while self._faults:
            await self._faults.pop(0).fault.end("in_order")
        if longest_delay:
            await self.cluster.sleep(longest_delay)
        await self.cluster.gather(*(self.is_answered(name, LAST_ANSWER_SECONDS) for name in self.clerks))
        for name in self.clerks:
            self._direct(name, self.servers)

    # --- steps -------------------------------------------------------------------------------------------------------

    @step
    async def fault(self, kind: FaultKind, caller_role: str, callee_role: str, scope: Scope) -> None:
        """Begin a fault of the calls from one role to another. It stays with these servers if their roles change."""
        pairs = product(await self.names_of(caller_role), await self.names_of(callee_role))
        links = [(caller, callee) for caller, callee in pairs if caller != callee]
        if kind in ("cut", "partition"):
            links = [link for link in links if set(link).issubset(self.cluster.names)]
        if not links:
            return
        callers = self._describe(caller_role, sorted({caller for caller, _ in links}))
        callees = self._describe(callee_role, sorted({callee for _, callee in links}))
        number = len(self.cluster.played)
        self.say(describe_fault(kind, callers, callees, scope))
        fault = LinkFault(self.cluster, self._cuts, kind, links, scope)
        self._faults.append(_ActiveFault((caller_role, callee_role), number, fault))
        await self.cluster.sleep(FAULT_SETTLE_SECONDS)

    @step
    async def end(self, caller_role: str, callee_role: str, ending: Ending) -> None:
        """End the oldest fault that was begun with these roles."""
        active = next((each for each in self._faults if each.roles == (caller_role, callee_role)), None)
        if active:
            self.say(active.fault.describe_end(active.number, ending))
            self._faults.remove(active)
            await active.fault.end(ending)

    @step
    async def deliver(
        self, caller_role: str, callee_role: str, rounds: Literal[1, 2, 3], which: Literal["all", "newest"]
    ) -> None:
        """Let the held messages of the calls between two roles arrive, once in each round. Their faults go on.

        So a protocol with several phases can stop after any of them. With `newest`, a server misses earlier phases.
        """
        callers, callees = await self.names_of(caller_role), await self.names_of(callee_role)

        def held() -> list[Message]:
            messages = [each for each in self.cluster.all_held() if each.src in callers and each.dst in callees]
            return messages if which == "all" else messages[-1:]

        if not held():
            return
        link = f"from {self._describe(caller_role, callers)} to {self._describe(callee_role, callees)}"
        calls = "the held calls" if which == "all" else "the newest held call"
        self.say(f"Let {calls} {link} through" + (f", {rounds} times in a row." if rounds > 1 else "."))
        for _ in range(rounds):
            for message in held():
                message.release()
            await self.cluster.sleep(2 * REACTION_SECONDS)

    @step
    async def slow(self, seconds: float, selection: int) -> None:
        """Delay some kinds of message by up to `seconds` each, until the end. Each `selection` has other kinds."""
        kinds = "some more kinds" if self._slow_messages else "some kinds"
        self.say(f"From now on, delay {kinds} of message by up to {seconds:g} s.")
        self._slow_messages.append(SlowMessages(self.cluster, seconds, selection))

    @step
    async def kill(self, role: str) -> None:
        """Kill a server, if `may_kill` allows it."""
        if name := await self._victim(await self.names_of(role)):
            self.say(f"Kill {self._describe(role, [name])}.")
            await self._kill(name)

    @step
    async def restart(self, role: str) -> None:
        """Like `kill`, and start the server again at once."""
        if name := await self._victim(await self.names_of(role)):
            self.say(f"Kill and restart {self._describe(role, [name])}.")
            await self._kill_and_restart(name)

    @step
    async def restart_again(self) -> None:
        """Like `restart`, for the server that such a step has restarted last, whatever role it has now."""
        if name := await self._victim([self._last_restarted]):
            self.say(f"Kill and restart {name} again.")
            await self._kill_and_restart(name)

    async def _victim(self, names: Sequence[str]) -> str:
        """Return the first of these servers that a step may kill, or ""."""
        for name in filter(self.is_awake, names):
            if await self.may_kill(name):
                return name
        return ""

    async def _kill(self, name: str) -> None:
        self.killed[name] = self.cluster.now()
        await self.cluster.kill(name)

    async def _kill_and_restart(self, name: str) -> None:
        self._last_restarted = name
        await self._kill(name)
        await self.launch(self.cluster.restart(name))

    @step
    async def pause(self, role: str) -> None:
        """Pause a server."""
        if name := next(filter(self.is_awake, await self.names_of(role)), ""):
            self.say(f"Pause {self._describe(role, [name])}.")
            self._paused.append(name)
            self.cluster.pause(name)

    @step
    async def resume(self) -> None:
        """Resume the server that has been paused for the longest time."""
        if self._paused:
            self.say(f"Resume {self._paused[0]}.")
            self.cluster.resume(self._paused.pop(0))

    @step
    async def wait(self, seconds: float) -> None:
        """Let some time pass."""
        self.say(f"Wait for {seconds:g} s.")
        await self.cluster.sleep(seconds)

    @step
    async def retry(self, role: str, within: float) -> None:
        """Let the first clerk that waits for an answer give up its call, and reach only the servers with this role."""
        clerk = next((name for name in self.clerks if not self.is_free(name)), "")
        servers = await self.names_of(role)
        if clerk and servers:
            self.say(f"Let {clerk} retry at {self._describe(role, servers)}.")
            self._direct(clerk, servers)
            self.hang_up(clerk)
            await self.is_answered(clerk, within)

    @step
    async def restart_clerk(self) -> None:
        """Kill and restart the first clerk. If it has an open operation, that may or may not take effect."""
        for name in self.clerks[:1]:
            self.say(f"Kill and restart {name}.")
            self.abandon(name)
            await self.cluster.kill(name)
            self._direct(name, self.servers)
            await self.launch(self.cluster.restart(name))


class StorePlayer(Player):
    """The player of a key/value service. The harness checks afterwards that all answers are linearizable."""

    keys: Sequence[str] = ("a", "b", "c")
    """The keys that programs use. Most operations take the first one."""

    def draw_large_values(self, swarm: Swarm, role: str) -> Iterator[ProgramStep]:
        """In some programs, draw a Put of a large value for each key. A solution may then send its state in parts."""
        if swarm.chance(0.15):
            for index in range(len(self.keys)):
                yield "do", "put_large", index, 2, role, 0.3

    def draw_operation(self, swarm: Swarm, role: str, verb: str = "", clerk: int = 0) -> ProgramStep:
        """Return a step `do` at the servers with this role. Draw the verb and the clerk unless they are given."""
        if not verb and swarm.chance(swarm.pick(0.0, 0.05, 0.3)):
            verb = swarm.pick("put_empty", "put_large", "put_unchanged", "append_same", "append_many")
        verb = verb or swarm.pick("append", "append", "append", "append", "put", "get", "get")
        key = 0 if swarm.chance(0.5) else swarm.pick(0, 0, 1, 2)
        return "do", verb, key, clerk or swarm.pick(1, 1, 1, 2), role, swarm.pick(0.3, 0.3, 0.3, 0.02, 0)

    def draw_copied_requests(self, swarm: Swarm, clerk_role: str, role: str) -> Iterator[ProgramStep]:
        """Draw a fault that copies a few requests of the first clerk, and then a write that the copies must not undo.

        The operations go to the servers with `role`. Independent steps would rarely give one clerk such a sequence.
        """
        yield "fault", "copy", clerk_role, role, "all"
        for _ in range(swarm.pick(1, 2, 3)):
            verb = swarm.random.choice(["get", "get", "append", "append", "put", "put_empty", "put_unchanged"])
            yield "do", verb, 0, 1, role, 0.3
        yield "do", "append", 0, 2, role, 0.3

    @step
    async def do(self, verb: Verb, key_index: int, clerk: int, role: str, within: float) -> None:
        """Begin an operation with a `free_clerk`, and wait up to `within` seconds for its answer."""
        name = await self.free_clerk(clerk, role)
        if not name:
            return
        ck, key = Clerk(self.cluster, name), self.keys[key_index % len(self.keys)]
        unique = f"({len(self.cluster.played)})"  # the number of this step
        unusual = {"put_empty": "", "put_large": unique.ljust(LARGE_VALUE_LENGTH, "."), "append_same": "x"}
        value = unusual.get(verb, unique)
        text = f"{len(value):,} characters" if verb == "put_large" else shown(value)
        if verb == "get":
            await self.ask(name, ck.get(key), f"Get({shown(key)})", within)
        elif verb == "append_many":
            await self.ask(name, _append_many(ck, key, unique), f"{MANY_APPENDS} Appends to {shown(key)}", within)
        elif verb == "put_unchanged":
            await self.ask(name, _put_unchanged(ck, key), f"Get({shown(key)}) and a Put of that value", within)
        elif verb.startswith("put"):
            await self.ask(name, ck.put(key, value), f"Put({shown(key)}, {text})", within)
        else:
            await self.ask(name, ck.append(key, value), f"Append({shown(key)}, {text})", within)


async def _put_unchanged(ck: Clerk, key: str) -> None:
    await ck.put(key, await ck.get(key))


async def _append_many(ck: Clerk, key: str, prefix: str) -> None:
    for number in range(MANY_APPENDS):
        await ck.append(key, f"{prefix}{number};")
