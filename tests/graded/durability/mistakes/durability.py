"""Mistakes in lab 2 with disks, and the graded tests of the suite `durability` that have to notice them."""

from labs.testing import Edit, Mistake

JOURNAL = "durable/journal.py"
PEER = "durable/peer.py"
PAXOS = "durable/paxos.py"

MISTAKES = [
    Mistake(
        "DK1",
        "nothing is ever synced",
        "What a server has written can be lost when it dies.",
        (
            Edit(
                JOURNAL,
                """
                await self._disk.write(NEXT, data)
                await self._disk.sync()
                await self._disk.rename(NEXT, FILE)
                await self._disk.sync()
                """,
                """
                await self._disk.write(NEXT, data)
                await self._disk.rename(NEXT, FILE)
                """,
            ),
            Edit(
                JOURNAL,
                """
                await self._disk.append(FILE, data)
                await self._disk.sync()
                """,
                "await self._disk.append(FILE, data)",
            ),
        ),
        ("test_server_alone", "test_all_die_at_once"),
    ),
    Mistake(
        "DK2",
        "votes are not restored",
        "A decided value can be replaced, because an acceptor that voted for it has forgotten that.",
        (
            Edit(
                PEER,
                "self.lost_up_to = image.lost_up_to",
                """
                self.accepted = {}
                self.lost_up_to = image.lost_up_to
                """,
            ),
        ),
        ("test_votes_survive", "test_restart_without_the_proposer"),
    ),
    Mistake(
        "DK2",
        "promises are not restored",
        "An acceptor votes for an old ballot after it has promised a newer one.",
        (
            Edit(
                PEER,
                "self.lost_up_to = image.lost_up_to",
                """
                self.promised = NO_BALLOT
                self.lost_up_to = image.lost_up_to
                """,
            ),
        ),
        ("test_promises_survive",),
    ),
    Mistake(
        "DK3",
        "an acceptor answers before its promise or vote is on the disk",
        "The proposer counts a vote that is lost if the acceptor dies now.",
        (
            Edit(
                PAXOS,
                """
                if isinstance(reply, Promise | Accepted):
                    await self._sync()
                return Vouched(reply, self.core.disks)
                """,
                "return Vouched(reply, self.core.disks)",
            ),
        ),
        ("test_votes_survive", "test_one_sync_is_not_enough"),
    ),
    Mistake(
        "DK4",
        "a server that lost its disk votes at once",
        "It may have voted for another value in the same instance.",
        (
            Edit(
                PAXOS,
                "if self.core.lost_memory:",
                "if not records:\n    self.core.lost_up_to = -1\nif False:",
            ),
        ),
        ("test_no_second_vote", "test_rejoin_mix1", "test_rejoin_mix3"),
    ),
    Mistake(
        "DK5",
        "a server that lost its disk votes again as soon as it hears of a decision",
        "There may be later instances in which it has voted.",
        (Edit(PEER, "return len(valid) >= self.quorum", "return len(valid) >= self.quorum or bool(self.decided)"),),
        ("test_stale_server_is_not_enough",),
    ),
    Mistake(
        "DK6",
        "a server that lost its disk takes over the memory of the first other one that answers",
        "That one may have missed the newest decisions.",
        (Edit(PEER, "return len(valid) >= self.quorum", "return bool(valid)"),),
        ("test_no_second_vote", "test_stale_server_is_not_enough"),
    ),
    Mistake(
        "",
        "votes count although one of their disks was lost before the last one came",
        "A peer that has forgotten its vote can vote for another value.",
        (Edit(PEER, "self.change_ballot(NO_BALLOT)", "pass"),),
        ("test_vote_on_a_lost_disk",),
    ),
    Mistake(
        "DK9",
        "the journal is overwritten in place",
        "If the server dies now, neither the old nor the new content is complete.",
        (
            Edit(
                JOURNAL,
                """
                await self._disk.write(NEXT, data)
                await self._disk.sync()
                await self._disk.rename(NEXT, FILE)
                """,
                "await self._disk.write(FILE, data)",
            ),
        ),
        ("test_server_alone",),
    ),
    Mistake(
        "DK10",
        "the state is in a file of its own, which is written after the journal",
        "If the server dies in between, the journal begins after operations that the state does not have.",
        (
            Edit(
                PAXOS,
                "await self._journal.begin(encode(Image(entry, self.core.lost_up_to, *self._application.save())))",
                """
                applied, state = self._application.save()
                await self._journal.begin(encode(Image(entry, self.core.lost_up_to, applied, b"")))
                assert self.host.disk is not None
                await self.host.disk.write("state.new", state)
                await self.host.disk.sync()
                await self.host.disk.rename("state.new", "state")
                await self.host.disk.sync()
                """,
            ),
            Edit(
                PAXOS,
                "self._restore(_image.decode(records[0]), [_entry.decode(record) for record in records[1:]])",
                """
                image = _image.decode(records[0])
                assert self.host.disk is not None
                state = await self.host.disk.read("state")
                image = Image(image.entry, image.lost_up_to, image.applied, state)
                self._restore(image, [_entry.decode(record) for record in records[1:]])
                """,
            ),
        ),
        ("test_server_alone",),
    ),
    Mistake(
        "DK11",
        "changes are only written from time to time",
        "Answers of the last milliseconds are lost when all servers die.",
        (
            Edit(
                PAXOS,
                """
                if not self.core.lost_memory:
                    durable: asyncio.Future[None] = asyncio.get_running_loop().create_future()
                """,
                """
                if self._needs_image:
                    durable: asyncio.Future[None] = asyncio.get_running_loop().create_future()
                """,
            ),
        ),
        ("test_all_die_at_once",),
    ),
    Mistake(
        "DK12",
        "each record replaces the one before",
        "After a restart, only the last operations are there.",
        (Edit(JOURNAL, "await self._disk.append(FILE, data)", "await self._disk.write(FILE, data)"),),
        ("test_basic_persistence", "test_server_alone"),
    ),
    Mistake(
        "DK14",
        "a server begins its journal before it has recovered",
        "If it dies before the recovery is over, it takes its disk for complete.",
        (
            Edit(
                PAXOS,
                "for peer in self._others:\n    self.host.spawn(self._remember(peer))",
                """
                await self._journal.begin(encode(Image(self.core.take_all(), -1, *self._application.save())))
                for peer in self._others:
                    self.host.spawn(self._remember(peer))
                """,
            ),
        ),
        ("test_killed_while_it_recovers",),
    ),
    Mistake(
        "DK15",
        "an unfinished record at the end counts as damage",
        "After a power failure, most servers believe that they have lost their disks.",
        (
            Edit(
                JOURNAL,
                'if data[end:].strip(b"\\0"):',
                "if data[at:]:",
            ),
        ),
        ("test_server_alone",),
    ),
    Mistake(
        "DK17",
        "errors of the disk are ignored",
        "The server answers although nothing is on its disk.",
        (
            Edit(
                JOURNAL,
                """
                await self._disk.append(FILE, data)
                await self._disk.sync()
                """,
                """
                try:
                    await self._disk.append(FILE, data)
                    await self._disk.sync()
                except Exception:
                    pass
                """,
            ),
        ),
        ("test_disks_fail",),
    ),
    Mistake(
        "",
        "checksums are not compared",
        "A damaged record is used.",
        (
            Edit(
                JOURNAL, "if crc32(record) != checksum or data[end : end + 1] != END:", "if data[end : end + 1] != END:"
            ),
        ),
        ("test_flipped_bit",),
    ),
    Mistake(
        "",
        "the journal is only shortened when the server is idle",
        "Under load, it grows for ever.",
        (
            Edit(
                PAXOS,
                "self._needs_image = self._journal.size > self._journal.first + max(LONG, self._journal.first)",
                "self._needs_image = False",
            ),
        ),
        ("test_space_under_load",),
    ),
    Mistake(
        "",
        "the journal of an idle server is not shortened",
        "Old values stay on the disk.",
        (
            Edit(
                PAXOS,
                "if self.host.now() > self._last_write + QUIET:",
                "if False:",
            ),
        ),
        ("test_disk_use",),
    ),
    Mistake(
        "",
        "a server waits at most a second for a sync",
        "With a slow disk, it answers before the operation is durable.",
        (
            Edit(
                JOURNAL,
                """
                await self._disk.append(FILE, data)
                await self._disk.sync()
                """,
                """
                import asyncio

                await self._disk.append(FILE, data)
                done, _ = await asyncio.wait([asyncio.ensure_future(self._disk.sync())], timeout=1.0)
                for sync in done:
                    sync.result()
                """,
            ),
        ),
        ("test_hung_sync",),
    ),
    Mistake(
        "DK3",
        "an acceptor syncs its votes, but not its promises",
        "After a restart, it votes for an older ballot, and two values are decided.",
        (Edit(PAXOS, "if isinstance(reply, Promise | Accepted):", "if isinstance(reply, Accepted):"),),
        ("test_promise_without_a_vote",),
    ),
    Mistake(
        "",
        "a proposer does not sync its own promise",
        "After a restart, it votes for an older ballot.",
        (
            Edit(
                PAXOS,
                "await self._sync()  # This peer has already counted its own promise,"
                " so the promise must be durable first.",
                "pass",
            ),
        ),
        ("test_own_promise",),
    ),
    Mistake(
        "",
        "a recovery does not take over the highest promise",
        "A late Accept replaces a newer vote.",
        (Edit(PEER, "self.promised = max(self.promised, memory.promised)", "pass"),),
        ("test_late_accept_after_recovery",),
    ),
    Mistake(
        "",
        "the list of lost disks is not restored",
        "A proposer counts a vote that was lost.",
        (
            Edit(
                PEER,
                "self.lost_up_to = image.lost_up_to",
                """
                self.disks = [0] * self.size
                self.lost_up_to = image.lost_up_to
                """,
            ),
        ),
        ("test_vote_on_a_lost_disk",),
    ),
]
