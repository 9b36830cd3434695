"""Mistakes in lab 1, and the graded tests that have to notice them."""

from labs.testing import Edit, Mistake

VIEWS = "viewservice/core.py"
VIEW_SERVER = "viewservice/server.py"
REPLICA = "pbservice/core.py"
SERVER = "pbservice/server.py"
CLERK = "pbservice/clerk.py"

IGNORES_RESTART_OF_PRIMARY = Edit(
    VIEWS,
    "known = self._servers.get(me)",
    """
    known = self._servers.get(me)
    if known is not None and me == self.view.primary:
        viewnum = viewnum or known.viewnum
    """,
)
PROMOTES_ANY_BACKUP = Edit(
    VIEWS, "elif backup and self._newest_ping(backup) == viewnum:", "elif backup in self._servers:"
)
TRUSTS_ITSELF_AS_PRIMARY = Edit(
    REPLICA,
    "if view.primary == self.name and view.viewnum == self.complete_in + 1:",
    "if view.primary == self.name:",
)
OPERATIONS_MAY_WAIT = (
    Edit(
        SERVER,
        "def operation(self, request: Read | Write) -> NotPrimary | asyncio.Future[Outcome]:",
        "async def operation(self, request: Read | Write) -> Outcome:",
    ),
    Edit(SERVER, "return outcome", "return await outcome"),
    Edit(SERVER, "return self._unsent[key]", "return await self._unsent[key]"),
)
FORWARDS_WRITES_ONLY = (
    Edit(
        SERVER,
        "if view.backup and not await self.forward(batch):",
        """
        has_writes = any(isinstance(request, Write) for request in batch)
        if view.backup and has_writes and not await self.forward(batch):
        """,
    ),
)
NOTICES_FAILED_PINGS = (
    Edit(
        SERVER,
        "view = await self._pings[number].call(self.viewserver, Ping(self.host.name, number), PING_TIMEOUT)",
        """
        view = await self.host.call(self.viewserver, Ping(self.host.name, number))
        self.is_cut_off = False
        """,
    ),
    Edit(
        SERVER,
        """
        except CallFailed:
            return
        """,
        """
        except CallFailed:
            self.is_cut_off = True
            return
        """,
    ),
)

VIEW_SERVICE = [
    Mistake(
        "VS1",
        "the primary's Ping(0) is a sign of life",
        "A restarted primary has no data, but it remains the primary.",
        (IGNORES_RESTART_OF_PRIMARY,),
        ("test_restarted_primary_is_dead", "test_restarted_primary_becomes_backup_at_once"),
    ),
    Mistake(
        "VS1",
        "a lone primary that restarts keeps its view",
        "In view 1, it believes that it is the first primary, which may start without data.",
        (
            Edit(
                VIEWS,
                "if (primary, backup) != (self.view.primary, self.view.backup) or restarted in (primary, backup):",
                "if (primary, backup) != (self.view.primary, self.view.backup) or restarted == backup:",
            ),
        ),
        ("test_lone_primary_restarts", "test_short_orders"),
    ),
    Mistake(
        "VS2",
        "idle servers are ignored while the view is full",
        "When the primary or the backup dies, the view service knows no server that could replace it.",
        (
            Edit(
                VIEWS,
                "self._servers[me] = Server(viewnum)",
                """
                if self.view.backup and me not in (self.view.primary, self.view.backup):
                    return self.view
                self._servers[me] = Server(viewnum)
                """,
            ),
        ),
        ("test_promotion_and_recruiting_in_one_view",),
    ),
    Mistake(
        "",
        "an idle server is forgotten soon after its Ping",
        "When the primary dies, it depends on luck whether there is a new backup.",
        (
            Edit(
                VIEWS,
                """
                self._servers = {name: each for name, each in self._servers.items() if each.silent_ticks < DEAD_TICKS}
                """,
                """
                members = (self.view.primary, self.view.backup)
                for name, each in list(self._servers.items()):
                    if each.silent_ticks >= (DEAD_TICKS if name in members else 2):
                        del self._servers[name]
                """,
            ),
        ),
        ("test_promotion_and_recruiting_in_one_view",),
    ),
    Mistake(
        "VS3",
        "promotion now, recruiting in the next view",
        "In between, only one server has the data.",
        (Edit(VIEWS, "primary, backup = backup, self._first_living(besides=backup)", 'primary, backup = backup, ""'),),
        ("test_promotion_and_recruiting_in_one_view", "test_restarted_primary_becomes_backup_at_once"),
    ),
    Mistake(
        "VS4",
        "views need no acknowledgement",
        "A primary that missed a view cannot know whether it still has all the data.",
        (
            Edit(VIEWS, "self.acknowledged = False", "self.acknowledged = True"),
            Edit(
                VIEWS,
                "elif self._newest_ping(primary) > 0:",
                "elif primary in self._servers and primary != restarted:",
            ),
        ),
        ("test_waits_for_acknowledgement", "test_first_view_waits_too", "test_old_number_is_no_acknowledgement"),
    ),
    Mistake(
        "VS5",
        "anybody acknowledges",
        "The backup's Ping does not show what the primary knows.",
        (
            Edit(
                VIEWS,
                "if me == self.view.primary and viewnum == self.view.viewnum:",
                "if viewnum == self.view.viewnum:",
            ),
        ),
        ("test_waits_for_acknowledgement",),
    ),
    Mistake(
        "VS5",
        "any Ping of the primary acknowledges",
        "The primary may never learn of the view. Then it cannot know whether it still has all the data.",
        (
            Edit(
                VIEWS,
                "if me == self.view.primary and viewnum == self.view.viewnum:",
                "if me == self.view.primary:",
            ),
        ),
        ("test_old_number_is_no_acknowledgement",),
    ),
    Mistake(
        "",
        "a backup is promoted whatever its Ping says",
        "It may not have the data yet. Then no server can answer any more.",
        (PROMOTES_ANY_BACKUP,),
        ("test_primary_dies_around_transfer", "test_backup_without_the_data"),
    ),
    Mistake(
        "",
        "an idle server is dead only after ten intervals",
        "A dead server becomes backup, and operations wait for it.",
        (
            Edit(
                VIEWS,
                "server.silent_ticks += 1",
                """
                members = [self._servers.get(name) for name in (self.view.primary, self.view.backup)]
                server.silent_ticks += 1 if any(server is member for member in members) else 0.5
                """,
            ),
        ),
        ("test_died_together",),
    ),
    Mistake(
        "VS6",
        "an idle server takes the place of a lone primary that died",
        "All data is lost, and clerks get empty values.",
        (
            Edit(
                VIEWS,
                "elif backup:",
                """
                elif not backup and primary not in self._servers:
                    primary = self._first_living() or primary
                elif backup:
                """,
            ),
        ),
        ("test_dead_lone_primary",),
    ),
    Mistake(
        "VS7",
        "a dead backup stays if nobody can replace it",
        "The primary waits for a dead server forever.",
        (
            Edit(
                VIEWS,
                "backup = self._first_living(besides=primary)",
                "backup = self._first_living(besides=primary) or backup",
            ),
        ),
        ("test_dead_backup_is_removed",),
    ),
    Mistake(
        "VS8",
        "when a lone primary restarts, the view is empty, and whoever comes next is primary",
        "The new primary never had the data.",
        (
            Edit(
                VIEWS,
                "elif backup:",
                """
                elif restarted == primary and not backup:
                    primary = ""
                elif backup:
                """,
            ),
            Edit(
                VIEWS,
                "self._servers[me] = Server(viewnum)",
                """
                self._servers[me] = Server(viewnum)
                if self.view.viewnum > 0 and not self.view.primary:
                    self.view = View(self.view.viewnum + 1, me, "")
                """,
            ),
        ),
        ("test_restarted_lone_primary",),
    ),
    Mistake(
        "VS9",
        "the restart of the backup is ignored",
        "The primary is not told that its backup needs the data again.",
        (
            Edit(
                VIEWS,
                "self._advance(restarted=me if has_restarted else None)",
                "self._advance(restarted=me if has_restarted and me != self.view.backup else None)",
            ),
        ),
        ("test_restarted_backup_is_announced",),
    ),
    Mistake(
        "VS10",
        "dead after eight intervals",
        "Clerks wait longer than necessary.",
        (Edit(VIEWS, "DEAD_TICKS = DEAD_PINGS * TICKS_PER_PING + 1", "DEAD_TICKS = 8 * TICKS_PER_PING"),),
        ("test_death_after_five_intervals",),
    ),
    Mistake(
        "VS10",
        "dead after three intervals",
        "Servers that are only slow are replaced.",
        (Edit(VIEWS, "DEAD_TICKS = DEAD_PINGS * TICKS_PER_PING + 1", "DEAD_TICKS = 3 * TICKS_PER_PING"),),
        ("test_death_after_five_intervals",),
    ),
    Mistake(
        "VS10",
        "dead at the fifth tick",
        "The first tick can come right after the Ping, so only four intervals are complete.",
        (
            Edit(VIEWS, "TICKS_PER_PING = 4", "TICKS_PER_PING = 1"),
            Edit(VIEWS, "DEAD_TICKS = DEAD_PINGS * TICKS_PER_PING + 1", "DEAD_TICKS = DEAD_PINGS"),
        ),
        ("test_death_after_five_intervals",),
    ),
    Mistake(
        "VS10",
        "dead at the seventh tick",
        "Clerks wait up to seven intervals.",
        (
            Edit(VIEWS, "TICKS_PER_PING = 4", "TICKS_PER_PING = 1"),
            Edit(VIEWS, "DEAD_TICKS = DEAD_PINGS * TICKS_PER_PING + 1", "DEAD_TICKS = DEAD_PINGS + 2"),
        ),
        ("test_death_after_five_intervals",),
    ),
    Mistake(
        "VS11",
        "an idle server is promoted when both are dead",
        "It never had the data.",
        (
            Edit(
                VIEWS,
                "elif backup:",
                """
                elif backup and backup not in self._servers and self._first_living():
                    primary, backup = self._first_living(), ""
                elif backup:
                """,
            ),
        ),
        ("test_uninitialised_server_is_no_primary",),
    ),
    Mistake(
        "VS12",
        "idle servers never die",
        "A dead server becomes backup, and the primary waits for it.",
        (
            Edit(
                VIEWS,
                """
                self._servers = {name: each for name, each in self._servers.items() if each.silent_ticks < DEAD_TICKS}
                """,
                """
                members = (self.view.primary, self.view.backup)
                for name, each in list(self._servers.items()):
                    if name in members and each.silent_ticks >= DEAD_TICKS:
                        del self._servers[name]
                """,
            ),
        ),
        ("test_dead_idle_server_is_not_recruited",),
    ),
    Mistake(
        "VS13",
        "who asks before the first view gets no answer",
        "Clerks may start before the servers.",
        (
            Edit(
                VIEW_SERVER,
                "return self.service.view",
                """
                assert self.service.view.viewnum > 0, "there is no view yet"
                return self.service.view
                """,
            ),
        ),
        ("test_first_primary",),
    ),
    Mistake(
        "VS15",
        "the time that a tick takes comes on top of the time between two",
        "Dead servers are detected too late.",
        (
            Edit(VIEW_SERVER, "def tick(self) -> None:", "async def tick(self) -> None:"),
            Edit(
                VIEW_SERVER,
                "self.service.tick()",
                """
                await self.host.sleep(PING_INTERVAL / TICKS_PER_PING)
                self.service.tick()
                """,
            ),
        ),
        ("test_death_after_five_intervals",),
    ),
]

FORWARDING = [
    Mistake(
        "PB1",
        "Gets do not ask the backup",
        "A primary that was replaced, and does not know it, returns old values.",
        FORWARDS_WRITES_ONLY,
        ("test_old_primary_serves_no_gets", "test_get_after_put", "test_pings_that_hang", "test_ping_confirms_no_get"),
    ),
    Mistake(
        "PB2",
        "Gets do not ask the backup, and a server gives up its part when a Ping fails",
        "This hides the mistake if Pings fail at once, but not if they hang.",
        (
            *FORWARDS_WRITES_ONLY,
            Edit(SERVER, "self._work = asyncio.Event()", "self._work = asyncio.Event()\nself.is_cut_off = False"),
            *NOTICES_FAILED_PINGS,
            Edit(
                SERVER,
                """
                if not self.replica.is_primary:
                    return NotPrimary()
                """,
                """
                if not self.replica.is_primary or self.is_cut_off:
                    return NotPrimary()
                """,
            ),
        ),
        ("test_pings_that_hang", "test_primary_that_slept", "test_ping_confirms_no_get"),
    ),
    Mistake(
        "PB2",
        "Gets do not ask the backup, but wait for the Ping, and are refused if it fails",
        "This hides the mistake if Pings fail or hang, but not if the reply to a Ping is out of date.",
        (
            *FORWARDS_WRITES_ONLY,
            *OPERATIONS_MAY_WAIT,
            Edit(
                SERVER,
                "self._work = asyncio.Event()",
                """
                self._work = asyncio.Event()
                self._pinging = asyncio.Lock()
                self.is_cut_off = False
                """,
            ),
            Edit(
                SERVER,
                "await every(self.host, PING_INTERVAL, self.ping)",
                """
                while True:
                    async with self._pinging:
                        await self.ping()
                    await self.host.sleep(PING_INTERVAL)
                """,
            ),
            *NOTICES_FAILED_PINGS,
            Edit(
                SERVER,
                """
                if not self.replica.is_primary:
                    return NotPrimary()
                """,
                """
                async with self._pinging:
                    if not self.replica.is_primary or self.is_cut_off:
                        return NotPrimary()
                """,
            ),
        ),
        ("test_ping_confirms_no_get",),
    ),
    Mistake(
        "PB3",
        "a Get is answered when the backup is silent",
        "A primary that is cut off from everybody returns old values.",
        (
            Edit(
                SERVER,
                "reply = None",
                """
                if not forward.writes:
                    return True
                reply = None
                """,
            ),
        ),
        ("test_partitioned_old_primary_completes_no_gets", "test_ping_confirms_no_get"),
    ),
    Mistake(
        "PB4",
        "a write is answered when the forward fails, and the backup gets it later",
        "If the primary dies before that, answered writes are lost.",
        (
            Edit(SERVER, "self._work = asyncio.Event()", "self._work = asyncio.Event()\nself._missed = []"),
            Edit(
                SERVER,
                "forward = self.replica.forward(batch)",
                "forward = self.replica.forward([*self._missed, *batch])",
            ),
            Edit(
                SERVER,
                "reply = None",
                """
                self._missed = forward.writes
                return True
                """,
            ),
        ),
        ("test_no_answer_before_backup",),
    ),
    Mistake(
        "PB6",
        "a failed forward is ignored",
        "If the primary dies, answered writes are lost.",
        (Edit(SERVER, "reply = None", "return True"),),
        ("test_no_answer_before_backup", "test_retried_append_reaches_backup"),
    ),
    Mistake(
        "PB5",
        "answers first, forwards later",
        "If the primary dies, answered writes are lost.",
        (
            Edit(
                SERVER,
                """
                if view.backup and not await self.forward(batch):
                    return
                """,
                """
                if view.backup:
                    asyncio.get_running_loop().create_task(self.forward(batch))
                """,
            ),
        ),
        ("test_no_answer_before_backup",),
    ),
    Mistake(
        "PB7",
        "executed before it is forwarded, and the retry is answered as a duplicate",
        "If the primary dies, answered writes are lost.",
        (
            Edit(
                SERVER,
                """
                if not self.replica.is_primary:
                    return NotPrimary()
                """,
                """
                if not self.replica.is_primary:
                    return NotPrimary()
                if isinstance(request, Write) and request.seq <= self.replica.newest.get(request.client, 0):
                    outcome = asyncio.get_running_loop().create_future()
                    outcome.set_result(Done())
                    return outcome
                """,
            ),
            Edit(
                SERVER,
                "batch = self._next_batch()",
                """
                batch = self._next_batch()
                replies = self.replica.execute(batch)
                """,
            ),
            Edit(SERVER, "for reply in self.replica.execute(batch):", "for reply in replies:"),
        ),
        ("test_no_answer_before_backup",),
    ),
    Mistake(
        "PB8",
        "operations are forwarded side by side",
        "The backup executes them in another order than the primary.",
        (
            Edit(
                SERVER,
                "def operation(self, request: Read | Write) -> NotPrimary | asyncio.Future[Outcome]:",
                "async def operation(self, request: Read | Write) -> Outcome:",
            ),
            Edit(
                SERVER,
                """
                outcome: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
                self._unsent[key] = outcome
                self._queue.append((request, outcome))
                self._work.set()
                return outcome
                """,
                """
                while not self.replica.acknowledged:
                    await self.host.sleep(RETRY_PAUSE)
                if self.replica.view.backup and not await self.forward([request]):
                    return NotPrimary()
                return self.replica.execute([request])[0]
                """,
            ),
        ),
        ("test_concurrent_appends", "test_ten_appenders_unreliable"),
    ),
    Mistake(
        "PB9",
        "an operation is dropped when the forward fails, and executed when the clerk repeats it",
        "The backup may have executed it already, so the two servers execute in different orders.",
        (
            Edit(
                SERVER,
                "reply = None",
                """
                self._queue.clear()
                return False
                """,
            ),
        ),
        ("test_ten_appenders_unreliable", "test_lost_reply_of_backup"),
    ),
    Mistake(
        "PB10",
        "any server executes what a clerk asks",
        "The primary never learns of the operation.",
        (
            Edit(
                SERVER,
                """
                if not self.replica.is_primary:
                    return NotPrimary()
                """,
                """
                if not self.replica.is_primary:
                    return self.replica.execute([request])[0]
                """,
            ),
        ),
        ("test_backup_executes_nothing_by_itself", "test_clerk_finds_new_primary"),
    ),
    Mistake(
        "PB11",
        "a server confirms what is forwarded to it, in whatever view",
        "An old primary continues to serve, with the new primary as its backup.",
        (
            Edit(
                REPLICA,
                """
                if request.viewnum != self.view.viewnum:
                    return NotBackup()
                if not self.has_data:
                """,
                "if not self.has_data:",
            ),
        ),
        ("test_old_primary_serves_no_gets", "test_get_after_put", "test_old_primary_completes_no_append"),
    ),
    Mistake(
        "PB21",
        "the new value is forwarded, and not what an Append adds",
        "If a retry is in the same batch, the text is added twice.",
        (
            Edit(
                REPLICA,
                "return Forward(self.view.viewnum, [op for op in batch if isinstance(op, Write)])",
                """
                new: dict[str, str] = {}
                writes = []
                for op in batch:
                    if isinstance(op, Write):
                        old = new.get(op.key, self.values.get(op.key, ""))
                        new[op.key] = old + op.value if op.append else op.value
                        writes.append(Write(op.client, op.seq, op.key, new[op.key], False))
                return Forward(self.view.viewnum, writes)
                """,
            ),
        ),
        ("test_retried_append_reaches_backup",),
    ),
    Mistake(
        "PB32",
        "a refusal of the backup is taken for a confirmation",
        "A primary that was replaced continues to serve, and returns old values.",
        (Edit(SERVER, "if isinstance(reply, Accepted):", "if isinstance(reply, Accepted | NotBackup):"),),
        ("test_old_primary_serves_no_gets", "test_old_primary_completes_no_append"),
    ),
    Mistake(
        "PB36",
        "a backup executes a batch when the next one comes",
        "If the primary dies, the newest answered writes are lost.",
        (
            Edit(
                REPLICA,
                "self._parts: set[int] = set()",
                """
                self._parts: set[int] = set()
                self._late: list[Write] = []
                """,
            ),
            Edit(
                REPLICA,
                "self.execute(request.writes)",
                """
                late, self._late = self._late, request.writes
                self.execute(late)
                """,
            ),
        ),
        ("test_no_answer_before_backup", "test_retried_append_reaches_backup"),
    ),
    Mistake(
        "PB37",
        "a lock is held during calls",
        "An old and a new primary, each the other's backup, wait for each other forever.",
        (
            Edit(SERVER, "PEER_TIMEOUT: Final = 1.0", "PEER_TIMEOUT: Final = 1000.0"),
            Edit(SERVER, "self._work = asyncio.Event()", "self._work = asyncio.Event()\nself._lock = asyncio.Lock()"),
            Edit(
                SERVER,
                "await self.do_batch()",
                """
                async with self._lock:
                    await self.do_batch()
                """,
            ),
            Edit(SERVER, "Forward: self.replica.forwarded,", "Forward: self.forwarded,"),
            Edit(
                SERVER,
                "def transferred(self, request: Transfer) -> Accepted | NotSynced | NotBackup:",
                """
                async def forwarded(self, request: Forward) -> Accepted | NotSynced | NotBackup:
                    async with self._lock:
                        return self.replica.forwarded(request)

                async def transferred(self, request: Transfer) -> Accepted | NotSynced | NotBackup:
                """,
            ),
            Edit(
                SERVER,
                "reply = self.replica.transferred(request)",
                """
                async with self._lock:
                    reply = self.replica.transferred(request)
                """,
            ),
        ),
        ("test_mutual_forwarding", "test_primary_keeps_trying"),
    ),
]

TRANSFER = [
    Mistake(
        "PB12",
        "data is accepted from anybody, for any view",
        "Old data replaces newer writes.",
        (
            Edit(
                REPLICA,
                """
                if request.viewnum != self.view.viewnum:
                    return NotBackup()
                if request.incarnation != self.incarnation:
                    return NotSynced(self.incarnation)
                if not self.has_data:
                """,
                "if True:",
            ),
            Edit(
                SERVER,
                "requests: list[Forward | Transfer] = [forward]",
                """
                requests: list[Forward | Transfer] = [forward]
                if view != self._served:
                    self._served = view
                    requests = [*self.replica.transfer(0), forward]
                """,
            ),
            Edit(
                SERVER, "self._work = asyncio.Event()", "self._work = asyncio.Event()\nself._served = self.replica.view"
            ),
        ),
        ("test_late_transfer",),
    ),
    Mistake(
        "",
        "a transfer shortens keys that are longer than a part",
        "The backup stores the value under another key, so the value is lost when the primary dies.",
        (Edit(REPLICA, "values[key] = value", "values[key[:MAX_PART]] = value"),),
        ("test_long_keys",),
    ),
    Mistake(
        "",
        "a transfer pauses after each small part",
        "Transferring a few megabytes in many keys takes longer than three seconds.",
        (
            Edit(REPLICA, "MAX_PART: Final = 1_000_000", "MAX_PART: Final = 50_000"),
            Edit(
                SERVER,
                "requests.pop(0)",
                """
                requests.pop(0)
                if requests:
                    await self.host.sleep(PING_INTERVAL)
                """,
            ),
        ),
        ("test_transfer_without_operations",),
    ),
    Mistake(
        "",
        "a repeated transfer replaces newer data",
        "The second copy of the transfer arrives after more Puts. The backup goes back to the old data.",
        (
            Edit(
                REPLICA,
                "if not self.has_data:\n    self.values.update(request.values)",
                "if True:\n    self.values.update(request.values)",
            ),
        ),
        ("test_late_transfer",),
    ),
    Mistake(
        "PB13",
        "a new backup gets no data",
        "It only has what was written after it became the backup.",
        (
            Edit(
                REPLICA,
                """
                if not self.has_data:
                    return NotSynced(self.incarnation)
                """,
                "self.complete_in = self.view.viewnum",
            ),
        ),
        ("test_primary_failure",),
    ),
    Mistake(
        "PB13",
        "a new backup asks for the data, and nobody sends it",
        "It executes nothing without the data, and the primary waits for it.",
        (
            Edit(
                SERVER,
                "requests = [*self.replica.transfer(reply.incarnation), forward]",
                "await self.host.sleep(RETRY_PAUSE)",
            ),
        ),
        ("test_add_backup",),
    ),
    Mistake(
        "PB14",
        "a transfer in several parts is over after the first",
        "The backup lacks the data of the other parts.",
        (Edit(REPLICA, "if len(self._parts) == request.parts:", "if self._parts:"),),
        ("test_appends_during_transfer", "test_primary_dies_around_transfer"),
    ),
    Mistake(
        "PB25",
        "a new backup executes before its data has come, and the older data then overwrites that",
        "If the primary dies, writes that were answered during the transfer are lost.",
        (
            Edit(
                SERVER,
                "requests = [*self.replica.transfer(reply.incarnation), forward]",
                """
                if self._sent_to != (view, reply.incarnation):
                    self._sent_to = (view, reply.incarnation)
                    for part in self.replica.transfer(reply.incarnation):
                        self.host.spawn(self.host.call(view.backup, part))
                return True
                """,
            ),
            Edit(
                SERVER,
                "self._work = asyncio.Event()",
                """
                self._work = asyncio.Event()
                self._sent_to = (self.replica.view, 0)
                """,
            ),
            Edit(
                REPLICA,
                """
                if not self.has_data:
                    return NotSynced(self.incarnation)
                self.execute(request.writes)
                """,
                """
                self.execute(request.writes)
                if not self.has_data:
                    return NotSynced(self.incarnation)
                """,
            ),
        ),
        ("test_appends_during_transfer",),
    ),
    Mistake(
        "PB26",
        "a primary that cannot reach its backup tries for ever, whatever the view",
        "It waits for a dead server, and all clerks wait for it.",
        (Edit(SERVER, "if self.replica.view != view:\n    return False", ""),),
        ("test_put_after_backup_failure", "test_primary_keeps_trying"),
    ),
    Mistake(
        "PB22",
        "a view is acknowledged before the backup has the data",
        "If the primary dies now, the next primary has no data.",
        (TRUSTS_ITSELF_AS_PRIMARY, PROMOTES_ANY_BACKUP),
        ("test_primary_dies_before_transfer", "test_primary_dies_around_transfer"),
    ),
    Mistake(
        "PB22",
        "a backup pings the current number before it has the data",
        "It becomes primary when the old one dies. Without the data, no server can answer any more.",
        (
            Edit(
                REPLICA,
                "return 0 if self.name == self.view.primary else self.view.viewnum - 1",
                "return 0 if self.name == self.view.primary else self.view.viewnum",
            ),
        ),
        ("test_primary_dies_around_transfer",),
    ),
    Mistake(
        "",
        "a restarted primary pings an older number instead of 0",
        "The view service believes that it still has the data, and never promotes the backup.",
        (
            Edit(
                REPLICA,
                "return 0 if self.name == self.view.primary else self.view.viewnum - 1",
                "return self.view.viewnum - 1",
            ),
        ),
        ("test_backup_without_data",),
    ),
    Mistake(
        "PB33",
        "a restarted primary goes on as primary",
        "It has no data, and replaces its backup's data with nothing.",
        (TRUSTS_ITSELF_AS_PRIMARY, IGNORES_RESTART_OF_PRIMARY),
        ("test_primary_restarts_at_once", "test_reads_never_go_back"),
    ),
    Mistake(
        "PB33",
        "a restarted lone primary goes on as primary",
        "It has no data, and returns empty values.",
        (TRUSTS_ITSELF_AS_PRIMARY,),
        ("test_lone_primary_restarts",),
    ),
]

DUPLICATES = [
    Mistake(
        "PB15",
        "the duplicate table stays behind",
        "The new backup executes a retry although the data already contains its result.",
        (Edit(REPLICA, "yield values, dict(self.newest)", "yield values, {}"),),
        ("test_duplicates_move_with_data",),
    ),
    Mistake(
        "",
        "a server that leaves the view keeps its duplicate table",
        "When it is backup again, it ignores a repeated Append that no other server has executed.",
        (Edit(REPLICA, "self.newest.clear()", ""),),
        ("test_backup_comes_back",),
    ),
    Mistake(
        "",
        "a server that leaves the view keeps its values",
        "When it is backup again, it has values that no other server has.",
        (Edit(REPLICA, "self.values.clear()", ""),),
        ("test_backup_comes_back",),
    ),
    Mistake(
        "PB16",
        "no duplicate table",
        "A retry is executed twice.",
        (Edit(REPLICA, "if write.seq <= abs(newest):  # a repeated request", "if write.seq < 0:"),),
        ("test_at_most_once", "test_backup_knows_duplicates", "test_late_retry"),
    ),
    Mistake(
        "PB17",
        "one entry a key in the duplicate table",
        "A clerk's request is taken for a duplicate of another clerk's request.",
        (
            Edit(
                REPLICA,
                "if write.seq <= abs(newest):  # a repeated request",
                "if write.seq <= self.newest.get(hash(write.key), 0):",
            ),
            Edit(REPLICA, "self.newest[write.client] = write.seq", "self.newest[hash(write.key)] = write.seq"),
        ),
        ("test_concurrent_appends", "test_equal_appends"),
    ),
    Mistake(
        "PB18",
        "the duplicate table forgets after a while",
        "A late retry is executed again.",
        (
            Edit(
                REPLICA,
                "self.values[write.key] = value",
                """
                self.values[write.key] = value
                if len(self.values) % 20 == 0:
                    self.newest.clear()
                """,
            ),
        ),
        ("test_late_retry", "test_equal_appends"),
    ),
    Mistake(
        "PB19",
        "duplicates are recognised by what they say",
        "The second of two equal Appends is not executed.",
        (
            Edit(
                REPLICA,
                "if write.seq <= abs(newest):  # a repeated request",
                "if hash((write.key, write.value)) == newest:",
            ),
            Edit(
                REPLICA,
                "self.newest[write.client] = write.seq",
                "self.newest[write.client] = hash((write.key, write.value))",
            ),
        ),
        ("test_equal_appends",),
    ),
]

CLERKS = [
    Mistake(
        "PB27",
        "operations wait for the Ping",
        "While the view service is slow, all operations are slow.",
        (
            *OPERATIONS_MAY_WAIT,
            Edit(
                SERVER, "self._work = asyncio.Event()", "self._work = asyncio.Event()\nself._pinging = asyncio.Lock()"
            ),
            Edit(
                SERVER,
                "view = await self._pings[number].call(self.viewserver, Ping(self.host.name, number), PING_TIMEOUT)",
                """
                async with self._pinging:
                    view = await self._pings[number].call(self.viewserver, Ping(self.host.name, number), PING_TIMEOUT)
                """,
            ),
            Edit(
                SERVER,
                "outcome: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()",
                """
                async with self._pinging:
                    pass
                outcome: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()
                """,
            ),
        ),
        ("test_slow_view_server",),
    ),
    Mistake(
        "PB28",
        "a server asks the view server for each operation",
        "The view service has to handle a request for every operation.",
        (
            *OPERATIONS_MAY_WAIT,
            Edit(
                SERVER,
                """
                if not self.replica.is_primary:
                    return NotPrimary()
                """,
                """
                await self.ping()
                if not self.replica.is_primary:
                    return NotPrimary()
                """,
            ),
        ),
        ("test_calls_to_view_server", "test_paused_view_service"),
    ),
    Mistake(
        "PB28",
        "a clerk asks the view server for each operation",
        "The view service has to handle a request for every operation.",
        (Edit(CLERK, "if not self.primary:", "if True:"),),
        ("test_calls_to_view_server", "test_paused_view_service"),
    ),
    Mistake(
        "PB29",
        "a clerk never asks again who is primary",
        "It calls a dead server forever.",
        (
            Edit(
                CLERK,
                """
                self.primary = ""
                await self.host.sleep(pause)
                """,
                "await self.host.sleep(pause)",
            ),
        ),
        ("test_primary_failure", "test_put_after_primary_failure"),
    ),
    Mistake(
        "PB30",
        "a clerk gives up",
        "The operation may have been executed, or may be executed later. No answer would be correct.",
        (Edit(CLERK, "while True:", "for _ in range(30):"),),
        ("test_clerk_keeps_trying",),
    ),
    Mistake(
        "PB31",
        "a retry is a new request",
        "The operation is executed twice.",
        (
            Edit(
                CLERK,
                "await self.host.sleep(pause)",
                """
                if isinstance(request, Write):
                    number = next(self._numbers)
                    request = Write(self.client, number, request.key, request.value, request.append)
                await self.host.sleep(pause)
                """,
            ),
        ),
        ("test_at_most_once", "test_backup_knows_duplicates"),
    ),
    Mistake(
        "",
        "a clerk is known by its name",
        "After a restart it counts from 1 again, and its requests are taken for duplicates.",
        (
            Edit(
                CLERK,
                "self.client = host.random.getrandbits(62)",
                'self.client = int.from_bytes(host.name.encode()[-7:], "big")',
            ),
        ),
        ("test_clerk_restarts",),
    ),
]

LATE_AND_COSTLY = [
    Mistake(
        "",
        "dead servers are remembered for ever",
        "The memory of the view service grows with each server that ever sent a Ping.",
        (
            Edit(
                VIEWS,
                "self._servers: dict[str, Server] = {}",
                """
                self._servers: dict[str, Server] = {}
                self._names: set[str] = set()
                """,
            ),
            Edit(
                VIEWS,
                "self._servers[me] = Server(viewnum)",
                """
                self._servers[me] = Server(viewnum)
                self._names.add(me)
                """,
            ),
        ),
        ("test_dead_servers_are_forgotten",),
    ),
    Mistake(
        "",
        "an older number is a restart",
        "A Ping that arrives late removes a healthy server from the view.",
        (
            Edit(
                VIEWS,
                "self._servers[me] = Server(viewnum)",
                """
                before = self._newest_ping(me)
                self._servers[me] = Server(viewnum)
                """,
            ),
            Edit(
                VIEWS,
                "self._advance(restarted=me if has_restarted else None)",
                "self._advance(restarted=me if viewnum < before else None)",
            ),
        ),
        ("test_views_are_stable",),
    ),
    Mistake(
        "",
        "a missing backup dies",
        "A primary without a backup gets a needless new view after five intervals.",
        (
            Edit(VIEWS, 'self.view = View(0, "", "")', 'self.view = View(0, "", "")\nself._ticks_alone = 0'),
            Edit(
                VIEWS,
                "self._advance()",
                """
                self._advance()
                is_alone = self.acknowledged and self.view.primary in self._servers and not self.view.backup
                self._ticks_alone = self._ticks_alone + 1 if is_alone else 0
                if self._ticks_alone >= DEAD_TICKS:
                    self.view, self.acknowledged = View(self.view.viewnum + 1, self.view.primary, ""), False
                """,
            ),
        ),
        ("test_views_are_stable",),
    ),
    Mistake(
        "",
        "a primary serves before its acknowledgement was answered",
        "The first primary can serve, restart, and start without data a second time.",
        (
            Edit(
                REPLICA,
                "return self.pinged == self.view.viewnum",
                "return True",
            ),
        ),
        ("test_restart_before_acknowledgement",),
    ),
    Mistake(
        "",
        "a transfer is for one life of the backup, and not for a view",
        "Data that was sent in an old view arrives late, when the backup is out of the view and back again.",
        (
            Edit(
                REPLICA,
                """
                if request.viewnum != self.view.viewnum:
                    return NotBackup()
                if request.incarnation != self.incarnation:
                """,
                "if request.incarnation != self.incarnation:",
            ),
        ),
        ("test_transfer_begins_again",),
    ),
    Mistake(
        "",
        "a transfer is for a view, and not for one life of the backup",
        "Old data that arrives late replaces newer data.",
        (
            Edit(
                REPLICA,
                """
                if request.incarnation != self.incarnation:
                """,
                """
                if False:
                """,
            ),
        ),
        ("test_old_data_for_a_restarted_backup",),
    ),
    Mistake(
        "",
        "parts of a transfer are counted",
        "If one part arrives twice, another part can be missing.",
        (
            Edit(
                REPLICA,
                """
                self._parts: set[int] = set()
                """,
                """
                self._parts: list[int] = []
                """,
            ),
            Edit(
                REPLICA,
                """
                self._parts.add(request.part)
                """,
                """
                self._parts.append(request.part)
                """,
            ),
        ),
        ("test_transfer_without_operations",),
    ),
    Mistake(
        "",
        "an idle primary sends its backup nothing",
        "If it dies before the next operation, the data is lost.",
        (
            Edit(
                SERVER,
                "batch = self._next_batch()",
                """
                batch = self._next_batch()
                if not batch:
                    return
                """,
            ),
        ),
        (
            "test_transfer_without_operations",
            "test_next_backup",
        ),
    ),
    Mistake(
        "",
        "only the newest request of a client is recognised",
        "An older request that arrives late is executed again.",
        (
            Edit(
                REPLICA,
                """
                if write.seq <= abs(newest):  # a repeated request
                """,
                """
                if write.seq == abs(newest):  # a repeated request
                """,
            ),
        ),
        ("test_late_duplicate", "test_equal_appends"),
    ),
    Mistake(
        "",
        "a repeated Put is executed again",
        "It replaces what others have written since.",
        (
            Edit(
                REPLICA,
                """
                if write.seq <= abs(newest):  # a repeated request
                """,
                """
                if write.append and write.seq <= abs(newest):
                """,
            ),
        ),
        ("test_late_duplicate", "test_equal_appends"),
    ),
    Mistake(
        "",
        "a Ping every fourth interval",
        "If one Ping is lost, the server counts as dead.",
        (
            Edit(
                SERVER,
                """
                await every(self.host, PING_INTERVAL, self.ping)
                """,
                """
                await every(self.host, 4 * PING_INTERVAL, self.ping)
                """,
            ),
        ),
        ("test_lost_pings",),
    ),
    Mistake(
        "",
        "a server waits a second for the reply to a Ping",
        "If one Ping is lost without an error, the server counts as dead.",
        (Edit(SERVER, "PING_TIMEOUT: Final = 2 * PING_INTERVAL", "PING_TIMEOUT: Final = 1.0"),),
        ("test_lost_pings",),
    ),
    Mistake(
        "",
        "a server enters any view that differs from its own",
        "Its Pings overlap, so a late reply brings an older view back, and the server deletes its data.",
        (
            Edit(REPLICA, "if view.viewnum > self.view.viewnum:", "if view.viewnum != self.view.viewnum:"),
            Edit(
                SERVER,
                "await every(self.host, PING_INTERVAL, self.ping)",
                """
                while True:
                    self.host.spawn(self.ping())
                    await self.host.sleep(PING_INTERVAL)
                """,
            ),
            Edit(
                SERVER,
                "view = await self._pings[number].call(self.viewserver, Ping(self.host.name, number), PING_TIMEOUT)",
                "view = await self.host.call(self.viewserver, Ping(self.host.name, number), timeout=1.0)",
            ),
        ),
        ("test_late_replies_to_pings", "test_lost_pings"),
    ),
    Mistake(
        "",
        "a primary tries to reach its backup without a pause",
        "It keeps the network and itself busy.",
        (
            Edit(
                SERVER,
                """
                if not isinstance(reply, Accepted | NotSynced):
                    await self.host.sleep(RETRY_PAUSE)
                """,
                "",
            ),
        ),
        ("test_few_calls", "test_primary_keeps_trying"),
    ),
    Mistake(
        "",
        "a clerk tries again without a pause",
        "It keeps the network and the view service busy.",
        (
            Edit(
                CLERK,
                """
                await self.host.sleep(pause)
                """,
                """
                await self.host.sleep(0.0)
                """,
            ),
        ),
        ("test_long_outage", "test_clerk_keeps_trying"),
    ),
    Mistake(
        "",
        "the pauses of a clerk double for ever",
        "After a long outage, the clerk sleeps for about as long again.",
        (
            Edit(
                CLERK,
                """
                pause = min(2 * pause, PING_INTERVAL)
                """,
                """
                pause = 2 * pause
                """,
            ),
        ),
        ("test_long_outage",),
    ),
    Mistake(
        "",
        "the primary gives up a backup that is silent for four seconds",
        "The primary answers an operation that its backup may never get.",
        (
            Edit(
                SERVER,
                """
                    reply = await retries.call(view.backup, requests[0], timeout=PEER_TIMEOUT)
                except CallFailed:
                    reply = None
                """,
                """
                    if getattr(self, "given_up", None) == view:
                        return True
                    began = self.host.now()
                    reply = await self.host.call(view.backup, requests[0], timeout=4.0)
                except CallFailed:
                    reply = None
                    if self.host.now() - began > 3.9:
                        self.given_up = view
                """,
            ),
        ),
        ("test_silent_backup",),
    ),
]

CORNERS = [
    Mistake(
        "",
        "the missing first primary is taken for dead",
        "If the first Ping comes late, there is a view without a primary before it.",
        (
            Edit(
                VIEWS,
                "self._advance()",
                """
                self.ticks = getattr(self, "ticks", 0) + 1
                if self.ticks == DEAD_TICKS and not self.view.primary:
                    self.view = View(1, "", "")
                self._advance()
                """,
            ),
        ),
        ("test_late_first_ping",),
    ),
    Mistake(
        "",
        "the restart of a backup is forgotten while the primary is silent",
        "No new view tells the primary to send the data again.",
        (Edit(VIEWS, "if restarted == backup or self._backup_has_restarted:", "if restarted == backup:"),),
        ("test_short_orders",),
    ),
    Mistake(
        "",
        "a silent backup is dropped when the primary restarts",
        "The only server with the data can never become primary.",
        (
            Edit(
                VIEWS,
                "elif backup:",
                """
                elif restarted == primary and backup not in self._servers:
                    backup = ""
                elif backup:
                """,
            ),
        ),
        ("test_short_orders",),
    ),
    Mistake(
        "",
        "a Get of an unknown key needs no backup",
        "A replaced primary denies a key that the new primary has written.",
        (
            Edit(
                SERVER,
                "key = request.key if isinstance(request, Read) else (request.client, request.seq)",
                """
                if isinstance(request, Read) and request.key not in self.replica.values:
                    return Value("")
                key = request.key if isinstance(request, Read) else (request.client, request.seq)
                """,
            ),
        ),
        ("test_pings_that_hang", "test_sweep_of_a_get"),
    ),
    Mistake(
        "",
        "a late reply to Ping(0) counts for the acknowledgement",
        "The first primary answers, restarts, and serves view 1 again without its data.",
        (
            Edit(
                SERVER,
                "view = await self._pings[number].call(self.viewserver, Ping(self.host.name, number), PING_TIMEOUT)",
                "view = await self._pings[0].call(self.viewserver, Ping(self.host.name, number), PING_TIMEOUT)",
            ),
            Edit(
                SERVER,
                "self._pings.clear()",
                """
                if number:
                    self._pings.clear()
                """,
            ),
        ),
        ("test_restart_before_acknowledgement",),
    ),
]

MISTAKES = [*VIEW_SERVICE, *FORWARDING, *TRANSFER, *DUPLICATES, *CLERKS, *LATE_AND_COSTLY, *CORNERS]
