"""The situations of lab 1."""

from labs.course.mistakes import Edit
from tests.solutions.removals.situation import Removal, Situation

ONE_AT_A_TIME = "lab1_one_at_a_time"
PULLING = "lab1_pulling_backup"
STATES = "lab1_states"
UNSEEN = "lab1_unseen"

VIEWS = "viewservice/views.py"
VIEW_SERVER = "viewservice/server.py"
CLERK = "pbservice/clerk.py"
MESSAGES = "pbservice/messages.py"
SERVER = "pbservice/server.py"
STORE = "pbservice/store.py"


def fails(design, test, *edits):
    """Return a removal that this test notices. Each edit is a file, its old lines, and their replacement."""
    return Removal(design, tuple(Edit(*edit) for edit in edits), test)


def is_correct(design, reason, *edits):
    """Like `fails`, for a design that keeps all rules without the code."""
    return Removal(design, tuple(Edit(*edit) for edit in edits), still_correct=reason)


# --- lines that several removals change ------------------------------------------------------------------------------

FAILED_CALL = "pass  # The request may have been executed. The retry is harmless, because it has the same number."
GET_PART = "reply = await self.host.call(view.primary, GetPart(view.viewnum, len(values)), PATIENCE)"
IS_NEW = "if operation.number > self.executed.get(operation.client, 0):"
MAY_CONFIRM = "if view.backup != self.host.name or view.viewnum != request.viewnum or not self._is_working():"
MAY_SEND_PART = "if view.primary != self.host.name or view.viewnum != request.viewnum or self.ready != view.viewnum:"
ANSWERS = (
    "if not view.backup or await self._is_confirmed(view, request.operation):\n"
    "    return Value(self._apply(request.operation))"
)
FORWARD_FAILS = "except CallFailed:\n    return False"

IS_NEW_WRITE = "return write.number > self.executed.get(write.clerk, 0)"
IS_WRONG_STEP = "if step.viewnum != self.view.viewnum or step.number > self.confirmed + 1:"
IS_OLD_STEP = "if step.number <= self.confirmed:  # The primary sent it again, or the network did."
STEP_FAILS = "except CallFailed:\n    pass\nawait self.host.sleep(PAUSE)"

FORWARD = "reply = await self.host.call(view.backup, Forward(view.viewnum, operations), TIMEOUT)"
TRANSFER = "await self.host.call(view.backup, Transfer(view.viewnum, reply.ticket, store), 2 * TIMEOUT)"
MAY_STORE = "if self._is_backup(request.viewnum) and request.ticket == self.ticket and self.store is None:"
NEW_FUTURE = "result: asyncio.Future[Value | Refused] = asyncio.Future()"

# --- the view service ------------------------------------------------------------------------------------------------

STAGE_2 = [
    Situation(
        2,
        "C stops pinging, and a little later B does",
        "misses the death of an idle server",
        fails(
            ONE_AT_A_TIME,
            "viewservice::test_died_together",
            (
                VIEWS,
                "alive = [name for name, server in self._servers.items() if _is_alive(server, now)]",
                """
                watched = self.view.primary, self.view.backup
                alive = [name for name, each in self._servers.items() if name not in watched or _is_alive(each, now)]
                """,
            ),
        ),
        fails(
            STATES,
            "viewservice::test_died_together",
            (
                VIEWS,
                "return name in self.servers and now - self.servers[name].last_ping < DEAD_AFTER",
                """
                is_idle = name not in (self.view.primary, self.view.backup)
                return name in self.servers and (is_idle or now - self.servers[name].last_ping < DEAD_AFTER)
                """,
            ),
        ),
    ),
    Situation(
        2,
        "No message reports either death",
        "acts only when a Ping arrives",
        fails(
            PULLING,
            "viewservice::test_one_tick_is_enough",
            (
                VIEW_SERVER,
                "await every(self.host, PING_INTERVAL, self.views.tick)",
                "await every(self.host, PING_INTERVAL, lambda: None)",
            ),
        ),
        fails(
            UNSEEN,
            "viewservice::test_one_tick_is_enough",
            (
                VIEW_SERVER,
                "self._advance()\nmembers = (self.view.primary, self.view.backup)",
                "members = (self.view.primary, self.view.backup)",
            ),
        ),
    ),
    Situation(
        2,
        "let A die just after that view has begun",
        "replaces a primary that has not acknowledged its view",
        fails(
            UNSEEN,
            "viewservice::test_waits_for_acknowledgement",
            (VIEW_SERVER, "if not self.acknowledged:", "if not self.acknowledged and self.view.viewnum < 2:"),
        ),
        fails(
            STATES,
            "viewservice::test_waits_for_acknowledgement",
            (
                VIEWS,
                "State.PROPOSED: {Ping: Views.await_acknowledgement, Tick: Views.forget_the_dead},",
                "State.PROPOSED: {Ping: Views.await_acknowledgement, Tick: Views.look_for_deaths},",
            ),
        ),
    ),
]

NEEDLESS_VIEW = "A backup that restarts before its second Ping sends the same messages, so rule A8 allows the new view."

STAGE_3 = [
    Situation(
        3,
        "The reply is lost, so B sends `Ping(0)` again",
        "takes a repeated Ping(0) for a restart",
        is_correct(
            UNSEEN,
            NEEDLESS_VIEW,
            (
                VIEW_SERVER,
                "elif me == self.view.backup and viewnum == 0 and self.heard[me].viewnum > 0:",
                "elif me == self.view.backup and viewnum == 0:",
            ),
        ),
        is_correct(
            PULLING,
            NEEDLESS_VIEW,
            (
                VIEWS,
                "elif self.acknowledged and server in (self.view.primary, self.view.backup) and "
                "self.pings[server].viewnum > 0:",
                "elif self.acknowledged and server in (self.view.primary, self.view.backup):",
            ),
        ),
    ),
    Situation(
        3,
        "That must cause a new view",
        "ignores the restart of the backup",
        fails(
            STATES, "viewservice::test_restarted_backup_is_announced", (VIEWS, "self.backup_restarted = True", "pass")
        ),
        fails(
            PULLING,
            "viewservice::test_restarted_backup_is_announced",
            (VIEWS, "self.restarted.add(server)", "self.restarted |= {server} - {self.view.backup}"),
        ),
    ),
    Situation(
        3,
        "sends `Ping(0)` once, and continues with higher numbers",
        "forgets a restart while the primary is cut off",
        fails(ONE_AT_A_TIME, "viewservice::test_short_orders", (VIEWS, "server.restarted |= waits_for_data", "")),
        fails(
            UNSEEN,
            "viewservice::test_short_orders",
            (
                VIEW_SERVER,
                "self._advance()\nreturn self.view",
                "self._advance()\nself.backup_restarted = False\nreturn self.view",
            ),
        ),
    ),
]

# --- one server and its clerks ---------------------------------------------------------------------------------------

STAGE_4 = [
    Situation(
        4,
        "The view service must not declare this server dead",
        "waits for the reply to a lost Ping",
        fails(
            STATES,
            "pbservice::test_lost_pings",
            (
                SERVER,
                "await every(self.host, PING_INTERVAL, self.start_ping)",
                "await every(self.host, PING_INTERVAL, self.ping)",
            ),
        ),
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_lost_pings",
            (
                SERVER,
                "await every(self.host, PING_INTERVAL, self._start_ping)",
                "await every(self.host, PING_INTERVAL, self._ping)",
            ),
        ),
    ),
    Situation(
        4,
        "a Put that arrives meanwhile must be answered at once",
        "lets operations wait for a Ping",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_slow_view_server",
            (
                SERVER,
                "view = await self.host.call(self.viewserver, Ping(self.host.name, number))",
                """
                async with self.one_at_a_time:
                    view = await self.host.call(self.viewserver, Ping(self.host.name, number), 2 * PING_INTERVAL)
                """,
            ),
            (
                SERVER,
                "await every(self.host, PING_INTERVAL, self._start_ping)",
                "await every(self.host, PING_INTERVAL, self._ping)",
            ),
        ),
        fails(
            UNSEEN,
            "pbservice::test_slow_view_server",
            (SERVER, "self.wake = asyncio.Event()", "self.wake = asyncio.Event()\nself.is_due = False"),
            (SERVER, "self.host.spawn(self._ping())\nself.wake.set()", "self.is_due = True\nself.wake.set()"),
            (
                SERVER,
                "self.wake.clear()",
                "self.wake.clear()\nif self.is_due:\n    self.is_due = False\n    await self._ping()",
            ),
        ),
    ),
    Situation(
        4,
        "no late reply may take the server back to an older view",
        "enters any view that differs from its own",
        fails(
            PULLING,
            "pbservice::test_lost_pings",
            (SERVER, "if view.viewnum > self.view.viewnum:", "if view.viewnum != self.view.viewnum:"),
        ),
        fails(
            UNSEEN,
            "pbservice::test_lost_pings",
            (SERVER, "if view.viewnum > self.view.viewnum:", "if view != self.view:"),
        ),
    ),
    Situation(
        4,
        "Later this primary is replaced",
        "keeps its primary after a failed call",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_clerk_finds_new_primary",
            (CLERK, FAILED_CALL, "await self.host.sleep(PAUSE)\ncontinue"),
        ),
        fails(
            STATES,
            "pbservice::test_clerk_finds_new_primary",
            (
                CLERK,
                "pass  # The request may have been executed. The servers will recognize it.",
                "await self.host.sleep(PAUSE)\ncontinue",
            ),
        ),
    ),
    Situation(
        4,
        "Decide how it finds out",
        "keeps its primary after a refusal",
        fails(
            UNSEEN,
            "pbservice::test_clerk_finds_new_primary",
            (
                CLERK,
                "if isinstance(reply, Value):\n    return reply.value",
                "if isinstance(reply, Value):\n    return reply.value\nawait self.host.sleep(PAUSE)\ncontinue",
            ),
        ),
        fails(
            STATES,
            "pbservice::test_clerk_finds_new_primary",
            (
                CLERK,
                "if not isinstance(reply, Refused):\n    return reply",
                "if not isinstance(reply, Refused):\n    return reply\nawait self.host.sleep(PAUSE)\ncontinue",
            ),
        ),
    ),
    Situation(
        4,
        "it may not ask before each operation",
        "asks the view service before each operation",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_paused_view_service",
            (CLERK, "self.number += 1", 'self.number += 1\nself.primary = ""'),
        ),
        fails(
            PULLING,
            "pbservice::test_calls_to_view_server",
            (CLERK, "if not self.primary:\n    await self._find_primary()", "await self._find_primary()"),
        ),
    ),
]

STAGE_5 = [
    Situation(
        5,
        "Its first call fails, and its second is answered",
        "executes a retry again",
        fails(ONE_AT_A_TIME, "pbservice::test_at_most_once", (SERVER, IS_NEW, "if True:")),
        fails(STATES, "pbservice::test_at_most_once", (STORE, IS_NEW_WRITE, "return True")),
    ),
    Situation(
        5,
        'it appends "x" again, on purpose',
        "recognises a duplicate by its text",
        fails(
            UNSEEN,
            "pbservice::test_equal_appends",
            (
                CLERK,
                "self.number += 1",
                'self.number += (kind, key, value) != getattr(self, "last", None)\nself.last = kind, key, value',
            ),
        ),
        fails(
            STATES,
            "pbservice::test_equal_appends",
            (STORE, IS_NEW_WRITE, "return hash((write.key, write.value)) != self.executed.get(write.clerk)"),
            (
                STORE,
                "self.executed[write.clerk] = write.number",
                "self.executed[write.clerk] = hash((write.key, write.value))",
            ),
        ),
    ),
    Situation(
        5,
        'It restarts, and appends "x" a third time',
        "takes the number of a client from its name",
        fails(
            PULLING,
            "pbservice::test_clerk_restarts",
            (
                CLERK,
                "self.client = host.random.getrandbits(62)",
                "self.client = int.from_bytes(host.name.encode()[-7:])",
            ),
        ),
        fails(
            STATES,
            "pbservice::test_clerk_restarts",
            (CLERK, "self.me = host.random.getrandbits(62)", "self.me = int.from_bytes(host.name.encode()[-7:])"),
        ),
    ),
    Situation(
        5,
        "the request of the very first call reaches the server",
        "recognises only the newest request of a client",
        fails(ONE_AT_A_TIME, "pbservice::test_equal_appends", (SERVER, IS_NEW, IS_NEW.replace(">", "!="))),
        fails(STATES, "pbservice::test_equal_appends", (STORE, IS_NEW_WRITE, IS_NEW_WRITE.replace(">", "!="))),
    ),
    Situation(
        5,
        "Seconds later",
        "forgets a client after three seconds",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_equal_appends",
            (SERVER, "self.parts_sent = 0", "self.parts_sent = 0\nself.heard_at = {}"),
            (
                SERVER,
                IS_NEW,
                f"""
                if self.host.now() > self.heard_at.get(operation.client, self.host.now()) + 3:
                    self.executed.pop(operation.client, None)
                self.heard_at[operation.client] = self.host.now()
                {IS_NEW}
                """,
            ),
        ),
        fails(
            PULLING,
            "pbservice::test_equal_appends",
            (
                SERVER,
                "self.store = Store()\nself.has_data = True",
                "self.store = Store()\nself.heard_at = {}\nself.has_data = True",
            ),
            (
                SERVER,
                "operation = request.operation",
                """
                operation = request.operation
                if self.host.now() > self.heard_at.get(operation.client, self.host.now()) + 3:
                    self.store.newest.pop(operation.client, None)
                self.heard_at[operation.client] = self.host.now()
                """,
            ),
        ),
    ),
    Situation(
        5,
        "the same text four times from the same name",
        "remembers only the newest life of a clerk",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_clerk_restarts",
            (MESSAGES, "value: str", "value: str\nname: str"),
            (
                CLERK,
                "request = Execute(Operation(self.client, self.number, kind, key, value))",
                "request = Execute(Operation(self.client, self.number, kind, key, value, self.host.name))",
            ),
            (SERVER, "self.parts_sent = 0", "self.parts_sent = 0\nself.lives = {}"),
            (
                SERVER,
                IS_NEW,
                f"""
                if self.lives.get(operation.name, operation.client) != operation.client:
                    self.executed.pop(self.lives[operation.name], None)
                self.lives[operation.name] = operation.client
                {IS_NEW}
                """,
            ),
        ),
        fails(
            UNSEEN,
            "pbservice::test_clerk_restarts",
            (MESSAGES, "value: str", "value: str\nname: str"),
            (
                CLERK,
                "op = Operation(self.client, self.number, kind, key, value)",
                "op = Operation(self.client, self.number, kind, key, value, self.host.name)",
            ),
            (MESSAGES, "executed: dict[int, int]", "executed: dict[str, tuple[int, int]]"),
            (
                MESSAGES,
                "if op.number > self.executed.get(op.client, 0):\n    self.executed[op.client] = op.number",
                """
                client, number = self.executed.get(op.name, (0, 0))
                if op.client != client or op.number > number:
                    self.executed[op.name] = op.client, op.number
                """,
            ),
        ),
    ),
    Situation(
        5,
        "a late Put must not overwrite a newer value",
        "executes a repeated Put again",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_equal_appends",
            (SERVER, IS_NEW, IS_NEW.replace("if ", 'if operation.kind == "put" or ')),
        ),
        fails(
            STATES,
            "pbservice::test_equal_appends",
            (STORE, IS_NEW_WRITE, IS_NEW_WRITE.replace("return ", "return not write.is_append or ")),
        ),
    ),
]

# --- the backup ------------------------------------------------------------------------------------------------------

STAGE_6 = [
    Situation(
        6,
        'the backup has executed "a"',
        "goes on with the next operation after a failed forward",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_lost_reply_of_backup",
            (SERVER, ANSWERS, f"{ANSWERS}\nbreak"),
        ),
        fails(
            UNSEEN,
            "pbservice::test_lost_reply_of_backup",
            (SERVER, "await self.host.sleep(PAUSE)", "await self.host.sleep(PAUSE)\nbreak"),
        ),
    ),
    Situation(
        6,
        "or will do so later",
        "obeys a message that arrives after its retry",
        fails(
            STATES, "pbservice::test_lost_reply_of_backup", (SERVER, IS_OLD_STEP, "if step.number == self.confirmed:")
        ),
        fails(
            PULLING,
            "pbservice::test_lost_reply_of_backup",
            (SERVER, "if request.life < log.life or request.have < log.confirmed:", "if request.life < log.life:"),
        ),
    ),
    Situation(
        6,
        "or never will",
        "takes a failed call for a confirmation",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_no_answer_before_backup",
            (SERVER, FORWARD_FAILS, "except CallFailed:\n    return True"),
        ),
        fails(
            PULLING,
            "pbservice::test_retried_append_reaches_backup",
            (
                SERVER,
                "return await log.next_entries()",
                """
                entries = await log.next_entries()
                log.confirm(log.confirmed + len(entries.entries))
                self.answer_clerks()
                return entries
                """,
            ),
            (SERVER, "if request.life < log.life or request.have < log.confirmed:", "if request.life < log.life:"),
            (SERVER, "log.confirm(request.have)", ""),
        ),
    ),
    Situation(
        6,
        "Calls that are under way together can arrive in either order",
        "forwards several operations at once",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_lost_reply_of_backup",
            (SERVER, "async with self.one_at_a_time:", "if True:"),
        ),
        fails(
            UNSEEN,
            "pbservice::test_lost_reply_of_backup",
            (
                SERVER,
                NEW_FUTURE,
                f"""
                store = self.store
                value = store.apply(request)
                return value if await self._replicate(store, [request]) else Refused()
                {NEW_FUTURE}
                """,
            ),
        ),
    ),
    Situation(
        6,
        "a clerk retries at the former backup",
        "fills the duplicate table only at the primary",
        fails(
            STATES,
            "pbservice::test_backup_knows_duplicates",
            (
                SERVER,
                "for write in request.writes:\n    self.store.execute(write)",
                "for write in request.writes:\n    self.store.execute(write)\n    del self.store.executed[write.clerk]",
            ),
        ),
        fails(
            PULLING,
            "pbservice::test_backup_knows_duplicates",
            (
                SERVER,
                "self.store.repeat(entry)",
                'self.store.repeat(entry)\nif hasattr(entry, "kind"):\n    del self.store.newest[entry.client]',
            ),
        ),
    ),
    Situation(
        6,
        "Whatever a clerk has read before",
        "lets a Get overtake the confirmation of a write that it sees",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_lost_reply_of_backup",
            (
                SERVER,
                "async with self.one_at_a_time:",
                'async with asyncio.Lock() if request.operation.kind == "get" else self.one_at_a_time:',
            ),
            (SERVER, ANSWERS, f"self._apply(request.operation)\n{ANSWERS}"),
        ),
        fails(
            UNSEEN,
            "pbservice::test_lost_reply_of_backup",
            (
                SERVER,
                NEW_FUTURE,
                f"""
                store = self.store
                value = store.apply(request)
                if request.kind == "get":
                    return value if await self._replicate(store, []) else Refused()
                {NEW_FUTURE}
                """,
            ),
        ),
    ),
    Situation(
        6,
        "everything may have changed",
        "keeps calling a backup that has left the view",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_primary_keeps_trying",
            (
                SERVER,
                ANSWERS,
                """
                while view.backup and not await self._is_confirmed(view, request.operation):
                    await self.host.sleep(PAUSE)
                return Value(self._apply(request.operation))
                """,
            ),
        ),
        fails(UNSEEN, "pbservice::test_primary_keeps_trying", (SERVER, "while self.view == view:", "while True:")),
    ),
    Situation(
        6,
        "Calls to the backup need pauses",
        "calls the other server again without a pause",
        fails(
            STATES,
            "pbservice::test_primary_keeps_trying",
            (SERVER, STEP_FAILS, "except CallFailed:\n    continue\nawait self.host.sleep(PAUSE)"),
        ),
        fails(
            PULLING,
            "pbservice::test_primary_keeps_trying",
            (SERVER, "except CallFailed:\n    return False", "except CallFailed:\n    return True"),
        ),
    ),
    Situation(
        6,
        "and a timeout (rule B12)",
        "waits for the other server without a timeout",
        fails(UNSEEN, "pbservice::test_primary_keeps_trying", (SERVER, FORWARD, FORWARD.replace("TIMEOUT", "3600"))),
        fails(
            PULLING,
            "pbservice::test_primary_keeps_trying",
            (
                SERVER,
                "reply = await self.host.call(view.primary, Pull(view.viewnum, self.host.lives, self.have))",
                "reply = await self.host.call(view.primary, Pull(view.viewnum, self.host.lives, self.have), 3600)",
            ),
        ),
    ),
]

STAGE_7 = [
    Situation(
        7,
        "A is still waiting for its dead backup B to confirm an Append",
        "executes the waiting Append without the new backup",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_former_primary_becomes_backup",
            (
                SERVER,
                "return isinstance(reply, Done) and self.view is view",
                "return isinstance(reply, Done) and self.view.primary == self.host.name",
            ),
            (SERVER, "if self.parts_sent != parts_sent:", "if self.parts_sent != parts_sent and self.view is view:"),
        ),
        fails(
            STATES,
            "pbservice::test_former_primary_becomes_backup",
            (SERVER, "return self.view is view", "return self.view.primary == self.host.name"),
        ),
        is_correct(
            UNSEEN,
            "One task does all the work, so the transfer begins only after this Append, and contains it.",
            (SERVER, "return self.view == view", "return self.view.primary == self.host.name and self.store is store"),
        ),
    ),
    Situation(
        7,
        "A and C hear of view 5 at different moments, in either order",
        "gives up the transfer after a refusal",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_transfer_without_operations",
            (
                SERVER,
                "if isinstance(reply, Refused):\n    await self.host.sleep(PAUSE)\n    continue",
                "if isinstance(reply, Refused):\n    return",
            ),
            (SERVER, "reply = Refused()", "await self.host.sleep(PAUSE)\nif self.view is view:\n    continue"),
        ),
        fails(
            STATES,
            "pbservice::test_transfer_without_operations",
            (
                SERVER,
                "if isinstance(reply, Done):\n    return self.view is view",
                """
                if isinstance(reply, Done):
                    return self.view is view
                if isinstance(step, Copy):
                    return False
                """,
            ),
        ),
    ),
    Situation(
        7,
        "C was primary once",
        "takes its old data for the transfer",
        fails(
            UNSEEN,
            "pbservice::test_former_primary_becomes_backup",
            (
                SERVER,
                "self.view, self.acknowledged = view, False",
                """
                was_primary, self.view, self.acknowledged = self.view.primary == self.host.name, view, False
                if was_primary and view.backup == self.host.name:
                    return
                """,
            ),
        ),
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_former_primary_becomes_backup",
            (SERVER, "self.view = view", "was_primary, self.view = self.view.primary == self.host.name, view"),
            (
                SERVER,
                "self.values, self.executed = {}, {}",
                """
                if was_primary and self.values:
                    self.ready = view.viewnum
                    return
                self.values, self.executed = {}, {}
                """,
            ),
        ),
    ),
    Situation(
        7,
        "may still hold old values",
        "adds the transfer to its old data",
        fails(
            PULLING,
            "pbservice::test_former_primary_becomes_backup",
            (SERVER, "self.store = Store()\nself.has_data = False", "self.has_data = False"),
        ),
        is_correct(
            STATES,
            "A former primary has executed only confirmed writes, so the transfer overwrites each of its keys. "
            "(A former backup may have more. That is rule B8, and `learned_mistakes` has it.)",
            (
                SERVER,
                "self.view = view",
                "was_primary, self.view = self.state is State.SERVING and self.view.viewnum > 1, view",
            ),
            (
                SERVER,
                "self.store = Store()\nfor _, answer in self.waiting.values():",
                "self.store = self.store if was_primary else Store()\nfor _, answer in self.waiting.values():",
            ),
        ),
    ),
    Situation(
        7,
        "Clerks keep appending",
        "answers operations while older data is on its way",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_former_primary_becomes_backup",
            (SERVER, MAY_CONFIRM, MAY_CONFIRM.replace(" or not self._is_working()", "")),
        ),
        fails(
            UNSEEN,
            "pbservice::test_former_primary_becomes_backup",
            (
                SERVER,
                TRANSFER,
                """
                for op in operations:
                    store.apply(op)
                self.host.spawn(self._send(view.backup, Transfer(view.viewnum, reply.ticket, store)))
                return self.view == view
                """,
            ),
            (
                SERVER,
                "def _tick(self) -> None:",
                """
                async def _send(self, backup, transfer):
                    with suppress(CallFailed):
                        await self.host.call(backup, transfer, 2 * TIMEOUT)

                def _tick(self) -> None:
                """,
            ),
        ),
    ),
    Situation(
        7,
        "any message between A and C may be lost",
        "gives up the transfer after a failed call",
        fails(ONE_AT_A_TIME, "pbservice::test_transfer_without_operations", (SERVER, "reply = Refused()", "return")),
        fails(
            STATES,
            "pbservice::test_transfer_without_operations",
            (SERVER, STEP_FAILS, STEP_FAILS.replace("pass", "if isinstance(step, Copy):\n        return False")),
        ),
    ),
    Situation(
        7,
        "C must have each answered Append, exactly once",
        "leaves the duplicate table out of the transfer",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_duplicates_move_with_data",
            (SERVER, "return Part(part, self.executed)", "return Part(part, {})"),
        ),
        fails(
            PULLING, "pbservice::test_duplicates_move_with_data", (STORE, "yield CopiedClient(client, number)", "pass")
        ),
    ),
    Situation(
        7,
        "who begins it",
        "begins the transfer only with the next operation",
        fails(
            UNSEEN,
            "pbservice::test_transfer_without_operations",
            (SERVER, "self.host.spawn(self._ping())\nself.wake.set()", "self.host.spawn(self._ping())"),
        ),
        fails(
            STATES,
            "pbservice::test_transfer_without_operations",
            (
                SERVER,
                "numbers = count(1)",
                """
                numbers = count(1)
                while not self.waiting and self.view is view:
                    self.changed.clear()
                    await self.changed.wait()
                """,
            ),
        ),
    ),
    Situation(
        7,
        "how each side knows that it is over",
        "takes the first part of the transfer for all of it",
        fails(
            STATES,
            "pbservice::test_primary_dies_around_transfer",
            (
                SERVER,
                "if self.state in (State.WAITING, State.COPYING):",
                "if self.state is State.WAITING:",
            ),
            (SERVER, "State.COPYING: _WITHOUT_DATA,", "State.COPYING: _WITH_DATA,"),
        ),
        fails(
            PULLING,
            "pbservice::test_primary_dies_around_transfer",
            (SERVER, "self.has_data |= isinstance(entry, CopyEnds)", "self.has_data = True"),
        ),
    ),
    Situation(
        7,
        "A primary may have been replaced without knowing it",
        "goes on after a wait although it is no longer primary",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_replaced_while_requests_wait",
            (SERVER, "return isinstance(reply, Done) and self.view is view", "return isinstance(reply, Done)"),
        ),
        fails(
            STATES, "pbservice::test_replaced_while_requests_wait", (SERVER, "return self.view is view", "return True")
        ),
    ),
    Situation(
        7,
        "The reply to a Ping may be older than your view",
        "takes any view in which it is primary",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_late_replies_to_pings",
            (
                SERVER,
                "if view.viewnum > self.view.viewnum:",
                "if view.viewnum > self.view.viewnum or (view != self.view and view.primary == self.host.name):",
            ),
            (SERVER, "return self.announced == self.view.viewnum", "return self.announced >= self.view.viewnum"),
        ),
        fails(
            UNSEEN,
            "pbservice::test_late_replies_to_pings",
            (SERVER, "if view.viewnum > self.view.viewnum:", "if view != self.view:"),
        ),
    ),
]

# --- restarts and late messages --------------------------------------------------------------------------------------

STAGE_8 = [
    Situation(
        8,
        "A is primary and empty, just like the first primary of a new service",
        "serves as primary without the data",
        fails(
            UNSEEN,
            "pbservice::test_backup_without_data",
            (SERVER, "if view.viewnum == 1:", "if self.store is None:"),
        ),
        fails(
            STATES,
            "pbservice::test_backup_without_data",
            (
                SERVER,
                "State.NEW: {Role.FIRST: State.CLAIMING, **_WITHOUT_DATA},",
                "State.NEW: {Role.FIRST: State.CLAIMING, **_WITH_DATA},",
            ),
        ),
    ),
    Situation(
        8,
        "clerks and B keep calling it",
        "gives its backup an empty transfer",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_lone_primary_restarts",
            (SERVER, MAY_SEND_PART, MAY_SEND_PART.replace(" or self.ready != view.viewnum", "")),
        ),
        fails(
            PULLING,
            "pbservice::test_lone_primary_restarts",
            (
                SERVER,
                "if not self.is_primary() or request.viewnum != self.view.viewnum:",
                "if self.view.primary != self.host.name or request.viewnum != self.view.viewnum:",
            ),
        ),
    ),
    Situation(
        8,
        "No value may be lost as long as B has it",
        "hides the restart from the view service after its first Ping",
        fails(UNSEEN, "pbservice::test_backup_without_data", (SERVER, "number = 0", "pass")),
        fails(
            STATES,
            "pbservice::test_backup_without_data",
            (SERVER, "if self.state in (State.NEW, State.LOST):", "if self.state is State.NEW:"),
        ),
    ),
    Situation(
        8,
        "B restarts after its transfer",
        "sends the data only once in each view",
        fails(
            STATES,
            "pbservice::test_backup_restarts_in_its_view",
            (
                SERVER,
                "self.enter(view)",
                """
                self.enter(view)
                if self.state is State.CLAIMING and view.backup:
                    self.state = State.SERVING
                    self.host.spawn(self.lead(view))
                """,
            ),
        ),
        fails(
            UNSEEN,
            "pbservice::test_backup_restarts_in_its_view",
            (SERVER, "self.wake = asyncio.Event()", "self.wake = asyncio.Event()\nself.sent_in = 0"),
            (SERVER, "if isinstance(reply, Done):", "if isinstance(reply, Done):\n    self.sent_in = view.viewnum"),
            (SERVER, "if isinstance(reply, Empty):", "if isinstance(reply, Empty) and self.sent_in != view.viewnum:"),
        ),
    ),
    Situation(
        8,
        "Servers that wait for each other must pause between their calls",
        "asks again without a pause after a refusal",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_few_calls",
            (SERVER, "await self.host.sleep(PAUSE)\ncontinue", "continue"),
            (SERVER, "reply = Refused()", "reply = Refused()\nawait self.host.sleep(PAUSE)"),
        ),
        fails(
            STATES,
            "pbservice::test_few_calls",
            (SERVER, STEP_FAILS, "except CallFailed:\n    await self.host.sleep(PAUSE)"),
        ),
    ),
    Situation(
        8,
        "If no server has the data any more, no clerk may get an answer",
        "answers before the view service could notice its restart",
        fails(
            UNSEEN,
            "pbservice::test_restart_before_acknowledgement",
            (
                SERVER,
                "return self.view.primary == self.host.name and self.store is not None and self.acknowledged",
                "return self.view.primary == self.host.name and self.store is not None",
            ),
        ),
        fails(
            PULLING,
            "pbservice::test_restart_before_acknowledgement",
            (
                SERVER,
                "if not self.acknowledged or (self.view.backup and self.log is None):",
                "if self.view.backup and self.log is None:",
            ),
        ),
    ),
]

STAGE_9 = [
    Situation(
        9,
        "A message of view 4 arrives in view 6",
        "stores data from an older view",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_overtaken_transfer",
            (SERVER, "if self.view is not view:", "if self.view is not view and isinstance(reply, Refused):"),
        ),
        fails(
            UNSEEN,
            "pbservice::test_overtaken_transfer",
            (
                SERVER,
                MAY_STORE,
                MAY_STORE.replace("self._is_backup(request.viewnum)", "self.view.backup == self.host.name"),
            ),
        ),
    ),
    Situation(
        9,
        "The backup gets the second one, and confirms a Put",
        "stores a transfer although it has the data",
        fails(
            UNSEEN,
            "pbservice::test_overtaken_transfer",
            (SERVER, MAY_STORE, MAY_STORE.replace(" and self.store is None", "")),
        ),
        fails(
            STATES,
            "pbservice::test_overtaken_transfer",
            (SERVER, IS_OLD_STEP, f"{IS_OLD_STEP}\n    if isinstance(step, Copy):\n        self.store.add(step.part)"),
        ),
    ),
    Situation(
        9,
        "the backup restarts before the first message arrives",
        "trusts data that was sent before the restart",
        fails(
            UNSEEN,
            "pbservice::test_old_data_for_a_restarted_backup",
            (SERVER, MAY_STORE, MAY_STORE.replace(" and request.ticket == self.ticket", "")),
        ),
        fails(
            STATES,
            "pbservice::test_old_data_for_a_restarted_backup",
            (
                VIEWS,
                "has_data = self.servers[backup].viewnum == self.view.viewnum and not self.backup_restarted",
                "has_data = self.servers[backup].viewnum == self.view.viewnum",
            ),
        ),
    ),
    Situation(
        9,
        "Only then does its confirmation reach the primary",
        "accepts a confirmation from before the restart",
        fails(
            ONE_AT_A_TIME,
            "pbservice::test_late_confirmation",
            (SERVER, "if self.parts_sent != parts_sent:", "if False:"),
        ),
        fails(
            PULLING,
            "pbservice::test_late_confirmation",
            (SERVER, "if request.life < log.life or request.have < log.confirmed:", "if request.have < log.confirmed:"),
        ),
    ),
]

SITUATIONS = [*STAGE_2, *STAGE_3, *STAGE_4, *STAGE_5, *STAGE_6, *STAGE_7, *STAGE_8, *STAGE_9]
