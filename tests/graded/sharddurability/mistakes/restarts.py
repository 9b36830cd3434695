"""Mistakes in lab 3 with disks that a model wrote without seeing the tests."""

from labs.testing import Edit, Mistake

MISTAKES = [
    Mistake(
        "",
        "masters do not restore their duplicate table",
        "A change that is repeated after a restart is executed again.",
        (
            Edit(
                "shardmaster/core.py",
                "self.configs, self.newest = _decoder.decode(state)",
                "self.configs, _ = _decoder.decode(state)",
            ),
        ),
        ("test_late_move_on_new_disks",),
    ),
    Mistake(
        "",
        "a leaving shard is saved without its duplicate table",
        "The new owner executes a repeated Append again.",
        (
            Edit(
                "shardkv/core.py",
                "return encode((self.config, self.holdings))",
                """
                saved = [msgspec.structs.replace(h, newest={}) if h.state == "leaving" else h for h in self.holdings]
                return encode((self.config, saved))
                """,
            ),
        ),
        ("test_leaving_shard_keeps_its_requests",),
    ),
    Mistake(
        "",
        "a shard whose sending has begun is saved as gone",
        "After a restart, nobody has the whole shard.",
        (
            Edit(
                "shardkv/core.py",
                "return encode((self.config, self.holdings))",
                "return encode((self.config, [_nothing(h.since) if h.begun else h for h in self.holdings]))",
            ),
        ),
        ("test_move_survives_two_restarts",),
    ),
    Mistake(
        "",
        "a restart forgets that a handover has begun",
        "The old group keeps its copy, and serves it when the shard moves back.",
        (
            Edit(
                "shardkv/core.py",
                'self._log("restored")',
                """
                for holding in self.holdings:
                    holding.begun = False
                self._log("restored")
                """,
            ),
        ),
        ("test_move_back_after_two_restarts",),
    ),
    Mistake(
        "",
        "a restart drops the parts of a half-arrived shard",
        "The server waits for parts that nobody sends again.",
        (
            Edit(
                "shardkv/core.py",
                'self._log("restored")',
                """
                for holding in self.holdings:
                    if holding.state == "arriving":
                        holding.values, holding.newest = {}, {}
                self._log("restored")
                """,
            ),
        ),
        ("test_new_group_dies_during_a_move",),
    ),
]
