"""Step B: the log. No peer restarts, and none has a disk or a snapshot."""

from collections.abc import Awaitable, Callable

from raft_helpers import ELECTION_WITHIN, POLL, Group, peers
from raft_messages import AppendEntries, Entry
from raft_stage import MOMENT, REAL, Call, Stage, about_reply, commands_of, entries, stage

from labs.testing import NONE, Cluster, about, graded, random_text

SUITE = "raft"


# --- real peers ------------------------------------------------------------------------------------------------------


@graded(part="B", points=2, within=60.0, rules="B1")
async def test_agreement(cluster: Cluster) -> None:
    """All peers apply the commands, also several at once.

    Catches: entries that are not sent, committed or applied; a follower that accepts a command; two commands that get
    one index.
    """
    async with peers(cluster, 3) as group:
        for command in "abc":
            await group.agree(command)
        leader = await group.leader()
        follower = group.others(leader)[0]
        if await group.submit(follower, "stray"):
            role = (await group.state(follower)).role
            with about(asked=follower, request="Submit"):
                assert role == "leader", f"{follower} accepted a command, but is a {role} (§5.3)"
        term = (await group.state(leader)).term
        indexes = await cluster.gather(*(group.submit(leader, command) for command in "vwxyz"))
        await group.agree("last")
        if (await group.state(leader)).term == term:
            applied = [group.watch.commands.get(index or 0) for index in indexes]
            with about(servers=[leader]):
                assert applied == [*"vwxyz"], f"{leader} gave v to z the indexes {indexes}, which have {applied} (§5.3)"


async def cost(group: Group, count: Callable[[str], int], work: Callable[[str], Awaitable[object]]) -> int:
    """Return by how much some work raises a count of the taps. It gets the leader. An election repeats it."""
    for _ in range(3):
        leader = await group.leader()
        before, elections = sum(map(count, group.names)), len(group.watch.leaders)
        await work(leader)
        used = sum(map(count, group.names)) - before
        if await group.leader() == leader and len(group.watch.leaders) == elections:
            break
    return used


@graded(part="B", points=1, within=60.0, rules="B8", symptom="wrong")
async def test_bytes(cluster: Cluster) -> None:
    """Each command is sent to each follower about once.

    Catches: a leader that sends entries again although the follower has acknowledged them.
    """
    async with peers(cluster, 3) as group:
        group.tap(NONE)
        await group.agree("first")

        async def large_commands(_: str) -> None:
            for _number in range(10):
                await group.agree(random_text(cluster, 5000))

        sent = await cost(group, cluster.bytes_to, large_commands)
        assert sent <= 200_000, f"ten commands of 5,000 bytes took {sent:,} bytes, and 200,000 are allowed (§5.3)"


@graded(part="B", points=1, within=60.0, rules="B8", symptom="wrong")
async def test_calls(cluster: Cluster) -> None:
    """The peers send few requests.

    Catches: a loop without a pause; heartbeats that are too frequent; several rounds of requests for each command.
    """
    async with peers(cluster, 3) as group:
        group.tap(NONE)
        await group.leader()
        sent = sum(map(cluster.calls, group.names))
        assert sent <= 30, f"the first election took {sent} requests, and 30 are allowed (§5.2)"
        await group.agree("first")

        async def burst(leader: str) -> None:
            await cluster.gather(*(group.submit(leader, str(number)) for number in range(11)))
            await group.agree(random_text(cluster, 8))

        sent = await cost(group, cluster.calls, burst)
        assert sent <= 42, f"a burst of twelve commands took {sent} requests, and 42 are allowed (§5.3)"
        rate = await cost(group, cluster.calls, lambda _: cluster.sleep(1.0))
        assert rate <= 60, f"idle peers send {rate} requests in a second, and 60 are allowed (§5.2)"


@graded(part="B", points=2, within=60.0, rules="B1 B5")
async def test_followers_fail(cluster: Cluster) -> None:
    """Five peers go on without two followers, but not without three.

    Catches: a leader that waits for all followers, or commits without a majority; a follower that does not catch up.
    """
    async with peers(cluster, 5) as group:
        await group.agree("a")
        for command in "bc":
            leader = await group.leader()
            group.cut_off(next(name for name in group.connected if name != leader))
            await group.agree(command)
        leader = await group.leader()
        group.cut_off(next(name for name in group.connected if name != leader))
        await group.submit(leader, "lonely")
        await group.expect_unapplied("lonely", "only two of five peers can have it (§5.3)", 2.0)
        group.connect(*group.names)
        await group.agree("d")


@graded(part="B", points=2, within=90.0, rules="B1 B2 B4")
async def test_old_leader_rejoins(cluster: Cluster) -> None:
    """A leader that was cut off gives up its own entries.

    Catches: a new leader that does not continue the log; entries of the old leader that stay, or are applied.
    """
    async with peers(cluster, 3) as group:
        await group.agree("a")
        first = await group.leader()
        group.cut_off(first)
        for command in "xyz":
            await group.submit(first, command)
        await group.agree("b")
        second = await group.leader()
        group.cut_off(second)
        await group.submit(second, "w")
        group.connect(first)
        await group.agree("c")
        group.connect(second)
        await group.agree("d")


@graded(part="B", points=1, within=120.0, rules="B2 B4 B7")
async def test_long_wrong_logs(cluster: Cluster) -> None:
    """Followers with fifty wrong entries catch up.

    Twice, a leader and one follower are cut off and get fifty commands, while the majority goes on. Catches: wrong
    entries that stay; a leader that takes too long to find where the logs match.
    """
    async with peers(cluster, 5) as group:
        await group.agree("first")
        for turn in "ab":
            leader = await group.leader()
            minority = [leader, group.others(leader)[0]]
            group.cut_off(*minority)
            cluster.partition(minority)
            for number in range(50):
                await group.submit(leader, f"lost {turn}{number}")
            other = await group.leader()
            for number in range(49):
                await group.submit(other, f"{turn}{number}")
            await group.agree(f"{turn}49")
            group.cut_off(other)
            group.connect(*minority)
            await group.agree(f"after {turn}")
            group.connect(other)
        await group.agree("last")


# --- a follower among puppets ----------------------------------------------------------------------------------------


@graded(part="B", points=1.5, within=60.0, rules="B2", symptom="wrong")
async def test_logs_are_compared(cluster: Cluster) -> None:
    """A follower refuses whatever does not continue its log.

    Catches: a heartbeat that is accepted without the check; a `prev_log_index` past the end of the log; a handler that
    goes on after it has refused.
    """
    async with stage(cluster) as it:
        await it.give(entries(1, "ab"))
        for prev, why in (
            ((2, 2), "its entry 2 has term 1"),
            ((3, 2), "its log ends at 2"),
            ((9, 2), "its log ends at 2"),
        ):
            for new in [], entries(2, "x"):
                reply = await it.append(prev, new, commit=9)
                with about_reply(AppendEntries):
                    assert not reply.success, (
                        f"{REAL} accepted {len(new)} entries after index {prev[0]} of term {prev[1]}, but {why} "
                        "(Figure 2, AppendEntries, step 2)"
                    )
                state = await it.state()
                assert "x" not in commands_of(state.log), f"{REAL} refused an entry, but took it (Figure 2, step 2)"
                assert state.commit_index == 0, (
                    f"{REAL} has commit_index {state.commit_index}, but a refused request commits nothing (Figure 2)"
                )


@graded(part="B", points=1.5, within=60.0, rules="B2", symptom="wrong")
async def test_late_request(cluster: Cluster) -> None:
    """A late request removes no entries, and a conflict removes all that follow it.

    Catches: a follower that cuts its log after `prev_log_index` without a conflict, or keeps entries after a conflict.
    """
    async with stage(cluster) as it:
        await it.give(entries(1, "abcd"))
        for late in entries(1, "b"), []:
            with about_reply(AppendEntries):
                assert (await it.append((1, 1), late)).success, f"{REAL} refused a request that matches its log (§5.3)"
            await it.expect_log("abcd", "only a conflict removes entries (Figure 2, AppendEntries, step 3)")
        await it.new_term()
        await it.append((1, 1), [Entry(1, "b"), Entry(2, "x")])
        await it.expect_log("abx", "a conflict removes the entry and all after it (Figure 2, AppendEntries, step 3)")


@graded(part="B", points=2, within=60.0, rules="B3", symptom="wrong")
async def test_follower_commits_what_it_has_compared(cluster: Cluster) -> None:
    """A follower commits only as far as the request goes.

    It has a wrong entry at index 2. The new leader has committed another one there, but sends only a heartbeat after
    index 1. Catches: a follower that commits up to `min(leader_commit, the end of the log)`; a `commit_index` that
    falls.
    """
    async with stage(cluster) as it:
        await it.give(entries(1, "ax"))
        await it.new_term()
        await it.append((1, 1), commit=2)
        await it.until_applied(1)
        why = "the request reached only to index 1 (Figure 2, AppendEntries, step 5)"
        await it.group.expect_unapplied("x", why, MOMENT)
        await it.append((1, 1), entries(2, "b"), commit=2)
        await it.until_applied(2)
        for late in 1, 3:
            await it.append((1, 1), commit=late)
            index = (await it.state()).commit_index
            assert index == 2, f"{REAL} has commit_index {index} after leader_commit={late}, expected 2 (rule B3)"


@graded(part="B", points=2, within=60.0, rules="B4", symptom="wrong")
async def test_votes_need_a_log_that_is_up_to_date(cluster: Cluster) -> None:
    """A vote compares the last terms of the logs first, and then their lengths.

    Catches: a comparison of the lengths only, or of the terms only.
    """
    async with stage(cluster) as it:
        await it.give([Entry(1, "a"), Entry(3, "b"), Entry(3, "c")])
        for last, granted in ((9, 2), False), ((2, 3), False), ((0, 0), False), ((3, 3), True), ((2, 4), True):
            await it.expect_vote(last, granted, "its own ends at index 3 with term 3 (§5.4.1)")


@graded(part="B", points=1, within=60.0, rules="A4 B4", symptom="hang")
async def test_refused_candidate_does_not_restart_the_timer(cluster: Cluster) -> None:
    """A candidate with an old log does not keep a better one from trying.

    It asks for a vote again and again, in ever higher terms. Catches: a timer that restarts whenever the term rises.
    """
    async with stage(cluster) as it:
        await it.give(entries(1, "a"))
        known = len(await it.calls("p2"))

        async def campaigns() -> bool:
            await it.ask_vote(await it.new_term(), "p3")
            return len(await it.calls("p2")) > known

        what = f"{REAL} to start an election. Only a granted vote restarts its timer (Figure 2, Followers)"
        await cluster.until(campaigns, ELECTION_WITHIN, what, 4 * POLL)


@graded(part="B", points=1, within=60.0, rules="A4", symptom="wrong")
async def test_mismatch_restarts_the_timer(cluster: Cluster) -> None:
    """A follower whose log is being repaired starts no election.

    Catches: an election timer that restarts only if the logs match.
    """
    async with stage(cluster) as it:
        terms, end = set(), cluster.now() + 3.5
        while cluster.now() < end:
            terms.add((await it.append((5, 1))).term)
            await cluster.sleep(2 * POLL)
        assert len(terms) <= 2, f"{REAL} left its term {len(terms) - 1} times while its leader kept calling it (§5.2)"


# --- a leader among puppets ------------------------------------------------------------------------------------------


def has_entry_of(term: int, call: Call) -> bool:
    """Whether a request has an entry of this term."""
    return isinstance(call.request, AppendEntries) and any(entry.term == term for entry in call.request.entries)


@graded(part="B", points=2, within=60.0, rules="B5", symptom="wrong")
async def test_figure_8(cluster: Cluster) -> None:
    """Figure 8: an entry of an earlier term is not committed by counting its copies.

    The new leader has old entries, and followers acknowledge them, but no entry of the new term. A peer with other
    entries could still be elected. Catches: a leader that commits whatever a majority has, or looks at the term of its
    last entry instead.
    """
    async with stage(cluster) as it:
        log = entries(1, ["old"] * 300)
        await it.give(log)
        term = await it.elect()

        async def acknowledge_old_entries(puppet: str, has: list[Entry]) -> None:
            end = cluster.now() + 1.0
            await it.follow(puppet, has, lambda: cluster.now() > end, "a second", lambda call: has_entry_of(term, call))
            why = f"it is from term 1, and no follower has an entry of term {term} (§5.4.2, Figure 8)"
            await it.group.expect_unapplied("old", why, POLL)

        await acknowledge_old_entries("p2", log)
        await it.submit("new")
        await acknowledge_old_entries("p3", [])
        applied = it.group.watch.commands.values()
        await it.follow("p2", log, lambda: "new" in applied, f"{REAL} to commit an entry that a majority has (§5.3)")


async def hold_first_request_with(it: Stage, command: str, log: list[Entry]) -> Call:
    """Let p2 follow until it gets a command. Return this request, which is not answered."""

    def found() -> list[Call]:
        return [call for call in it.heard("p2") if call.carries(command)]

    await it.follow("p2", log, found, f'{REAL} to send "{command}" (§5.3)', lambda call: call.carries(command))
    return found()[0]


@graded(part="B", points=2, within=60.0, rules="B6", symptom="wrong")
async def test_reply_covers_only_its_request(cluster: Cluster) -> None:
    """A reply acknowledges only the entries of its request.

    The leader gets a second command while the reply for the first is on its way. Catches: a `match_index` that comes
    from the leader's present log or from `next_index`.
    """
    async with stage(cluster) as it:
        await it.elect()
        await it.submit("first")
        call = await hold_first_request_with(it, "first", [])
        await it.submit("second")
        await it.answer(call, True)
        await it.group.expect_unapplied("second", "no follower has acknowledged it (Figure 2, Leaders)", MOMENT)


@graded(part="B", points=2, within=60.0, rules="A5 B6", symptom="wrong")
async def test_reply_of_an_earlier_term(cluster: Cluster) -> None:
    """A reply from an earlier leadership acknowledges nothing.

    The leader's entries are replaced, it is elected again, and it gets a new command. Only then come the replies for
    its old entries. Catches: a reply that is used although the term has changed since its request.
    """
    async with stage(cluster) as it:
        first = await it.elect()
        for command in "abcd":
            await it.submit(command)
        await hold_first_request_with(it, "a", [])
        await it.give(entries(await it.new_term(), ["other"]))
        await it.elect()
        await it.submit("new")
        for call in await it.calls("p2"):
            if call.request.term == first and isinstance(call.request, AppendEntries):
                await it.answer(call, True)
        await it.group.expect_unapplied("new", f"the only replies were for entries of term {first} (§5.4.2)", MOMENT)


@graded(part="B", points=1, within=60.0, rules="B5 B6", symptom="wrong")
async def test_new_leadership_forgets_matches(cluster: Cluster) -> None:
    """A leader that is elected again knows nothing about the logs of the others.

    One of five peers had acknowledged entries that were then replaced. Catches: a `match_index` that is not reset.
    """
    async with stage(cluster, 5) as it:
        await it.elect()
        for command in "abcd":
            await it.submit(command)
        await it.replicate("p2", [], "d")
        other = entries(await it.new_term(), ["other"])
        await it.give(other)
        await it.elect()
        await it.submit("new")
        await it.replicate("p3", other, "new")
        await it.group.expect_unapplied("new", "only two of five peers have it (Figure 2: matchIndex is reset)", MOMENT)


@graded(part="B", points=1, within=60.0, rules="A5 B6", symptom="wrong")
async def test_refusal_about_the_term(cluster: Cluster) -> None:
    """A refusal of an old term says nothing about the logs.

    A heartbeat from the peer's earlier leadership is refused with the present term. Catches: a `next_index` that falls.
    """
    async with stage(cluster) as it:
        await it.give(entries(1, "abc"))
        first = await it.elect()
        await it.wait_for(lambda call: isinstance(call.request, AppendEntries), "a heartbeat (§5.2)", "p2")
        await it.ask_vote(await it.new_term(), "p3")
        second = await it.elect()
        for call in await it.calls("p2"):
            if call.request.term == first and isinstance(call.request, AppendEntries):
                await it.answer(call, False, term=second)
        await cluster.sleep(MOMENT)
        for call in await it.calls("p2"):
            if isinstance(call.request, AppendEntries):
                assert call.request.prev_log_index >= 3, (
                    f"{REAL} went back to index {call.request.prev_log_index}, although p2 only refused the old term "
                    f"{first} (Figure 2, Leaders: only a log inconsistency lowers nextIndex)"
                )


@graded(part="B", points=1, within=90.0, rules="B7", symptom="wrong")
async def test_backing_up(cluster: Cluster) -> None:
    """The leader skips a whole term of wrong entries at a time.

    Catches: a follower that does not say where to retry; a leader that goes back one entry at a time.
    """
    async with stage(cluster) as it:
        await it.give([Entry(1, "a"), *entries(3, ["b"] * 60)])
        for prev, most in ((50, 4), 2), ((99, 4), 62):
            advice = (await it.append(prev)).retry_from
            with about_reply(AppendEntries):
                assert 1 <= advice <= most, (
                    f"{REAL} answered prev_log_index={prev[0]} with retry_from={advice}, expected 1 to {most} (rule B7)"
                )
        await it.elect()
        await it.submit("new")
        log = [Entry(1, "a"), *entries(2, ["wrong"] * 60)]

        def tried() -> int:
            requests = (call.request for call in it.heard("p2"))
            return len({each.prev_log_index for each in requests if isinstance(each, AppendEntries)})

        await it.follow(
            "p2", log, lambda: tried() > 10 or "b" in commands_of(log), f"{REAL} to repair the log of p2 (§5.3)"
        )
        assert "b" in commands_of(log), (
            f"{REAL} has tried {tried()} indexes for one term of wrong entries (end of §5.3)"
        )
