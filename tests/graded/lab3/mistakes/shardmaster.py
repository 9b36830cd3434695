"""Mistakes in the shard master, and the graded tests that have to notice them."""

from labs.testing import Edit, Mistake

CORE = "shardmaster/core.py"
SERVER = "shardmaster/server.py"
CLERK = "shardmaster/clerk.py"

SHARING = [
    Mistake(
        "SM1",
        "ties are broken by where a group lies in memory",
        "Each replica has another order, as with a map in Go, so their configurations differ.",
        (
            Edit(
                CORE,
                "groups = sorted(gids, key=lambda gid: (-had[gid], gid))",
                "groups = sorted(gids, key=lambda gid: (-had[gid], id(gids[gid])))",
            ),
        ),
        ("test_masters_break_ties_alike", "test_configurations_of_a_restarted_master"),
    ),
    Mistake(
        "SM2",
        "shards are dealt out anew each time",
        "The result is even, but nearly every shard moves.",
        (
            Edit(
                CORE,
                "takers = iter([gid for gid in groups for _ in range(room[gid])])",
                """
                groups.sort()
                new = [groups[shard % len(groups)] for shard in range(len(shards))]
                takers = iter(groups)
                """,
            ),
        ),
        ("test_fewest_moves", "test_more_groups_than_shards"),
    ),
    Mistake(
        "SM2",
        "who gets one more shard is decided by number",
        "A shard moves only because another group should have the larger share.",
        (Edit(CORE, "groups = sorted(gids, key=lambda gid: (-had[gid], gid))", "groups = sorted(gids)"),),
        ("test_fewest_moves", "test_fewest_moves_after_moves"),
    ),
    Mistake(
        "SM3",
        "Leave gives all shards to one group",
        "The shards are not shared evenly.",
        (
            Edit(
                CORE,
                """
                del groups[op.gid]
                shards = rebalance(shards, groups)
                """,
                """
                del groups[op.gid]
                shards = [min(groups, default=NOBODY) if gid == op.gid else gid for gid in shards]
                """,
            ),
        ),
        ("test_fewest_moves", "test_more_groups_than_shards"),
    ),
    Mistake(
        "SM4",
        "Leave leaves shards with nobody",
        "These shards have no group until the next Join.",
        (
            Edit(
                CORE,
                """
                del groups[op.gid]
                shards = rebalance(shards, groups)
                """,
                """
                del groups[op.gid]
                shards = [NOBODY if gid == op.gid else gid for gid in shards]
                """,
            ),
        ),
        ("test_basic", "test_fewest_moves"),
    ),
    Mistake(
        "SM5",
        "one group gets all that does not divide evenly",
        "It has two shards more than another.",
        (
            Edit(
                CORE,
                "room = {gid: share + (place < more) for place, gid in enumerate(groups)}",
                "room = {gid: share + (more if place == 0 else 0) for place, gid in enumerate(groups)}",
            ),
        ),
        ("test_concurrent_and_failure", "test_fewest_moves"),
    ),
    Mistake(
        "SM13",
        "the share is computed though there is no group",
        "When the last group leaves, every master divides by zero.",
        (
            Edit(
                CORE,
                """
                if not groups:
                    return [NOBODY] * len(shards)
                share, more = divmod(len(shards), len(groups))
                """,
                "share, more = divmod(len(shards), len(groups))",
            ),
        ),
        ("test_no_group_is_left",),
    ),
    Mistake(
        "SM14",
        "groups without shards are forgotten when a group leaves",
        "If there are more groups than shards, groups without shards never get any.",
        (
            Edit(
                CORE,
                """
                del groups[op.gid]
                shards = rebalance(shards, groups)
                """,
                """
                del groups[op.gid]
                shards = rebalance(shards, [gid for gid in groups if gid in shards])
                """,
            ),
        ),
        ("test_more_groups_than_shards",),
    ),
    Mistake(
        "",
        "shares are taken for even before a Join",
        "If a Move has made the shares uneven, they are still uneven after the Join.",
        (
            Edit(
                CORE,
                """
                groups = dict(sorted({**groups, op.gid: op.servers}.items()))
                shards = rebalance(shards, groups)
                """,
                """
                groups = dict(sorted({**groups, op.gid: op.servers}.items()))
                for _ in range(len(shards) // len(groups)):
                    most = max(groups, key=lambda gid: (shards.count(gid), gid))
                    shards[shards.index(most if most in shards else NOBODY)] = op.gid
                shards = [op.gid if gid == NOBODY else gid for gid in shards]
                """,
            ),
        ),
        ("test_fewest_moves_after_moves",),
    ),
]

CONFIGURATIONS = [
    Mistake(
        "SM6",
        "configurations share the map of groups",
        "A later change also changes earlier configurations.",
        (
            Edit(
                CORE,
                "shards, groups = list(current.shards), dict(current.groups)",
                "shards, groups = list(current.shards), current.groups",
            ),
        ),
        ("test_historical_queries",),
    ),
    Mistake(
        "SM17",
        "a configuration is changed after it was made",
        "A Move changes the newest configuration instead of making one.",
        (
            Edit(
                CORE,
                "shards, groups = list(current.shards), dict(current.groups)",
                "shards, groups = current.shards, dict(current.groups)",
            ),
        ),
        ("test_fewest_moves_after_moves",),
    ),
    Mistake(
        "SM7",
        "Move balances again",
        "The shard moves as requested, but others move, too.",
        (
            Edit(
                CORE,
                "shards[op.number] = op.gid",
                """
                shards[op.number] = op.gid
                shards = rebalance(shards, groups)
                """,
            ),
        ),
        ("test_repeated_join_and_leave", "test_fewest_moves_after_moves"),
    ),
    Mistake(
        "SM10",
        "Join of a group that is there shares out again",
        "Only the group's servers should change, but earlier Moves are undone.",
        (
            Edit(
                CORE,
                'if op.kind == "join" and op.gid not in groups:',
                'if op.kind == "join":',
            ),
        ),
        ("test_repeated_join_and_leave",),
    ),
    Mistake(
        "SM10",
        "what changes nothing makes a configuration, too",
        "Every group has to process it, and clients may take it for the result of their own change.",
        (
            Edit(
                CORE,
                "if (shards, groups) != (current.shards, current.groups):",
                "if op:",
            ),
        ),
        ("test_repeated_join_and_leave", "test_move_to_nowhere"),
    ),
    Mistake(
        "SM12",
        "Leave of a group that is not there stops the master",
        "All masters stop, because all of them execute it.",
        (
            Edit(
                CORE,
                'elif op.kind == "leave" and op.gid in groups:',
                'elif op.kind == "leave":',
            ),
        ),
        ("test_basic", "test_repeated_join_and_leave"),
    ),
    Mistake(
        "SM15",
        "a group that comes again gets the servers that it once had",
        "The old servers may no longer exist.",
        (
            Edit(
                CORE,
                "groups = dict(sorted({**groups, op.gid: op.servers}.items()))",
                """
                old = [config.groups[op.gid] for config in self.configs if op.gid in config.groups]
                groups = dict(sorted({**groups, op.gid: [*old, op.servers][0]}.items()))
                """,
            ),
        ),
        ("test_group_comes_again",),
    ),
    Mistake(
        "SM18",
        "Move to a group that does not exist",
        "The shard belongs to a group without servers.",
        (
            Edit(
                CORE,
                'elif op.kind == "move" and op.gid in groups and 0 <= op.number < len(shards):',
                'elif op.kind == "move" and 0 <= op.number < len(shards):',
            ),
        ),
        ("test_move_to_nowhere",),
    ),
    Mistake(
        "",
        "Move of a shard that does not exist",
        "All masters stop, or the last shard moves if the number is below 0.",
        (
            Edit(
                CORE,
                'elif op.kind == "move" and op.gid in groups and 0 <= op.number < len(shards):',
                'elif op.kind == "move" and op.gid in groups:',
            ),
        ),
        ("test_move_to_nowhere",),
    ),
    Mistake(
        "",
        "the number of shards is a constant",
        "Masters that are started with another number still have ten shards.",
        (Edit(SERVER, "self.configurations = Configurations(shards)", "self.configurations = Configurations(10)"),),
        ("test_number_of_shards",),
    ),
]

QUERIES = [
    Mistake(
        "SM8",
        "Query is answered by the master alone",
        "It may have missed changes that others have already confirmed.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "query":
                    return self.configurations.apply(request.op)
                return self.ops.execute(request)
                """,
            ),
        ),
        ("test_fresh_query", "test_minority_waits", "test_fresh_query_after_a_partition", "test_master_that_slept"),
    ),
    Mistake(
        "SM8",
        "a Query beyond the newest is answered by the master alone",
        "The master may be behind. Only Query(-1) goes through the log.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "query" and request.op.number != -1:
                    return self.configurations.apply(request.op)
                return self.ops.execute(request)
                """,
            ),
        ),
        ("test_query_beyond_the_newest",),
    ),
    Mistake(
        "SM11",
        "Query beyond the newest gives configuration 0",
        "For a number that is too high, Query should return the newest configuration.",
        (
            Edit(
                CORE,
                "return Found(self.find(op.number) or self.configs[-1])",
                "return Found(self.find(op.number) or self.configs[-1 if op.number == -1 else 0])",
            ),
        ),
        ("test_query_beyond_the_newest",),
    ),
]

ONCE = [
    Mistake(
        "SM16",
        "a master recognises no duplicate",
        "A repeated Join, Leave or Move undoes later changes.",
        (
            Edit(
                CORE,
                'return op.kind != "query" and op.seq <= self.newest.get(op.client, 0)',
                "return False",
            ),
        ),
        (
            "test_late_retry_of_a_move",
            "test_late_retries_of_join_and_leave",
            "test_doubled_moves",
            "test_two_masters_propose_one_move",
            "test_many_clerks_evil",
            "test_masters_in_a_storm",
        ),
    ),
    Mistake(
        "SM16",
        "duplicates of Join and Leave are thought to be harmless",
        "A repeated Join brings back a group that has left.",
        (
            Edit(
                CORE,
                'return op.kind != "query" and op.seq <= self.newest.get(op.client, 0)',
                'return op.kind == "move" and op.seq <= self.newest.get(op.client, 0)',
            ),
        ),
        ("test_late_retries_of_join_and_leave",),
    ),
    Mistake(
        "SM16",
        "duplicates are recognised when they come and not when they are executed",
        "Two masters may propose the same request, and it is executed twice.",
        (
            Edit(
                CORE,
                """
                if not self.was_executed(op):
                    self.newest[op.client] = op.seq
                    self._change(op)
                """,
                """
                self.newest[op.client] = op.seq
                self._change(op)
                """,
            ),
        ),
        ("test_two_masters_propose_one_move",),
    ),
    Mistake(
        "SM16",
        "only a client's very last request is recognised",
        "A late copy of the previous request is executed again.",
        (
            Edit(
                CORE,
                'return op.kind != "query" and op.seq <= self.newest.get(op.client, 0)',
                'return op.kind != "query" and op.seq == self.newest.get(op.client, 0)',
            ),
        ),
        ("test_doubled_moves", "test_many_clerks_evil"),
    ),
    Mistake(
        "",
        "a clerk gives a retried request a new number",
        "The request is executed twice.",
        (
            Edit(
                CLERK,
                "self._asked = (self._asked + 1) % len(self.servers)",
                """
                op.seq = next(self._numbers)
                self._asked = (self._asked + 1) % len(self.servers)
                """,
            ),
        ),
        ("test_late_retry_of_a_move", "test_many_clerks_unreliable"),
    ),
    Mistake(
        "",
        "a clerk is known by its name",
        "After a restart it counts from 1 again, and its requests are ignored as duplicates.",
        (
            Edit(
                CLERK,
                "self.client = host.random.getrandbits(62)",
                "self.client = int.from_bytes(host.name.encode()) % 2**62",
            ),
        ),
        ("test_clerk_restarts",),
    ),
]

REPLICAS = [
    Mistake(
        "SM9",
        "Done is never called",
        "The log grows forever.",
        (
            Edit(
                SERVER,
                "self.ops: ClientOps[Op] = ClientOps(host, self.rsm)",
                """
                self.ops: ClientOps[Op] = ClientOps(host, self.rsm)
                self.rsm.paxos.done = lambda seq: None
                """,
            ),
        ),
        ("test_min", "test_lagging_master_catches_up", "test_memory"),
    ),
    Mistake(
        "",
        "an operation that the leader did not answer is given up",
        "A master that cannot reach the old leader never answers again.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                leader = self.rsm.leader
                if request.route == 1 and leader not in (None, self.host.name):
                    return self._hand_on(leader, Execute(request.op, route=2))
                return self.ops.execute(request)
                """,
            ),
            Edit(
                SERVER,
                "def get_config(self, request: GetConfig) -> Found | Unknown:",
                """
                async def _hand_on(self, leader: str, request: Execute) -> Any:
                    try:
                        return await self.host.call(leader, request, timeout=0.3)
                    except Exception:
                        await self.host.sleep(1e9)

                def get_config(self, request: GetConfig) -> Found | Unknown:
                """,
            ),
        ),
        ("test_masters_die", "test_two_masters_propose_one_move"),
    ),
    Mistake(
        "",
        "a clerk stays with one master",
        "That master may be dead.",
        (
            Edit(
                CLERK,
                "self._asked = (self._asked + 1) % len(self.servers)",
                "self._asked = 0",
            ),
        ),
        ("test_masters_die",),
    ),
    Mistake(
        "",
        "a master that lost its memory gets the newest configuration only",
        "It returns wrong configurations for earlier numbers.",
        (
            Edit(
                CORE,
                "return encode((self.configs, self.newest))",
                "return encode((self.configs[-1:], self.newest))",
            ),
        ),
        ("test_configurations_of_a_restarted_master",),
    ),
    Mistake(
        "",
        "a master remembers every request",
        "Its memory grows with each request, forever.",
        (
            Edit(
                CORE,
                "self.newest[op.client] = op.seq",
                """
                self.newest[op.client] = op.seq
                self.newest[2**62 + hash((op.client, op.seq))] = op.seq
                """,
            ),
        ),
        ("test_memory",),
    ),
    Mistake(
        "",
        "the state for those that were away has no duplicate table",
        "A restarted master executes a retry again, and its configurations differ from the others'.",
        (
            Edit(
                CORE,
                "self.configs, self.newest = _decoder.decode(state)",
                """
                self.configs, _ = _decoder.decode(state)
                self.newest = {}
                """,
            ),
        ),
        ("test_retry_at_a_restarted_master",),
    ),
    Mistake(
        "",
        "a clerk of the masters tries again without a pause",
        "This keeps the masters busy that could answer it.",
        (
            Edit(
                CLERK,
                """
                self._asked = (self._asked + 1) % len(self.servers)
                await self.host.sleep(pause)
                """,
                """
                self._asked = (self._asked + 1) % len(self.servers)
                await self.host.sleep(0.0)
                """,
            ),
        ),
        ("test_long_outage",),
    ),
    Mistake(
        "",
        "the pauses of a clerk of the masters double for ever",
        "After an outage of a minute it waits for another minute.",
        (Edit(CLERK, "pause = min(2 * pause, LAST_PAUSE)", "pause = 2 * pause"),),
        ("test_long_outage",),
    ),
    Mistake(
        "",
        "a Move to the group that has the shard makes a configuration",
        "Every group has to process it for nothing.",
        (
            Edit(
                CORE,
                "if (shards, groups) != (current.shards, current.groups):",
                'if op.kind == "move" and op.gid in groups or (shards, groups) != (current.shards, current.groups):',
            ),
        ),
        ("test_move_to_nowhere",),
    ),
    Mistake(
        "",
        "Min is what this master has applied",
        "A8, and `Min` in protocol.py: an instance is forgotten when every peer is done with it. Kill master 3, then"
        " Join and Leave ten times: Min of master 1 grows, although nothing can be forgotten.",
        (
            Edit(
                "shardmaster/server.py",
                """
        return Number(self.rsm.paxos.min())
                """,
                """
        return Number(self.rsm.applied)
                """,
            ),
        ),
        ("test_min_waits_for_a_dead_master",),
    ),
    Mistake(
        "",
        "ties depend on the order of the Joins, which a restarted master does not know",
        "A6, all replicas compute the same configuration. Join(2), Join(1), restart master 3 and wait until it has the"
        " state, Join(3), Query(3): masters 1 and 2 give four shards to group 2, but master 3 gives four to group 1.",
        (
            Edit(
                "shardmaster/core.py",
                """
    groups = sorted(gids, key=lambda gid: (-had[gid], gid))
                """,
                """
    groups = sorted(gids, key=lambda gid: -had[gid])
                """,
            ),
            Edit(
                "shardmaster/core.py",
                """
        self.newest: dict[int, int] = {}
                """,
                """
        self.newest: dict[int, int] = {}
        self.joined: list[int] = []
                """,
            ),
            Edit(
                "shardmaster/core.py",
                """
            groups = dict(sorted({**groups, op.gid: op.servers}.items()))
            shards = rebalance(shards, groups)
                """,
                """
            groups = dict(sorted({**groups, op.gid: op.servers}.items()))
            self.joined.append(op.gid)
            shards = rebalance(shards, self.joined)
                """,
            ),
            Edit(
                "shardmaster/core.py",
                """
            del groups[op.gid]
            shards = rebalance(shards, groups)
                """,
                """
            del groups[op.gid]
            self.joined.remove(op.gid)
            shards = rebalance(shards, self.joined)
                """,
            ),
            Edit(
                "shardmaster/core.py",
                """
        self.configs, self.newest = _decoder.decode(state)
                """,
                """
        self.configs, self.newest = _decoder.decode(state)
        self.joined = list(self.configs[-1].groups)
                """,
            ),
        ),
        ("test_configurations_of_a_restarted_master",),
    ),
]

CORNERS = [
    Mistake(
        "",
        "a Move is checked before it is in the log",
        "A master that is behind answers a Move to a new group, but does not execute it.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "move" and request.op.gid not in self.configurations.configs[-1].groups:
                    return Done()
                return self.ops.execute(request)
                """,
            ),
        ),
        ("test_changes_at_a_master_that_is_behind",),
    ),
    Mistake(
        "",
        "a Move is computed before it is in the log",
        "It undoes the Moves that its master has missed.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                from msgspec.structs import replace

                if request.op.kind == "move" and not request.op.servers:
                    owners = [str(gid) for gid in self.configurations.configs[-1].shards]
                    request = replace(request, op=replace(request.op, servers=owners))
                return self.ops.execute(request)
                """,
            ),
            Edit(
                CORE,
                "shards[op.number] = op.gid",
                """
                shards = [int(gid) for gid in op.servers]
                shards[op.number] = op.gid
                """,
            ),
        ),
        ("test_changes_at_a_master_that_is_behind",),
    ),
    Mistake(
        "",
        "Query(0) returns the newest configuration",
        "The check of the number is off by one.",
        (
            Edit(
                CORE,
                "return self.configs[num] if 0 <= num < len(self.configs) else None",
                "return self.configs[num] if 0 < num < len(self.configs) else None",
            ),
        ),
        ("test_configuration_0", "test_historical_queries"),
    ),
]

MISTAKES = [*SHARING, *CONFIGURATIONS, *QUERIES, *ONCE, *REPLICAS, *CORNERS]
