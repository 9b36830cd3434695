"""Mistakes from which the tests of the sharded key/value service have learned."""

from labs.testing import Edit, Mistake

CORE = "shardkv/core.py"
MACHINE = "shardkv/machine.py"
SERVER = "shardkv/server.py"

IN_PLAIN = [
    Mistake(
        "",
        "GetShards goes through the log",
        "A server without a majority reports nothing.",
        (
            Edit(
                SERVER,
                "handlers[GetShards] = lambda _: self.group.shards()",
                """
                async def shards(_):
                    await self.rsm.submit(Delete(0, 0))
                    return self.group.shards()
                handlers[GetShards] = shards
                """,
            ),
        ),
        ("test_moved_shards_are_deleted",),
    ),
    Mistake(
        "",
        "the number of a configuration is not checked when it is applied",
        "A server that was cut off takes its group back to an old configuration.",
        (
            Edit(
                CORE,
                "case Configure() if entry.config.num == self.config.num + 1 and not self.arriving:",
                "case Configure() if not self.arriving:",
            ),
        ),
        ("test_server_that_missed_configurations",),
    ),
    Mistake(
        "",
        "a fetch gets the newest copy of the shard, whichever move it belongs to",
        "A group that is behind hands over the values of an earlier move.",
        (
            Edit(
                SERVER,
                "_, data = self.group.leaving.get((request.num, request.shard), ([], NotYet()))",
                """
                copies = [data for (_, shard), (_, data) in self.group.leaving.items() if shard == request.shard]
                data = copies[-1] if copies else NotYet()
                """,
            ),
        ),
        ("test_changes_pile_up",),
    ),
    Mistake(
        "",
        "each server of the new group must confirm a shard",
        "With one dead server, the old group can never be switched off.",
        (
            Edit(
                SERVER,
                "if await ask_in_turn(self.host, servers, HasArrived(num, shard)):",
                "if all([await ask_in_turn(self.host, [s], HasArrived(num, shard)) for s in servers]):",
            ),
        ),
        ("test_moved_shards_are_deleted",),
    ),
    Mistake(
        "",
        "only a server that fetches a shard gets its duplicate table",
        "A server that learns the shard from the log executes a retry again.",
        (
            Edit(
                CORE,
                "self.gid = gid",
                """
                self.gid = gid
                self.fetched = {}
                """,
            ),
            Edit(
                CORE,
                "self.data[entry.shard] = entry.data",
                "self.data[entry.shard] = ShardData(entry.data.values, self.fetched.setdefault(entry.shard, {}))",
            ),
            Edit(
                SERVER,
                "data = await ask_in_turn(self.host, servers, Fetch(num, shard))",
                """
                data = await ask_in_turn(self.host, servers, Fetch(num, shard))
                if data:
                    self.group.fetched.setdefault(shard, {}).update(data.executed)
                """,
            ),
        ),
        ("test_retry_where_the_shard_has_moved",),
    ),
    Mistake(
        "",
        "each server fetches an old copy of a shard with the newest duplicate table",
        "A server that catches up late takes an Append for a duplicate, and skips it.",
        (
            Edit(
                SERVER,
                "self.rsm = PaxosRSM(host, servers, self.group, Entry)",
                """
                self.rsm = PaxosRSM(host, servers, self, Entry)
                self._applying = Lock()
                """,
            ),
            Edit(SERVER, "", "from asyncio import Lock"),
            Edit(
                SERVER,
                """
                async def execute(self, request: Execute) -> Value | WrongGroup:
                    return await self.rsm.submit(request.op)
                """,
                """
                def apply(self, entry):
                    return self.host.spawn(self._apply_and_fetch(entry))

                async def _apply_and_fetch(self, entry):
                    async with self._applying:
                        result = self.group.apply(entry)
                        num = self.group.config.num
                        for shard, servers in list(self.group.arriving.items()):
                            while not (data := await ask_in_turn(self.host, servers, Fetch(num, shard))):
                                await self.host.sleep(PAUSE)
                            self.group.apply(Install(num, shard, data))
                        return result

                async def execute(self, request):
                    return await (await self.rsm.submit(request.op))
                """,
            ),
            Edit(
                SERVER,
                """
                await self.rsm.submit(Configure(config))
                self._look_after()
                """,
                "await (await self.rsm.submit(Configure(config)))",
            ),
            Edit(SERVER, "self.host.spawn(every(self.host, PAUSE, self._look_after))", ""),
            Edit(
                SERVER,
                "return data",
                """
                if isinstance(data, NotYet):
                    return data
                entries = [entry for each in (data, *self.group.data.values()) for entry in each.executed.items()]
                return ShardData(data.values, dict(sorted(entries)))
                """,
            ),
        ),
        ("test_server_that_missed_configurations",),
    ),
]

IN_CONVERSATIONS = [
    Mistake(
        "",
        "a restarted server fetches its copies without their duplicate tables",
        "It executes a retry again, and hands the wrong value to a group that fetches the shard.",
        (
            Edit(
                MACHINE,
                "self.config, self.places = _decoder.decode(state)",
                """
                self.config, self.places = _decoder.decode(state)
                for place in self.places:
                    for copy in place.copies:
                        copy.newest = {}
                """,
            ),
        ),
        ("test_server_without_memory",),
    ),
    Mistake(
        "",
        "the leader answers a Get without the log",
        "A leader that is cut off returns old values.",
        (
            Edit(
                SERVER,
                "return self.ops.submit(request.op)",
                """
                if request.op.kind == "get":
                    return self.group.execute(request.op)
                return self.ops.submit(request.op)
                """,
            ),
        ),
        ("test_cut_off_server_of_the_old_group",),
    ),
]

MISTAKES = {"plain_lab3": IN_PLAIN, "lab3_conversations": IN_CONVERSATIONS}
