"""Changes of our reference solution that the rules allow. Groups ask the masters, so none is for EECS 491."""

from labs.testing import Edit, Freedom

ROLES = "roles.py"
CORE = "shardkv/core.py"
SERVER = "shardkv/server.py"
CLERK = "shardkv/clerk.py"
MASTER = "shardmaster/server.py"
MASTER_CORE = "shardmaster/core.py"
MASTER_CLERK = "shardmaster/clerk.py"

PULL = "not masters_push"
PART_A = ("shardmaster",)
PART_B = ("shardkv",)


EVERY_COURSE = [
    Freedom(
        "ties go to the highest group, and groups keep their last shards",
        "Rule A3 fixes how many shards move, but not which. Both references have these lines.",
        (
            Edit(
                MASTER_CORE,
                "groups = sorted(gids, key=lambda gid: (-had[gid], gid))",
                "groups = sorted(gids, key=lambda gid: (-had[gid], -gid))",
            ),
            Edit(MASTER_CORE, "for gid in shards:", "for gid in reversed(shards):"),
            Edit(
                MASTER_CORE,
                "return [next(takers) if gid == NOBODY else gid for gid in new]",
                "return [next(takers) if gid == NOBODY else gid for gid in new][::-1]",
            ),
        ),
    ),
    Freedom(
        "the clerks of lab 3 pause for 4 ms",
        "Rules A12 and B12: a process may send 300 requests a second.",
        (
            Edit(MASTER_CLERK, "await self.host.sleep(pause)", "await self.host.sleep(0.004)"),
            Edit(
                CLERK,
                "await self.host.sleep(pause * (0.5 + self.host.random.random()))",
                "await self.host.sleep(0.004)",
            ),
        ),
        when=PULL,
    ),
    Freedom(
        "a group repeats each step of a move every 10 ms",
        "Rule B12: a pause of 10 ms is enough.",
        (
            Edit(SERVER, "FIRST_PAUSE: Final = 0.005", "FIRST_PAUSE: Final = 0.01"),
            Edit(SERVER, "LAST_PAUSE: Final = 0.1", "LAST_PAUSE: Final = 0.01"),
            Edit(SERVER, "PART_PAUSE: Final = 0.02", "PART_PAUSE: Final = 0.01"),
        ),
        when=PULL,
        suites=PART_B,
    ),
    Freedom(
        "a master keeps a group's question waiting until it has the next configuration",
        "Rule B3 does not say how soon a master answers. Such a reply can cross a link that was cut meanwhile.",
        (
            Edit(MASTER_CLERK, "NEWS_TIMEOUT: Final = 0.3", "NEWS_TIMEOUT: Final = 1.2"),
            Edit(MASTER, "GetConfig: self.get_config,", "GetConfig: self.wait_for_config,"),
            Edit(
                MASTER,
                "def lowest(self, request: Min) -> Number:",
                """
                async def wait_for_config(self, request):
                    end = self.host.now() + 1.0
                    while request.num >= len(self.configurations.configs) and self.host.now() < end:
                        await self.host.sleep(0.05)
                    return self.get_config(request)

                def lowest(self, request: Min) -> Number:
                """,
            ),
        ),
        when=PULL,
        suites=PART_B,
    ),
    Freedom(
        "a clerk and a server query the masters before they serve",
        "No rule says when they first ask. Many public solutions ask in their constructors.",
        (
            Edit(
                ROLES,
                "await serve_clerk(host, Clerk(host, masters))",
                """
                made = Clerk(host, masters)
                made._config = await MasterClerk(host, masters).query()
                await serve_clerk(host, made)
                """,
            ),
            Edit(
                ROLES,
                "await ShardKV(host, gid, masters, servers).run()",
                """
                if host.lives == 0:
                    await MasterClerk(host, masters).query()
                await ShardKV(host, gid, masters, servers).run()
                """,
            ),
        ),
        when=PULL,
        suites=PART_B,
    ),
    Freedom(
        "an idle clerk keeps its configuration fresh",
        "Rule B10 only forbids a clerk to ask the masters before each operation, or to wait for them.",
        (
            Edit(
                CLERK,
                "async def get(self, key: str) -> str:",
                """
                async def _keep_fresh(self) -> None:
                    while True:
                        await self.host.sleep(0.2)
                        config = await self._masters.get(-1)
                        if config is not None and config.num > self._config.num:
                            self._config = config

                async def get(self, key: str) -> str:
                """,
            ),
            Edit(CLERK, "self._numbers = count(1)", "self._numbers = count(1)\nhost.spawn(self._keep_fresh())"),
        ),
        when=PULL,
        suites=PART_B,
    ),
    Freedom(
        "a master computes its Min every nine seconds",
        "Rule A8: Min has ten seconds to rise.",
        (
            Edit(
                MASTER,
                "await self.rsm.open()",
                """
                async def refresh() -> None:
                    while True:
                        self._min = self.rsm.paxos.min()
                        await self.host.sleep(9.0)

                await self.rsm.open()
                self._min = 0
                self.host.spawn(refresh())
                """,
            ),
            Edit(MASTER, "return Number(self.rsm.paxos.min())", "return Number(self._min)"),
        ),
        when=PULL,
        suites=PART_A,
    ),
]

DROPPED_RULES = [
    Freedom(
        "every change makes a configuration, and no Move is checked",
        "Without rule A7, a change without an effect may make a configuration, and no Move names an unknown group.",
        (
            Edit(MASTER_CORE, "if (shards, groups) != (current.shards, current.groups):", "if True:"),
            Edit(MASTER_CORE, 'if op.kind == "join" and op.gid not in groups:', 'if op.kind == "join":'),
            Edit(
                MASTER_CORE,
                'elif op.kind == "move" and op.gid in groups and 0 <= op.number < len(shards):',
                'elif op.kind == "move":',
            ),
        ),
        when=f"not A7 and {PULL}",
    ),
    Freedom(
        "the masters execute every copy of a change",
        "Without rule A9, masters need not detect duplicates.",
        (Edit(MASTER_CORE, "if not self.was_executed(op):", "if True:"),),
        when=f"not A9 and {PULL}",
    ),
    Freedom(
        "a master cannot restart",
        "Without rule A11, no master restarts.",
        (
            Edit(
                ROLES,
                "await ShardMaster(host, servers, shards).run()",
                "assert host.lives == 0\nawait ShardMaster(host, servers, shards).run()",
            ),
        ),
        when=f"not A11 and {PULL}",
    ),
    Freedom(
        "the masters always make ten shards",
        "Without rule A15, the number of shards is fixed.",
        (
            Edit(
                MASTER,
                "self.configurations = Configurations(shards)",
                "self.configurations = Configurations(10)",
            ),
        ),
        when=f"not A15 and shards == 10 and {PULL}",
    ),
    Freedom(
        "a master divides by zero when the last group leaves",
        "Without rule A16, the last group never leaves.",
        (Edit(MASTER_CORE, "if not groups:\n    return [NOBODY] * len(shards)", ""),),
        when=f"not A16 and {PULL}",
    ),
    Freedom(
        "a server of a group cannot restart",
        "Without rule B11, no server of a group restarts.",
        (Edit(SERVER, "await self.rsm.open()", "assert self.host.lives == 0\nawait self.rsm.open()"),),
        when=f"not B11 and {PULL}",
        suites=PART_B,
    ),
    Freedom(
        "a group cannot join a second time",
        "Without rule B14, a group that has left never joins again.",
        (
            Edit(
                CORE,
                "self.config = config",
                """
                assert not (self._has_left and self.gid in config.groups)
                self._has_left |= self.gid in self.config.groups and self.gid not in config.groups
                self.config = config
                """,
            ),
            Edit(CORE, "self.servers = servers", "self.servers = servers\nself._has_left = False"),
        ),
        when=f"not B14 and {PULL}",
        suites=PART_B,
    ),
    Freedom(
        "a group serves nothing while one of its shards moves",
        "Without rule B15, all other shards may wait.",
        (
            Edit(
                CORE,
                'if holding.state != "serving":',
                'if holding.state != "serving" or self.arriving() or self.handovers():',
            ),
        ),
        when=f"not B15 and {PULL}",
        suites=PART_B,
    ),
]

FREEDOMS = [*EVERY_COURSE, *DROPPED_RULES]
