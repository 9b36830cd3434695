"""Mistakes from which the tests of the shard master have learned."""

from labs.course.mistakes import Edit, Mistake

CORE = "shardmaster/core.py"
SERVER = "shardmaster/server.py"
MOVE = 'elif op.kind == "move" and op.gid in groups and 0 <= op.number < len(shards):'
SUBMIT = "return await self.rsm.submit(op)"
RECORD = "if op.seq > self.executed.get(op.client, 0):"

PLAIN = [
    Mistake(
        "",
        "a negative shard is counted from the end",
        "A7: Move(-1, gid) moves the last shard.",
        (Edit(CORE, MOVE, MOVE.replace("0 <= ", "")),),
        ("test_move_to_nowhere",),
    ),
    Mistake(
        "",
        "a group without shards counts as unknown",
        "A1: a Move to this group is answered, but has no effect.",
        (Edit(CORE, MOVE, MOVE.replace("in groups", "in groups and op.gid in shards")),),
        ("test_fewest_moves_after_moves",),
    ),
    Mistake(
        "SM8",
        "a master decides alone that the next configuration does not exist",
        "A1: a master that is behind returns an older configuration than the requested one.",
        (
            Edit(
                SERVER,
                SUBMIT,
                f"""
                if op.kind == "query" and 0 <= op.number <= len(self.state.configs):
                    return self.state.apply(op)
                {SUBMIT}
                """,
            ),
        ),
        ("test_every_master_has_what_another_answered",),
    ),
    Mistake(
        "",
        "a retry is answered because its first copy has arrived",
        "A10: a master in a minority answers a change that is not in the log.",
        (
            Edit(SERVER, "self.host = host", "self.host = host\nself.seen = {}"),
            Edit(
                SERVER,
                SUBMIT,
                f"""
                if op.kind != "query" and self.seen.get(op.client) == op.seq:
                    return self.state.configs[-1]
                self.seen[op.client] = op.seq
                {SUBMIT}
                """,
            ),
        ),
        ("test_minority_waits",),
    ),
]

PULLED = [
    Mistake(
        "",
        "a number that a master does not know yet means the newest",
        "A1: a master that is behind returns a newer configuration than the requested one.",
        (
            Edit(
                SERVER,
                "leader = self.rsm.leader",
                """
                if getattr(request.op, "num", -1) >= len(self.configs.configs):
                    request.op.num = -1
                leader = self.rsm.leader
                """,
            ),
        ),
        ("test_every_master_has_what_another_answered",),
    ),
    Mistake(
        "SM16",
        "a Join of an existing group is not recorded",
        "A9: its late copy undoes a Leave.",
        (
            Edit(
                "shardmaster/machine.py",
                RECORD,
                f"""
                if isinstance(op, AddGroup) and op.gid in self.configs[NEWEST].groups:
                    return self.configs[NEWEST]
                {RECORD}
                """,
            ),
        ),
        ("test_late_retries_of_join_and_leave",),
    ),
    Mistake(
        "SM16",
        "a Move to the shard's own group is not recorded",
        "A9: its late copy undoes another Move.",
        (
            Edit(
                "shardmaster/machine.py",
                RECORD,
                f"""
                if isinstance(op, MoveShard) and (op.shard, op.gid) in enumerate(self.configs[NEWEST].shards):
                    return self.configs[NEWEST]
                {RECORD}
                """,
            ),
        ),
        ("test_late_retry_of_a_move",),
    ),
    Mistake(
        "",
        "a clerk waits five seconds for a master",
        "A13: a master that hangs may cost its callers two seconds at most.",
        (Edit("shardmaster/clerk.py", "OPERATION_TIMEOUT: Final = 1.0", "OPERATION_TIMEOUT: Final = 5.0"),),
        ("test_masters_die",),
    ),
]

MISTAKES = {"plain_lab3": PLAIN, "lab3_pulled_shards": PULLED}
