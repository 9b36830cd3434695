"""Mistakes in lab 2 with disks that a model wrote without seeing the tests."""

from labs.testing import Edit, Mistake

MISTAKES = [
    Mistake(
        "",
        "the own vote counts before it is durable",
        "An answered Put is on too few disks.",
        (
            Edit(
                "durable/peer.py",
                """
                if peer != self.me:
                    super().vote_from(peer, ballot, seq)
                """,
                "super().vote_from(peer, ballot, seq)",
            ),
        ),
        ("test_server_alone",),
    ),
    Mistake(
        "",
        "the new journal is renamed before its sync",
        "The name can survive a death without the data.",
        (
            Edit(
                "durable/journal.py",
                """
                await self._disk.write(NEXT, data)
                await self._disk.sync()
                """,
                "await self._disk.write(NEXT, data)",
            ),
        ),
        ("test_server_alone",),
    ),
    Mistake(
        "",
        "the rename is not synced",
        "The old journal comes back, without the newest votes.",
        (
            Edit(
                "durable/journal.py",
                """
                await self._disk.rename(NEXT, FILE)
                await self._disk.sync()
                """,
                "await self._disk.rename(NEXT, FILE)",
            ),
        ),
        ("test_server_alone",),
    ),
    Mistake(
        "",
        "an image leaves out open votes for other proposers",
        "After a second restart, another value can be decided.",
        (
            Edit(
                "durable/peer.py",
                "accepted = [(seq, ballot, value) for seq, (ballot, value) in self.accepted.items()]",
                "accepted = [(seq, ballot, value) for seq, (ballot, value) in self.accepted.items()"
                " if owner(ballot) == self.me]",
            ),
        ),
        ("test_votes_survive_two_restarts",),
    ),
    Mistake(
        "",
        "the duplicate table is not restored",
        "An Append that is repeated after a restart is executed again.",
        (
            Edit(
                "kvpaxos/machine.py",
                "self.values, self.newest = _decoder.decode(state)",
                "self.values, _ = _decoder.decode(state)",
            ),
        ),
        ("test_late_append",),
    ),
    Mistake(
        "",
        "damage in the middle is taken for the end of the journal",
        "The server votes although it has lost later votes.",
        (Edit("durable/journal.py", 'if data[end:].strip(b"\\0"):', 'if not records and data[end:].strip(b"\\0"):'),),
        ("test_flipped_bit",),
    ),
    Mistake(
        "",
        "a restarted server appends behind a torn record",
        "At the next restart, the journal counts as damaged.",
        (
            Edit(
                "durable/paxos.py",
                "self._restore(_image.decode(records[0]), [_entry.decode(record) for record in records[1:]])",
                """
                self._restore(_image.decode(records[0]), [_entry.decode(record) for record in records[1:]])
                self._journal.first, self._journal.size = len(records[0]), sum(map(len, records))
                self._decided_size = sum(len(value) for _, value in _image.decode(records[0]).entry.learned)
                self._needs_image = False
                self.core.take_changes()
                """,
            ),
        ),
        ("test_server_alone",),
    ),
    Mistake(
        "",
        "a recovering peer counts itself in the majority",
        "It can recover from servers that have missed a decision.",
        (Edit("durable/peer.py", "return len(valid) >= self.quorum", "return len(valid) + 1 >= self.quorum"),),
        ("test_no_second_vote",),
    ),
    Mistake(
        "",
        "recovery copies decisions but no open votes",
        "A value whose decision only the proposer knows can be replaced.",
        (
            Edit(
                "durable/peer.py",
                """
                elif ballot != UNTOLD and self.is_open(seq):
                    self.accepted[seq] = max(self.accepted.get(seq, (NO_BALLOT, b"")), (ballot, value))
                """,
                "",
            ),
        ),
        ("test_late_accept_after_recovery",),
    ),
    Mistake(
        "",
        "a proposer ignores lost disks that voters report",
        "It counts a vote that its acceptor has forgotten.",
        (
            Edit(
                "durable/paxos.py",
                "self.core.hear_of_disks(vouched.disks)"
                "  # If a disk was lost, the ballot changes, and the answer does not count.",
                "pass",
            ),
        ),
        ("test_vote_on_a_lost_disk",),
    ),
    Mistake(
        "",
        "a peer without memory helps another to recover",
        "Two empty disks count towards a majority.",
        (
            Edit(
                "durable/peer.py",
                """
                if self.lost_memory:
                    return Abstained(self.done)
                """,
                "",
            ),
        ),
        ("test_no_second_vote",),
    ),
    Mistake(
        "",
        "recovery is recorded before the state has arrived",
        "When each server has recovered once, no disk has the data.",
        (Edit("durable/paxos.py", "if knows_enough and not self._application.lacks_state():", "if knows_enough:"),),
        ("test_late_append",),
    ),
    Mistake(
        "",
        "a failed append is ignored",
        "A vote is sent although it is not on the disk.",
        (
            Edit("durable/journal.py", "from common.disk import Disk", "from common.disk import Disk, DiskFailed"),
            Edit(
                "durable/journal.py",
                "await self._disk.append(FILE, data)",
                """
                try:
                    await self._disk.append(FILE, data)
                except DiskFailed:
                    return
                """,
            ),
        ),
        ("test_disks_fail",),
    ),
]
