"""Mistakes in lab 3 with disks, and the graded tests of the suite `sharddurability` that have to notice them."""

from labs.testing import Edit, Mistake

CORE = "shardkv/core.py"
SERVER = "shardkv/server.py"
MASTERS = "shardmaster/core.py"

SAVED = "return encode((self.config, self.holdings))"

MISTAKES = [
    Mistake(
        "DK16",
        "the configuration is not on the disk",
        "After a restart, the group follows the configurations from the first one on, and takes old ones for new.",
        (Edit(CORE, SAVED, "return encode((Config(0, [], {}), self.holdings))"),),
        ("test_restart_after_each_change", "test_lost_disks"),
    ),
    Mistake(
        "",
        "only the shards that a group serves are on the disk",
        "A shard that is on its way is lost when the old group dies.",
        (
            Edit(
                CORE,
                SAVED,
                """
                served = [each if each.state == "serving" else _nothing(each.since) for each in self.holdings]
                return encode((self.config, served))
                """,
            ),
        ),
        ("test_old_group_dies_during_a_move", "test_move_survives_two_restarts"),
    ),
    Mistake(
        "",
        "the disk does not say that a shard may have been sent",
        "After a restart, the old group takes the shard back, although the new group may serve it already.",
        (
            Edit(
                CORE,
                SAVED,
                """
                for holding in self.holdings:
                    holding.begun = False
                return encode((self.config, self.holdings))
                """,
            ),
        ),
        ("test_move_back_after_two_restarts",),
    ),
    Mistake(
        "",
        "the duplicate tables of the shards are not on the disk",
        "A write that is repeated after a restart is executed again.",
        (
            Edit(
                CORE,
                "self.config, self.holdings = _states.decode(state)",
                """
                self.config, self.holdings = _states.decode(state)
                for holding in self.holdings:
                    holding.newest.clear()
                """,
            ),
        ),
        ("test_duplicates_after_restart",),
    ),
    Mistake(
        "",
        "a server confirms a part of a shard before it is in the log",
        "The old group deletes the shard, and then the new group loses it.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request) if isinstance(answer, Awaited) else answer",
                "self.rsm.submit(request.op)\nreturn Settled()",
            ),
            Edit(
                SERVER,
                "await self._give_parts(handover)",
                """
                await self._give_parts(handover)
                await self.rsm.submit(Forget(num, shard))
                continue
                """,
            ),
        ),
        ("test_kept_until_durable",),
    ),
    Mistake(
        "",
        "masters only save the newest configuration",
        "Nobody can read the older ones any more, which a group needs if it has missed them.",
        (
            Edit(
                MASTERS,
                "return encode((self.configs, self.newest))",
                "return encode(([*self.configs[:1] * (len(self.configs) - 1), self.configs[-1]], self.newest))",
            ),
        ),
        ("test_masters_restart",),
    ),
    Mistake(
        "",
        "a handover starts only when an entry of the log is applied",
        "After a second restart, the entry is in a snapshot, and the move never ends.",
        (
            Edit(
                SERVER,
                """
                for handover in self.group.handovers():
                    self._start(self._hand_over, handover.num, handover.shard)
                """,
                "",
            ),
            Edit(
                SERVER,
                "self.group.apply(entry)",
                """
                self.group.apply(entry)
                for handover in self.group.handovers():
                    self._start(self._hand_over, handover.num, handover.shard)
                """,
            ),
        ),
        ("test_move_survives_two_restarts",),
    ),
]
