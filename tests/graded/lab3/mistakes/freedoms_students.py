"""Solutions as students write them: on their own lab 2, without a leader, and with the habits of public solutions.

The rows of `PLAIN_ROWS` change the solution in `tests/solutions/plain_lab3`. Those of `PUSH_ROWS` change the
reference of EECS 491. Both can run on the textbook's Paxos, and share the edits that make it as slow as the editions
allow.
"""

from functools import partial

from labs.testing import Edit, Freedom

TEXTBOOK = "{project}/examples/lab2-textbook"
PLAIN = "{project}/tests/solutions/plain_lab3"

ROLES = "roles.py"
CALLS = "calls.py"
REPLICAS = "replicas.py"
CORE = "shardkv/core.py"
SERVER = "shardkv/server.py"
CLERK = "shardkv/clerk.py"
MESSAGES = "shardkv/messages.py"
MASTER = "shardmaster/server.py"
MASTER_CORE = "shardmaster/core.py"
PAXOS = "../lab2_kvpaxos/paxos/paxos.py"
RSM = "../lab2_kvpaxos/paxosrsm/rsm.py"

PULL = "not masters_push"
MIT = 'edition == "mit2015"'
EECS = 'edition == "eecs491"'
PART_B = ("shardkv",)

on_plain = partial(Freedom, solutions=(TEXTBOOK, PLAIN))
on_textbook = partial(Freedom, solutions=(TEXTBOOK,))

# --- a slow lab 2 ----------------------------------------------------------------------------------------------------

PEERS_IN_TURN = (
    Edit(
        PAXOS,
        "reply: PeerReply = await self.host.call(peer, request, TIMEOUT)",
        'reply: PeerReply = await self.host.call(peer, request, float("inf"))',
    ),
    Edit(
        PAXOS,
        "await self.host.sleep(PAUSE)",
        "if not isinstance(request, Decided):\n    return None\nawait self.host.sleep(PAUSE)",
    ),
    Edit(PAXOS, "self.host.spawn(ask(peer))", "await ask(peer)"),
)
ONE_ANNOUNCEMENT = Edit(
    PAXOS,
    "await self._call(peer, Decided(seq, value, self._done), needed=lambda: seq >= self.min())",
    "await self._call(peer, Decided(seq, value, self._done), needed=iter([True, False]).__next__)",
)
POLLING_RSM = Edit(
    "../lab2_kvpaxos/paxosrsm/polling.py",
    "",
    '''
    """A replica that applies its log only during a `submit`, one at a time, and polls Paxos with growing pauses."""

    import asyncio

    from msgspec.msgpack import decode

    from common.wire import encode
    from lab2_kvpaxos.paxos.paxos import Paxos


    class PaxosRSM:
        def __init__(self, host, peers, machine, op_type):
            self.host, self.machine, self.op_type = host, machine, op_type
            self.paxos = Paxos(host, peers)
            self.handlers = self.paxos.handlers
            self._lock = asyncio.Lock()
            self._seq = 0

        async def open(self):
            pass

        async def submit(self, op):
            mine = encode((self.host.random.getrandbits(62), op))
            async with self._lock:
                while True:
                    value = await self._agree(mine)
                    result = self.machine.apply(decode(value, type=tuple[int, self.op_type])[1])
                    self.paxos.done(self._seq)
                    self._seq += 1
                    if value == mine:
                        return result

        async def _agree(self, mine):
            self.paxos.start(self._seq, mine)
            pause = 0.01
            while (value := self.paxos.status(self._seq)[1]) is None:
                await self.host.sleep(pause)
                pause = min(2 * pause, 9.0)
            return value
    ''',
)
EAGER = "from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM"
POLLING = "from lab2_kvpaxos.paxosrsm.polling import PaxosRSM"
MASTERS_POLL = (POLLING_RSM, Edit(MASTER, EAGER, POLLING))
ALL_POLL = (*MASTERS_POLL, Edit(SERVER, EAGER, POLLING), ONE_ANNOUNCEMENT)

# --- habits of both designs ------------------------------------------------------------------------------------------

EARLY_QUERY = Edit(
    ROLES,
    "await serve_clerk(host, Clerk(host, masters))",
    """
    made = Clerk(host, masters)
    made._config = await made._masters.query()
    await serve_clerk(host, made)
    """,
)
EARLY_MASTER_CLERK = Edit(
    ROLES,
    "await serve_master_clerk(host, MasterClerk(host, servers))",
    """
    made = MasterClerk(host, servers)
    await made.query()
    await serve_master_clerk(host, made)
    """,
)
QUERY_EACH_TIME = Edit(CLERK, "while True:", "self._config = await self._masters.query()\nwhile True:")
SERVER_LOCK = (
    Edit(SERVER, "", "from asyncio import Lock"),
    Edit(SERVER, "self.host = host", "self.host = host\nself._lock = Lock()"),
)

# --- groups ask the masters ------------------------------------------------------------------------------------------

NO_TIMEOUTS = (Edit(CALLS, "TIMEOUT: Final = CALL_TIMEOUT", 'TIMEOUT: Final = float("inf")'), *PEERS_IN_TURN)
KEEPS_OLD_DATA = Edit(SERVER, "self._start(self._delete, num, shard, servers)", "pass")
NO_GET_SHARDS = Edit(SERVER, "handlers[GetShards] = lambda _: self.group.shards()", "")
FETCHES_FIRST = (
    Edit(MESSAGES, "config: Config", "config: Config\ninstalls: list[Install]"),
    Edit(
        CORE,
        "self._configure(entry.config)",
        """
        self._configure(entry.config)
        for install in entry.installs:
            self.apply(install)
        """,
    ),
    Edit(
        SERVER,
        "await self.rsm.submit(Configure(config))",
        """
        await self.rsm.submit(Delete(0, 0))  # deletes nothing, but shows whether another server has done the work
        if self.group.config.num >= num:
            return True
        installs = []
        for shard, old in list(self.group.holders.items()):
            if config.shards[shard] == self.group.gid != old.gid:
                data = await ask_in_turn(self.host, old.servers, Fetch(num, shard))
                if data is None:
                    return False
                installs.append(Install(num, shard, data))
        await self.rsm.submit(Configure(config, installs))
        """,
    ),
)

PLAIN_ROWS = [
    on_plain(
        "groups without a leader fetch their shards, and each Query goes through the log",
        "Rule B4 lets the new owner ask. Rules A11 and B11 let a restarted server stay empty. Rule B9 lets a new "
        "server list no shards. Every call has the default timeout, and each round begins with the first server.",
        (),
        when=PULL,
    ),
    on_plain(
        "a fetch goes through the log of the old group",
        "No rule says how the old group makes sure that it has stopped serving the shard.",
        (
            Edit(
                SERVER,
                "_, data = self.group.leaving.get((request.num, request.shard), ([], NotYet()))",
                """
                await self.rsm.submit(Delete(0, 0))  # deletes nothing
                _, data = self.group.leaving.get((request.num, request.shard), ([], NotYet()))
                """,
            ),
        ),
        when=PULL,
        suites=PART_B,
    ),
    on_plain(
        "a clerk of the masters queries when it is made",
        "No rule says when it first asks. It serves only when it has an answer, and a restarted master gives none.",
        (EARLY_MASTER_CLERK,),
        when=PULL,
    ),
    on_plain(
        "a group sends its whole database when a shard moves",
        "No rule limits the size of a transfer. The new group takes only the shard that it waits for.",
        (
            Edit(
                MESSAGES,
                "class Fetch(Request[ShardData | NotYet]):",
                """
                class Database(Reply):
                    shards: dict[int, ShardData]


                class Fetch(Request[Database | NotYet]):
                """,
            ),
            Edit(SERVER, "", "from lab3_shardkv.shardkv.messages import Database"),
            Edit(
                SERVER,
                "return data",
                """
                if isinstance(data, NotYet):
                    return data
                leaving = {shard: kept for (_, shard), (_, kept) in self.group.leaving.items()}
                return Database(leaving | self.group.data | {request.shard: data})
                """,
            ),
            Edit(
                SERVER,
                "await self.rsm.submit(Install(num, shard, data))",
                "await self.rsm.submit(Install(num, shard, data.shards[shard]))",
            ),
        ),
        when=PULL,
        suites=PART_B,
        spends=("the reply to a fetch",),
    ),
    on_plain(
        "a group asks for the next configuration every 0.9 s",
        "Rule B3 says regularly, and a pause may take a second.",
        (Edit(SERVER, "TICK: Final = 0.25", "TICK: Final = 0.9"),),
        when=PULL,
        suites=PART_B,
        spends=("the time after a Leave", "the ticks of a group"),
    ),
    on_plain(
        "a group pauses for 0.9 s before it repeats a step of a move",
        "Rule B12: a pause may take a second.",
        (
            Edit(
                SERVER,
                "self.host.spawn(every(self.host, PAUSE, self._look_after))",
                "self.host.spawn(every(self.host, 0.9, self._look_after))",
            ),
        ),
        when=PULL,
        suites=PART_B,
        spends=("the time after a Leave", "the ticks of a group"),
    ),
    on_plain(
        "the clerks of lab 3 pause for 0.9 s",
        "Rules A12 and B12: a pause may take a second.",
        (
            Edit("shardmaster/clerk.py", "await self.host.sleep(PAUSE)", "await self.host.sleep(0.9)"),
            Edit(CLERK, "await self.host.sleep(PAUSE)", "await self.host.sleep(0.9)"),
        ),
        when=PULL,
    ),
    on_plain(
        "a master answers a Query for an old configuration alone",
        "Rules A5 and A10 are about the newest configuration. The others never change.",
        (
            Edit(
                MASTER,
                "return await self.rsm.submit(op)",
                """
                if op.kind == "query" and 0 <= op.number < len(self.state.configs):
                    return self.state.configs[op.number]
                return await self.rsm.submit(op)
                """,
            ),
        ),
        when=PULL,
    ),
    on_plain(
        "a master computes its Min every 1.5 seconds",
        "Rule A8: Min may rise late, even after another master has died.",
        (
            Edit(
                MASTER,
                "self.state = Configurations(shards)",
                """
                async def refresh() -> None:
                    while True:
                        await host.sleep(1.5)
                        self._min = self.rsm.paxos.min()

                self.state = Configurations(shards)
                self._min = 0
                host.spawn(refresh())
                """,
            ),
            Edit(MASTER, "return Number(self.rsm.paxos.min())", "return Number(self._min)"),
        ),
        when=PULL,
        suites=("shardmaster",),
    ),
    on_plain(
        "an idle master or server proposes an empty operation only every six seconds",
        "Rule A14 gives it 15 seconds to catch up. Min needs to grow only while there are new agreements.",
        (Edit(RSM, "await self.host.sleep(self.host.random.uniform(IDLE, 2 * IDLE))", "await self.host.sleep(6.0)"),),
        when=PULL,
        spends=("idle",),
    ),
    on_plain(
        "only a majority of a group moves shards, and the other servers apply the log every five seconds",
        "Rule A14 gives an idle server 15 seconds to catch up. By rule B9, it reports its own state meanwhile.",
        (
            Edit(RSM, "self._submitted = 0", "self._submitted = 0\nself.is_lazy = False"),
            Edit(
                RSM,
                "while True:\n    _, value = self.paxos.status(self._next_seq)",
                """
                while self._waiting or not self.is_lazy:
                    _, value = self.paxos.status(self._next_seq)
                """,
            ),
            Edit(RSM, "self._propose_oldest()\nreturn result", "self._apply_decided()\nreturn result"),
            Edit(
                RSM,
                "await self.host.sleep(self.host.random.uniform(IDLE, 2 * IDLE))",
                "await self.host.sleep(5.0 if self.is_lazy else self.host.random.uniform(IDLE, 2 * IDLE))",
            ),
            Edit(
                SERVER,
                "self.rsm = PaxosRSM(host, servers, self.group, Entry)",
                """
                self.rsm = PaxosRSM(host, servers, self.group, Entry)
                self.rsm.is_lazy = servers.index(host.name) > len(servers) // 2
                """,
            ),
            Edit(
                SERVER,
                "self.host.spawn(self._follow())",
                "if self.rsm.is_lazy:\n    return\nself.host.spawn(self._follow())",
            ),
        ),
        when=PULL,
        suites=PART_B,
        spends=("idle",),
    ),
    on_plain(
        "the old group sends a shard, which the new group logs even before it knows the configuration",
        "Rule B6: the data is safe once it is in the new group's log. That group serves it when it has caught up.",
        (
            Edit(MESSAGES, "", "class Take(Request[Done]):\n    install: Install"),
            Edit(CORE, "self.gid = gid", "self.gid = gid\nself.early: dict[int, dict[int, Install]] = {}"),
            Edit(
                CORE,
                "self._configure(entry.config)",
                """
                self._configure(entry.config)
                for install in self.early.pop(self.config.num, {}).values():
                    self.apply(install)
                """,
            ),
            Edit(
                CORE,
                "case Delete():",
                """
                case Install() if entry.num > self.config.num:
                    self.early.setdefault(entry.num, {})[entry.shard] = entry
                case Delete():
                """,
            ),
            Edit(SERVER, "", "from lab3_shardkv.shardkv.messages import Take"),
            Edit(
                SERVER,
                "handlers = {Execute: self.execute, Fetch: self.fetch, HasArrived: self.has_arrived}",
                """
                async def take(request: Take) -> Done:
                    if isinstance(self.has_arrived(request.install), NotYet):
                        await self.rsm.submit(request.install)
                    return Done()

                handlers = {Execute: self.execute, Take: take}
                """,
            ),
            Edit(SERVER, "self._start(self._take, self.group.config.num, shard, servers)", "pass"),
            Edit(
                SERVER,
                "if await ask_in_turn(self.host, servers, HasArrived(num, shard)):",
                """
                _, data = self.group.leaving.get((num, shard), ([], None))
                if data and await ask_in_turn(self.host, servers, Take(Install(num, shard, data))):
                """,
            ),
        ),
        when=f"B6 and {PULL}",
        suites=PART_B,
        spends=("the reply to a fetch",),
    ),
    on_plain(
        "no call of a plain solution times out, and new clerks know the configuration",
        "Without rule A13, calls need no timeout, and a proposer may call one peer after the other.",
        (*NO_TIMEOUTS, EARLY_QUERY),
        when=f"not A13 and {PULL}",
        spends=("the wait for one master",),
    ),
    on_plain(
        "a master applies its log only during a request",
        "Without rule A14, a master may catch up only when it gets a request.",
        MASTERS_POLL,
        when=f"not A14 and {PULL}",
    ),
    # This master applies eight instances a second, and the Queries of the groups can add more than that. Once it is
    # behind, it may never answer again. That is allowed only if its callers time out and try another master. Together
    # with calls that have no timeout, it breaks rules A10 and B8, however long a test waits.
    on_plain(
        "a master pauses after each instance that it catches up on",
        "Without rule A14, it may catch up slowly, if clerks try another master. Its pauses grow to 128 ms.",
        (
            *MASTERS_POLL,
            Edit(POLLING_RSM.file, "async with self._lock:", "delay = 0.001\nasync with self._lock:"),
            Edit(
                POLLING_RSM.file,
                "if value == mine:\n    return result",
                """
                if value == mine:
                    return result
                await self.host.sleep(delay)
                delay = min(2 * delay, 0.128)
                """,
            ),
        ),
        when=f"not A14 and {PULL}",
        spends=("the masters' time", "the wait for one master"),
    ),
    on_plain(
        "an idle server of a group does not catch up",
        "Without rule A14, a server may catch up only when it gets a request.",
        (POLLING_RSM, Edit(SERVER, EAGER, POLLING)),
        when=f"not A14 and {PULL}",
        suites=PART_B,
    ),
    on_plain(
        "a group keeps the shards that have moved",
        "Without rule B6, a shard may stay at its old group.",
        (KEEPS_OLD_DATA,),
        when=f"not B6 and {PULL}",
        suites=PART_B,
    ),
    on_plain(
        "the data is lost when the last group leaves",
        "Without rule B7, the last group never leaves.",
        (
            Edit(
                CORE,
                "self.config = config",
                "self.config = config\nif not config.groups:\n    self.data, self.holders = {}, {}",
            ),
        ),
        when=f"not B7 and {PULL}",
        suites=PART_B,
    ),
    on_plain(
        "a server does not answer GetShards",
        "Without rule B9, GetShards is optional.",
        (NO_GET_SHARDS,),
        when=f"not B9 and {PULL}",
        suites=PART_B,
    ),
    on_plain(
        "clerks and servers wait for a Query before each operation",
        "Without rule B10, they may wait for the masters at any time. They keep to a master that answers, or else a "
        "server would wait for a hanging master until its clerk gives up.",
        (
            Edit(
                "shardmaster/clerk.py",
                "while (config := await ask_in_turn(self.host, self.servers, op)) is None:",
                """
                while (config := await ask_in_turn(self.host, self.servers[:1], op)) is None:
                    self.servers = [*self.servers[1:], self.servers[0]]
                """,
            ),
            QUERY_EACH_TIME,
            Edit(
                SERVER,
                "return await self.rsm.submit(request.op)",
                "await self.masters.query()\nreturn await self.rsm.submit(request.op)",
            ),
        ),
        when=f"not B10 and {PULL}",
        suites=PART_B,
        spends=("the masters' time",),
    ),
    on_plain(
        "a refused clerk asks again after a millisecond",
        "Without rule B12, no test of part B counts retries.",
        (Edit(CLERK, "await self.host.sleep(PAUSE)", "await self.host.sleep(0.001)"),),
        when=f"not B12 and {PULL}",
        suites=PART_B,
    ),
    on_plain(
        "a group fetches all shards of a configuration before it applies it",
        "Without rule B15, shards may wait for each other. Without rule B9, nobody sees that they are arriving.",
        (*FETCHES_FIRST, NO_GET_SHARDS),
        when=f"not B9 and not B15 and {PULL}",
        spends=("the time after a Leave", "the reply to a fetch"),
        suites=PART_B,
    ),
    on_plain(
        "a typical sharded service of 2015",
        "One lock covers each request and each tick. A tick applies one configuration, with all its shards. Paxos is "
        "as slow as the course allows, and the masters detect no duplicates.",
        (
            *NO_TIMEOUTS,
            *ALL_POLL,
            *FETCHES_FIRST,
            EARLY_QUERY,
            KEEPS_OLD_DATA,
            NO_GET_SHARDS,
            *SERVER_LOCK,
            Edit(
                SERVER,
                "return await self.rsm.submit(request.op)",
                "async with self._lock:\n    return await self.rsm.submit(request.op)",
            ),
            Edit(
                SERVER,
                """
                if self.group.arriving:
                    await self.host.sleep(PAUSE / 5)
                elif not await self._tick():
                    await self.host.sleep(TICK)
                """,
                """
                async with self._lock:
                    await self._tick()
                await self.host.sleep(TICK)
                """,
            ),
            Edit(MASTER_CORE, "if op.seq > self.executed.get(op.client, 0):", "if True:"),
            Edit(MASTER_CORE, "if (shards, groups) != (current.shards, current.groups):", "if True:"),
        ),
        when=MIT,
        spends=("the ticks of a group", "the masters' time", "the reply to a fetch"),
    ),
]

# --- the masters call the groups -------------------------------------------------------------------------------------

WAITS_FOREVER = Edit(REPLICAS, "TIMEOUT: Final = 1.0", 'TIMEOUT: Final = float("inf")')
NO_DUPLICATE_TABLE = (
    Edit(
        MASTER_CORE,
        "case Changed(client, seq, change) if seq > self._executed.get(client, 0):",
        "case Changed(client, seq, change):",
    ),
    Edit(
        MASTER_CORE,
        "case _:\n    return None",
        "case _:\n    pass",
    ),
)
FIRST_SERVER_FIRST = Edit(
    REPLICAS,
    """
    index = self._next.get(group, 0)
    try:
        return await self._host.call(group[index], request, TIMEOUT)
    except CallFailed:
        self._next[group] = (index + 1) % len(group)
        await self._host.sleep(PAUSE)
        return None
    """,
    """
    for server in group:
        try:
            return await self._host.call(server, request, TIMEOUT)
        except CallFailed:
            pass
    await self._host.sleep(PAUSE)
    return None
    """,
)
MASTER_LOCK = (
    Edit(MASTER, "self.alone = alone", "self.alone = alone\nself._lock = asyncio.Lock()"),
    Edit(
        MASTER,
        """
        await self.rsm.submit(request.op)
        await self._complete_pending()  # also for a duplicate, whose first master may have died halfway
        """,
        """
        async with self._lock:
            await self.rsm.submit(request.op)
            await self._complete_pending()
        """,
    ),
    Edit(MASTER, "await self.rsm.submit(Queried())", "async with self._lock:\n    await self.rsm.submit(Queried())"),
)
# A replica that applies its log only during a `submit` must look whether another one has done the work. The group that
# it calls may have been shut down since.
LOOKS_AT_THE_LOG = (
    Edit(
        SERVER,
        "if data := await self._fetch(request):",
        """
        await self.rsm.submit(Release(0, request.shard))  # releases nothing
        if self.store.shards[request.shard].since < request.num and (data := await self._fetch(request)):
        """,
    ),
    Edit(
        MASTER,
        "if await self._groups.try_one(handover.servers, handover.request):\n    return",
        "if await self._groups.try_one(handover.servers, handover.request):\n    return\n"
        "await self.rsm.submit(Queried())",
    ),
)

PUSH_ROWS = [
    Freedom(
        "pushing masters and their clerks pause for 0.9 s",
        "Rule A12: a pause may take a second.",
        (Edit(REPLICAS, "PAUSE: Final = 0.02", "PAUSE: Final = 0.9"),),
        when=EECS,
    ),
    Freedom(
        "pushing masters and their clerks pause for 10 ms",
        "Rule A12: a pause may be as short as 10 ms.",
        (Edit(REPLICAS, "PAUSE: Final = 0.02", "PAUSE: Final = 0.01"),),
        when=EECS,
    ),
    Freedom(
        "no call of a pushing solution times out, and new clerks know the configuration",
        "The course has no rule A13, and its given clerk queries the masters when it is made.",
        (WAITS_FOREVER, EARLY_QUERY),
        when=EECS,
        suites=PART_B,
    ),
    Freedom(
        "a clerk of the pushing masters queries when it is made",
        "No rule says when it first asks. It serves only when it has an answer, and none of its calls times out.",
        (EARLY_MASTER_CLERK, WAITS_FOREVER),
        when=EECS,
        suites=("shardmaster",),
    ),
    Freedom(
        "each round of calls to a group or to the pushing masters begins with the first server",
        "No rule fixes the order. The course's given clerks do this.",
        (FIRST_SERVER_FIRST,),
        when=EECS,
    ),
    Freedom(
        "a clerk asks the pushing masters before each operation",
        "The course has no rule B10.",
        (QUERY_EACH_TIME,),
        when=EECS,
        suites=PART_B,
    ),
    Freedom(
        "pushing masters make a configuration for every copy of a change",
        "The course has no rules A7 and A9. The clerk has no timeout, so it makes no duplicates of its own.",
        (*NO_DUPLICATE_TABLE, WAITS_FOREVER),
        when=EECS,
    ),
    Freedom(
        "pushing masters never let Paxos forget",
        "The course has no rule A8. Its reference does not answer Min either.",
        (Edit(MASTER, "await self.rsm.open()", "self.rsm.paxos.done = lambda seq: None\nawait self.rsm.open()"),),
        when="not A8 and masters_push",
        suites=("shardmaster",),
    ),
    Freedom(
        "a master answers nothing else while it moves shards",
        "The course has no rule B16. By rule B8, everything may wait while majorities cannot reach each other.",
        MASTER_LOCK,
        when="not B16 and masters_push",
        suites=PART_B,
    ),
    Freedom(
        "pushing masters need one and a half seconds for each Move",
        "No rule limits the time of a move. A proposer that pauses for up to a second after a lost message is as slow.",
        (
            Edit(MASTER, "", "from lab3_shardkv.shardmaster.messages import MoveShard"),
            Edit(MASTER, "self.alone = alone", "self.alone = alone\nself._moving = asyncio.Lock()"),
            Edit(
                MASTER,
                "await self.rsm.submit(request.op)",
                """
                if isinstance(request.op.change, MoveShard) and not self.alone:
                    async with self._moving:
                        await self.host.sleep(1.5)
                await self.rsm.submit(request.op)
                """,
            ),
            WAITS_FOREVER,
        ),
        when=EECS,
        suites=PART_B,
    ),
    Freedom(
        "a Query shows a configuration only when its shards have moved",
        "Rule A5 is about the changes that were answered.",
        (
            Edit(
                MASTER_CORE,
                "return self.configs[num if 0 <= num < len(self.configs) else -1]",
                """
                newest = min(self.pending, default=len(self.configs)) - 1
                return self.configs[num if 0 <= num <= newest else newest]
                """,
            ),
        ),
        when=EECS,
    ),
    Freedom(
        "a master moves all shards of a change at the same time",
        "Rule B3 fixes no order.",
        (
            Edit(
                MASTER,
                "for handover in self.state.pending.get(num, []):\n    await self._push(handover)",
                "await asyncio.gather(*map(self._push, self.state.pending.get(num, [])))",
            ),
        ),
        when=EECS,
        suites=PART_B,
    ),
    Freedom(
        "the master tells the old group, which sends the shard",
        "Rule B4 does not say which group calls the other.",
        (
            Edit(
                MESSAGES,
                "",
                """
                class Send(Request[Done | WrongGroup]):
                    num: int
                    shard: int
                    takers: list[str]


                class Take(Request[Done]):
                    op: Install
                """,
            ),
            Edit(
                SERVER,
                "handlers: Handlers = {Execute: self.execute, Assign: self.assign, Pull: self.pull}",
                """
                from lab3_shardkv.shardkv.messages import Send, Take

                async def send(request: Send) -> Done | WrongGroup:
                    install = Install(request.num, request.shard, await self.pull(Pull(request.num, request.shard)))
                    return await self._groups.try_one(request.takers, Take(install)) or WrongGroup()

                async def take(request: Take) -> Done:
                    await self.rsm.submit(request.op)
                    return Done()

                handlers = {Execute: self.execute, Assign: self.assign, Send: send, Take: take}
                """,
            ),
            Edit(
                MASTER,
                "if await self._groups.try_one(handover.servers, handover.request):",
                """
                from lab3_shardkv.shardkv.messages import Send

                servers, request = handover
                if request.holders:
                    servers, request = request.holders, Send(request.num, request.shard, servers)
                if isinstance(await self._groups.try_one(servers, request), Done):
                """,
            ),
        ),
        when=EECS,
        suites=PART_B,
    ),
    on_textbook(
        "a typical sharded service of EECS 491",
        "Masters and servers do one thing at a time, no call times out, and the clerks are the given ones. Paxos is "
        "as slow as the course allows, and the masters detect no duplicates.",
        (
            *PEERS_IN_TURN,
            *ALL_POLL,
            *NO_DUPLICATE_TABLE,
            *MASTER_LOCK,
            *LOOKS_AT_THE_LOG,
            WAITS_FOREVER,
            FIRST_SERVER_FIRST,
            EARLY_QUERY,
            Edit(REPLICAS, "PAUSE: Final = 0.02", "PAUSE: Final = 0.1"),
            *SERVER_LOCK,
            Edit(SERVER, "async with self._pulling[request.shard]:", "async with self._lock:"),
            Edit(
                SERVER,
                "reply: Value | WrongGroup = await self.rsm.submit(request.op)",
                "async with self._lock:\n    reply: Value | WrongGroup = await self.rsm.submit(request.op)",
            ),
        ),
        when=EECS,
    ),
]

FREEDOMS = [*PLAIN_ROWS, *PUSH_ROWS]
