"""Mistakes in the sharded key/value service, and the graded tests that have to notice them."""

from labs.testing import Edit, Mistake

CORE = "shardkv/core.py"
SERVER = "shardkv/server.py"
CLERK = "shardkv/clerk.py"
NEWS = "shardmaster/clerk.py"

SERVED_WHEN_EXECUTED = """
if holding.state != "serving":
    return WrongGroup()
"""
SERVED_WHEN_ASKED = Edit(
    SERVER,
    """
    if self._leads() and self.group.holding(request.op.key).state != "serving":
        return WrongGroup()
    """,
    "",
)
LEAVE_IT_TO_THE_LEADER = Edit(SERVER, "if self.host.now() > end:\n    break", "")
FOLLOW_ALONE = (
    Edit(SERVER, "if not await self._is_my_turn(self.group.gid):\n    return", ""),
    Edit(SERVER, "await self.rsm.submit(NextConfig(config))", "self.apply(NextConfig(config))"),
)

SERVING = [
    Mistake(
        "SK2",
        "who serves a shard is asked when a request comes, and not when it is executed",
        "The group may give up the shard in between, and then the write is lost.",
        (Edit(CORE, SERVED_WHEN_EXECUTED, ""),),
        (
            "test_requests_behind_a_configuration",
            "test_shared_keys_evil",
            "test_concurrent_moves_unreliable",
            "test_server_slept_while_its_shard_moved",
        ),
    ),
    Mistake(
        "SK3",
        "nobody asks who serves a shard",
        "Every group executes every request.",
        (Edit(CORE, SERVED_WHEN_EXECUTED, ""), SERVED_WHEN_ASKED),
        ("test_concurrent_moves", "test_untouched_shards_go_on", "test_wrong_group_leaves_no_trace", "test_one_group"),
    ),
    Mistake(
        "SK4",
        "a group goes on serving what it hands over",
        "What is written during the handover does not reach the new group.",
        (
            Edit(CORE, 'if holding.state != "serving":', 'if holding.state not in ("serving", "leaving"):'),
            SERVED_WHEN_ASKED,
        ),
        ("test_untouched_shards_go_on", "test_last_group_leaves"),
    ),
    Mistake(
        "SK18",
        "a request that is refused is noted as executed",
        "The retry is answered, but never executed.",
        (
            Edit(
                CORE,
                SERVED_WHEN_EXECUTED,
                """
                if holding.state != "serving":
                    holding.newest[op.client] = op.seq
                    return WrongGroup()
                """,
            ),
            SERVED_WHEN_ASKED,
        ),
        ("test_wrong_group_leaves_no_trace", "test_concurrent_moves", "test_lagging_server_hands_nothing_over"),
    ),
    Mistake(
        "SK20",
        "no duplicate is recognised",
        "A retry is executed again.",
        (Edit(CORE, "newest = self.newest.get(op.client, 0)", "newest = 0"),),
        ("test_concurrent_moves_unreliable", "test_retry_where_the_shard_has_moved"),
    ),
    Mistake(
        "SK23",
        "a Get is answered from what the server has",
        "The server may not know yet that the shard has moved.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "get" and self.group.holding(request.op.key).state == "serving":
                    return self.group.execute(request.op)
                return self.ops.execute(request)
                """,
            ),
        ),
        (
            "test_cut_off_server_of_the_old_group",
            "test_server_slept_while_its_shard_moved",
            "test_nobody_serves_at_first",
        ),
    ),
    Mistake(
        "SK24",
        "a Get whose shard was given up meanwhile finds nothing there",
        "The clerk gets an empty string instead of a refusal.",
        (
            Edit(CORE, 'if holding.state != "serving":', 'if holding.state != "serving" and op.kind != "get":'),
            SERVED_WHEN_ASKED,
        ),
        ("test_shared_keys", "test_basic_join_leave"),
    ),
    Mistake(
        "",
        "nothing is served while something is on its way",
        "A group that does not answer also stops the groups that wait for it.",
        (
            Edit(
                CORE,
                'if holding.state != "serving":',
                'if any(each.state not in ("serving", "gone") for each in self.holdings) or holding.state == "gone":',
            ),
        ),
        ("test_untouched_shards_go_on", "test_served_as_they_arrive"),
    ),
    Mistake(
        "",
        "a shard is found by its key's first character",
        "Groups and clerks agree with each other, but all other code computes another shard.",
        (
            Edit(
                CORE,
                "return self.holdings[shard_of(key, len(self.holdings))]",
                "return self.holdings[ord(key[0]) % len(self.holdings) if key else 0]",
            ),
            Edit(
                CORE,
                "holding = self.holdings[shard_of(op.key, len(self.holdings))]",
                "holding = self.holding(op.key)",
            ),
            Edit(
                CLERK,
                "gid = self._config.shards[shard_of(key, len(self._config.shards))]",
                "gid = self._config.shards[ord(key[0]) % len(self._config.shards) if key else 0]",
            ),
        ),
        ("test_any_key",),
    ),
]

CONFIGURATIONS = [
    Mistake(
        "",
        "the master carries out only the first Join",
        "No shard ever moves, so the groups never have to hand one over.",
        (
            Edit(
                "shardmaster/core.py",
                "current = self.configs[-1]",
                """
                current = self.configs[-1]
                if current.groups:
                    return
                """,
            ),
        ),
        ("test_shards_really_move",),
    ),
    Mistake(
        "",
        "the master gives no shards to a group that joins later",
        "The configuration names all groups, but the first one keeps all shards.",
        (
            Edit(
                "shardmaster/core.py",
                "had = Counter(shards)",
                """
                if set(shards) <= set(gids):
                    return list(shards)
                had = Counter(shards)
                """,
            ),
        ),
        ("test_shards_really_move",),
    ),
    Mistake(
        "",
        "the master ignores Move",
        "The clients move shards while they write, but no shard ever moves.",
        (Edit("shardmaster/core.py", "shards[op.number] = op.gid", "pass"),),
        ("test_untouched_shards_go_on",),
    ),
    Mistake(
        "SK1",
        "each server follows the configurations by itself, outside of the log",
        "Each server has another order of operations and configurations.",
        FOLLOW_ALONE,
        (
            "test_server_that_missed_configurations",
            "test_shared_keys",
            "test_concurrent_moves",
            "test_clerks_find_those_who_can",
        ),
    ),
    Mistake(
        "SK11",
        "a server hands over what it has itself",
        "It may have missed the last writes.",
        (*FOLLOW_ALONE, Edit(SERVER, "await self.rsm.submit(Begin(num, shard))", "self.apply(Begin(num, shard))")),
        ("test_lagging_server_hands_nothing_over",),
    ),
    Mistake(
        "SK21",
        "a group goes straight to the newest configuration",
        "If another group had a shard in between, it is never asked for it.",
        (
            Edit(
                SERVER,
                "while (config := await self._masters.get(self.group.config.num + 1)) is not None:",
                "while (config := await self._masters.get(-1)) is not None:",
            ),
            Edit(CORE, "config.num == self.config.num + 1", "config.num > self.config.num"),
        ),
        ("test_changes_pile_up", "test_concurrent_moves"),
    ),
    Mistake(
        "SK28",
        "the next configuration is followed while shards are still to come",
        "The missing shards arrive too late.",
        (Edit(CORE, "and not self.arriving()", ""),),
        ("test_changes_without_a_pause", "test_concurrent_moves"),
    ),
    Mistake(
        "",
        "a group takes back what it has begun to give away",
        "Two groups have the shard.",
        (
            Edit(
                CORE,
                "and not any(holding.begun and self._is_ours(config, shard) "
                "for shard, holding in enumerate(self.holdings))",
                "",
            ),
        ),
        ("test_shard_returns_at_once",),
    ),
    Mistake(
        "",
        "a shard that nobody is to have is thrown away",
        "The data is lost when the last group leaves.",
        (
            Edit(
                CORE,
                """
                holding.to = to
                self._set(shard, "leaving")
                """,
                """
                holding.to = to
                self._set(shard, "leaving")
                if to == _nobody:
                    self.holdings[shard] = _nothing(self.config.num)
                """,
            ),
        ),
        ("test_last_group_leaves",),
    ),
    Mistake(
        "",
        "the state for those that were away has no configuration",
        "A restarted server knows neither its group's shards nor the next configuration.",
        (
            Edit(
                CORE,
                "self.config, self.holdings = _states.decode(state)",
                "_, self.holdings = _states.decode(state)",
            ),
        ),
        ("test_server_without_memory",),
    ),
    Mistake(
        "",
        "one master is asked, and no other",
        "It may be dead, or cut off from the other masters.",
        (
            Edit(
                NEWS,
                "self._servers = cycle(host.random.sample(servers, len(servers)))",
                "self._servers = cycle(servers[:1])",
            ),
        ),
        ("test_master_cut_off", "test_masters_sleep_and_die", "test_one_group"),
    ),
    Mistake(
        "",
        "a clerk asks the masters before each operation",
        "The masters slow down every operation, and if they fail, nothing works.",
        (
            Edit(
                CLERK,
                "route = ELSEWHERE",
                """
                route = ELSEWHERE
                while (config := await self._masters.get(-1)) is None:
                    await self.host.sleep(LAST_PAUSE)
                self._config = config
                """,
            ),
        ),
        ("test_no_master_is_needed", "test_clerk_remembers_the_configuration"),
    ),
    Mistake(
        "",
        "a clerk waits for the masters after a failed try",
        "If the masters are down, one lost message stops the clerk, although it knows the right group.",
        (
            Edit(
                CLERK,
                "config = await self._masters.get(-1)",
                """
                while (config := await self._masters.get(-1)) is None:
                    await self.host.sleep(LAST_PAUSE)
                """,
            ),
        ),
        ("test_clerk_retries_without_masters",),
    ),
]

HANDOVERS = [
    Mistake(
        "SK5",
        "a group gives nothing away while it waits for something itself",
        "Two groups that exchange shards wait for each other.",
        (
            Edit(
                CORE,
                'if holding.state == "leaving" and holding.to != _nobody',
                'if holding.state == "leaving" and holding.to != _nobody and not self.arriving()',
            ),
        ),
        ("test_changes_pile_up", "test_groups_give_to_each_other"),
    ),
    Mistake(
        "SK7",
        "a shard is confirmed before it is in the log",
        "The old group deletes the shard. If the new owner dies now, the data is lost.",
        (
            Edit(SERVER, "self._at_work: set[str] = set()", "self._at_work: set[str] = set()\nself._taken = set()"),
            Edit(
                SERVER,
                "return self.ops.execute(request) if isinstance(answer, Awaited) else answer",
                """
                self.rsm.submit(request.op)
                self._taken.add((request.op.num, request.op.shard))
                return Settled()
                """,
            ),
            Edit(
                SERVER,
                "return self.group.answer(request.gid, request.num, request.shard)",
                """
                if (request.num, request.shard) in self._taken:
                    return Settled()
                return self.group.answer(request.gid, request.num, request.shard)
                """,
            ),
        ),
        ("test_kept_until_received", "test_late_data_of_a_shard"),
    ),
    Mistake(
        "SK8",
        "a shard is handed over once, whatever comes of it",
        "If the other group misses the message, it waits for the shard forever.",
        (
            Edit(
                SERVER,
                """
                pause = FIRST_PAUSE
                while (handover := self.group.handover(num, shard)) is not None:
                """,
                """
                pause = FIRST_PAUSE
                for _ in range(3):
                    if (handover := self.group.handover(num, shard)) is None:
                        break
                """,
            ),
            Edit(SERVER, "self._at_work.discard(name)", "if 'hand' not in name:\n    self._at_work.discard(name)"),
            LEAVE_IT_TO_THE_LEADER,
        ),
        ("test_untouched_shards_go_on", "test_changes_pile_up", "test_basic_join_leave"),
    ),
    Mistake(
        "SK9",
        "only the first server of the other group is asked",
        "That server may be dead or cut off.",
        (
            Edit(
                SERVER,
                "reply = await self._giver.call(server, request, timeout=PART_TIMEOUT)",
                "reply = await self._giver.call(servers[0], request, timeout=PART_TIMEOUT)",
            ),
        ),
        (
            "test_dead_replicas",
            "test_kept_until_received",
            "test_receiver_without_one",
            "test_clerks_find_those_who_can",
        ),
    ),
    Mistake(
        "SK10",
        "all servers of the other group have to confirm",
        "If one server is dead, the old group can never delete the shard.",
        (
            Edit(
                SERVER,
                "reply = await self._ask(handover, Offer(handover.to.gid, num, shard))",
                """
                for server in handover.to.servers:
                    try:
                        reply = await self.host.call(server, Offer(handover.to.gid, num, shard), timeout=PART_TIMEOUT)
                    except CallFailed:
                        reply = None
                        break
                """,
            ),
        ),
        ("test_dead_replicas", "test_receiver_without_one", "test_clerks_find_those_who_can"),
    ),
    Mistake(
        "SK12",
        "nobody asks whether the other group is in the configuration",
        "A shard that comes too early is not accepted, but the old group deletes it.",
        (
            Edit(CORE, "if gid != self.gid or self.config.num < num:", "if gid != self.gid:"),
            Edit(SERVER, "if isinstance(reply, Awaited) and not handover.begun:", "if not handover.begun:"),
        ),
        ("test_kept_until_received", "test_concurrent_moves", "test_basic_join_leave"),
    ),
    Mistake(
        "SK13",
        "a shard that does not come soon is taken for empty",
        "When the shard arrives later, it is ignored.",
        (
            Edit(SERVER, "self._at_work: set[str] = set()", "self._at_work: set[str] = set()\nself._waiting = {}"),
            Edit(
                SERVER,
                "for handover in self.group.handovers():",
                """
                for shard, holding in enumerate(self.group.holdings):
                    since = self._waiting.setdefault((shard, holding.since), self.host.now())
                    if holding.state == "arriving" and self.host.now() - since > 0.5:
                        self.rsm.submit(Part(holding.since, shard, b"\\x92\\x80\\x80", 0, 0))
                for handover in self.group.handovers():
                """,
            ),
        ),
        (
            "test_untouched_shards_go_on",
            "test_served_as_they_arrive",
            "test_kept_until_received",
            "test_lagging_server_hands_nothing_over",
        ),
    ),
    Mistake(
        "SK14",
        "all that a group has is sent with each shard",
        "Groups get copies of keys that do not belong to them.",
        (
            Edit(
                CORE,
                "return cut(handover.num, handover.shard, holding)",
                """
                values = {key: value for each in self.holdings for key, value in each.values.items()}
                return cut(handover.num, handover.shard, msgspec.structs.replace(holding, values=values))
                """,
            ),
        ),
        ("test_moved_shards_are_deleted",),
    ),
    Mistake(
        "SK15",
        "the duplicate table stays behind when a shard moves",
        "A retry is executed again by the new group.",
        (
            Edit(
                CORE,
                "return cut(handover.num, handover.shard, holding)",
                "return cut(handover.num, handover.shard, msgspec.structs.replace(holding, newest={}))",
            ),
        ),
        ("test_retry_where_the_shard_has_moved", "test_late_request_after_return"),
    ),
    Mistake(
        "SK16",
        "the duplicate table that comes with a shard replaces all that was known",
        "A retry for another shard is executed again.",
        (
            Edit(
                CORE,
                "holding.newest.update(newest)",
                """
                for each in self.holdings:
                    each.newest = newest
                """,
            ),
        ),
        ("test_arriving_notes_replace_none", "test_retry_where_the_shard_has_moved"),
    ),
    Mistake(
        "SK22",
        "a piece of a shard is taken whenever it comes",
        "If it arrives a second time after new writes, the old values come back.",
        (
            Edit(
                CORE,
                "if not self.awaits(part.num, part.shard):",
                'if self.holdings[part.shard].state not in ("arriving", "serving"):',
            ),
        ),
        ("test_late_data_of_a_shard",),
    ),
    Mistake(
        "SK25",
        "what was handed over is kept and served",
        "Two groups serve the same shard.",
        (
            Edit(CORE, 'if holding.state != "serving":', 'if holding.state not in ("serving", "leaving"):'),
            SERVED_WHEN_ASKED,
            Edit(CORE, "if holding.begun and holding.since == entry.num:", "if False:"),
        ),
        ("test_moved_shards_are_deleted",),
    ),
    Mistake(
        "",
        "what was handed over is kept",
        "The data is never used again, and never deleted.",
        (Edit(CORE, "if holding.begun and holding.since == entry.num:", "if False:"),),
        ("test_moved_shards_are_deleted", "test_memory_of_moved_shards"),
    ),
    Mistake(
        "",
        "a shard is served when its first part has come",
        "The other parts are still missing.",
        (Edit(CORE, "if len(holding.values) == part.keys and len(holding.newest) == part.clients:", "if True:"),),
        ("test_giver_without_one", "test_receiver_without_one"),
    ),
    Mistake(
        "",
        "only the one who leads hands over, dead or alive",
        "If it dies, the move does not continue until a client writes to the group.",
        (LEAVE_IT_TO_THE_LEADER,),
        ("test_giver_without_one", "test_cut_off_server_of_the_old_group"),
    ),
    Mistake(
        "",
        "a shard is deleted whenever the other group once had it",
        "A late message of an earlier move deletes the only copy.",
        (Edit(CORE, "if holding.begun and holding.since == entry.num:", "if holding.begun:"),),
        ("test_late_messages_of_a_move",),
    ),
    Mistake(
        "",
        "a group hands over one shard at a time",
        "If one group is cut off during the handover, all others have to wait.",
        (Edit(SERVER, "async with self._giving[tuple(handover.to.servers)]:", "async with self._giving[()]:"),),
        ("test_group_is_switched_off",),
    ),
    Mistake(
        "",
        "a shard is said to be gone when it has been sent",
        "The old group is then switched off too early, and the data is lost.",
        (
            Edit(
                CORE,
                "Shard(shard, holding.state, holding.since, len(holding.values))",
                """
                Shard(
                    shard,
                    "gone" if holding.begun else holding.state,
                    holding.since,
                    0 if holding.begun else len(holding.values),
                )
                """,
            ),
        ),
        ("test_group_is_switched_off",),
    ),
    Mistake(
        "",
        "the masters are asked almost without a pause",
        "They have no news, and no time for other requests.",
        (Edit(SERVER, "LOOK_INTERVAL: Final = 0.1", "LOOK_INTERVAL: Final = 0.0001"),),
        ("test_pauses_between_questions",),
    ),
    Mistake(
        "",
        "a handover is tried again without a pause",
        "An unreachable group causes as much work as one that answers.",
        (
            Edit(
                SERVER,
                """
                else:
                    await self.host.sleep(pause)
                    pause = min(2 * pause, LAST_PAUSE)
                """,
                """
                else:
                    await self.host.sleep(0.0001)
                """,
            ),
        ),
        ("test_pauses_between_questions",),
    ),
    Mistake(
        "",
        "the state for those that were away has no duplicate table",
        "A restarted server executes a retry again.",
        (
            Edit(
                CORE,
                "self.config, self.holdings = _states.decode(state)",
                """
                self.config, self.holdings = _states.decode(state)
                for holding in self.holdings:
                    holding.newest = {}
                """,
            ),
        ),
        ("test_server_without_memory",),
    ),
]

CLERKS = [
    Mistake(
        "SK19",
        "what was refused is asked again as a new request",
        "If it was executed before the shard moved, it is executed again.",
        (
            Edit(
                CLERK,
                "config = await self._masters.get(-1)",
                """
                if isinstance(reply, WrongGroup):
                    op = Op(kind, self.client, next(self._numbers), key, value)
                config = await self._masters.get(-1)
                """,
            ),
        ),
        ("test_retry_where_the_shard_has_moved", "test_concurrent_moves_unreliable"),
    ),
    Mistake(
        "",
        "a clerk stays with one server of a group",
        "That server may be dead.",
        (Edit(CLERK, "self._asked[gid] = (asked + 1) % len(servers)", "pass"),),
        ("test_dead_replicas", "test_any_server_may_die", "test_server_is_cut_off_after_answering"),
    ),
    Mistake(
        "",
        "a clerk tries again without a pause",
        "This keeps the servers busy that could answer it.",
        (
            Edit(
                CLERK,
                "await self.host.sleep(pause * (0.5 + self.host.random.random()))",
                "await self.host.sleep(0.0)",
            ),
        ),
        ("test_pauses_between_questions",),
    ),
    Mistake(
        "",
        "a clerk's pauses double for ever",
        "After an outage of a minute it waits for another minute.",
        (Edit(CLERK, "pause = min(2 * pause, LAST_PAUSE)", "pause = 2 * pause"),),
        ("test_pauses_between_questions",),
    ),
    Mistake(
        "",
        "a clerk waits half a minute for a reply",
        "If one server hangs, the clerk does not ask the two others for too long.",
        (Edit(CLERK, "OPERATION_TIMEOUT: Final = 1.0", "OPERATION_TIMEOUT: Final = 30.0"),),
        ("test_clerks_find_those_who_can", "test_one_group"),
    ),
    Mistake(
        "",
        "a clerk stays with a server that refuses",
        "That server may be cut off from its group, and behind the others.",
        (Edit(CLERK, "elif reply is None or isinstance(reply, WrongGroup):", "elif reply is None:"),),
        ("test_clerks_find_those_who_can",),
    ),
    Mistake(
        "",
        "the clerk takes the number of shards for a constant",
        "It asks the wrong group forever.",
        (
            Edit(
                CLERK,
                "gid = self._config.shards[shard_of(key, len(self._config.shards))]",
                "gid = self._config.shards[shard_of(key, 10) % len(self._config.shards)]",
            ),
        ),
        ("test_groups_of_any_size",),
    ),
    Mistake(
        "",
        "a clerk is known by its name",
        "After a restart, its requests are taken for duplicates.",
        (Edit(CLERK, "self.client = host.random.getrandbits(62)", "self.client = sum(host.name.encode())"),),
        ("test_retry_after_several_moves", "test_one_group"),
    ),
    Mistake(
        "",
        "no pause when the new group is not ready for a shard",
        "Group 2 cannot reach the masters, and a shard moves to it. Until it knows that, group 1 asks without a pause.",
        (
            Edit(
                "shardkv/server.py",
                """
                else:
                    await self.host.sleep(pause)
                    pause = min(2 * pause, LAST_PAUSE)
                """,
                """
                elif reply is None:
                    await self.host.sleep(pause)
                    pause = min(2 * pause, LAST_PAUSE)
                """,
            ),
        ),
        ("test_pauses_between_questions",),
    ),
    Mistake(
        "",
        "a clerk looks for a newer configuration before each operation",
        "A clerk that does hundreds of Gets in a second sends as many requests to the masters.",
        (
            Edit(
                "shardkv/clerk.py",
                """
        route = ELSEWHERE
        pause = FIRST_PAUSE
                """,
                """
        route = ELSEWHERE
        pause = FIRST_PAUSE
        await self._masters.get(-1)
                """,
            ),
        ),
        ("test_clerk_remembers_the_configuration",),
    ),
]

CORNERS = [
    Mistake(
        "",
        "a Get of an unknown key is answered by the server alone",
        "A server that has missed a move denies a key that the new group has written.",
        (
            Edit(
                SERVER,
                'if self._leads() and self.group.holding(request.op.key).state != "serving":',
                """
                holding = self.group.holding(request.op.key)
                if request.op.kind == "get" and holding.state == "serving" and request.op.key not in holding.values:
                    return self.group.execute(request.op)
                if self._leads() and holding.state != "serving":
                """,
            ),
        ),
        ("test_cut_off_server_of_the_old_group", "test_nobody_serves_at_first"),
    ),
    Mistake(
        "",
        "a clerk's entry stays only with the shard that it wrote last",
        "A late copy of its earlier write is executed again when that shard has returned to its old group.",
        (
            Edit(
                CORE,
                "holding.newest[op.client] = op.seq",
                """
                for other in self.holdings:
                    if other.state == "serving":
                        other.newest.pop(op.client, None)
                holding.newest[op.client] = op.seq
                """,
            ),
        ),
        ("test_clerk_goes_on_before_its_copy_arrives",),
    ),
    Mistake(
        "",
        "a Get reads its value after the log has moved on",
        "A server that applies the Get and the deletion of its shard at once returns an empty value.",
        (
            Edit(
                SERVER,
                """
                if self._leads() and self.group.holding(request.op.key).state != "serving":
                    return WrongGroup()
                return self.ops.execute(request)
                """,
                """
                async def get():
                    reply = await self.rsm.submit(request.op)
                    if isinstance(reply, WrongGroup):
                        return reply
                    return type(reply)(self.group.holding(request.op.key).values.get(request.op.key, ""))

                return get() if request.op.kind == "get" else self.ops.execute(request)
                """,
            ),
        ),
        ("shardkv::test_sweep_of_a_get",),
    ),
]

MISTAKES = [*SERVING, *CONFIGURATIONS, *HANDOVERS, *CLERKS, *CORNERS]
