"""Operations on several keys are checked for strict serializability."""

from collections import Counter
from random import Random

import pytest

from labs.benchmark.checker import transactions
from labs.linearizability import check, legal_prefix
from labs.linearizability.files.timeline_page import page
from labs.linearizability.transactions.subhistories import Excerpt, WriteIndex
from labs.traces.history import History, Operation
from tests.linearizability.all_orders import any_order_fits, execute


def txn(call, end, reads=None, writes=None):
    return Operation(
        f"ck-{call}", "txn", next(iter(reads or writes)), call=call, return_=end, reads=reads, writes=writes
    )


def small_history(random):
    """Run a store that sometimes falls back to an old value."""
    kinds = [
        "txn",
        "txn",
        *random.sample(["txn", "get", "put", "append", "append", "swap", "cas"], random.randrange(5)),
    ]
    is_unique, spread = random.random() < 0.7, random.randint(1, 5)
    states, history = [dict.fromkeys("abc", "")], []
    for now in range(random.randint(2, 9)):
        value = f"{now};" if is_unique else random.choice(["", "x", "y", "xy"])
        each = Operation(f"ck-{now}", random.choice(kinds), random.choice("abc"), call=now - random.randint(0, spread))
        each.value = {"swap": random.choice("abc"), "get": None, "txn": None}.get(each.op, value)
        if each.op == "txn":
            each.reads = dict.fromkeys(random.sample("abc", random.randint(0, 3)))
            written_keys = random.sample("abc", random.randint(0, 2))
            each.writes = {key: key + value if now % 2 else value for key in written_keys}
        if each.op == "cas":
            each.expected = random.choice(states)[each.key]
        values = {key: (random.choice(states) if random.random() < 0.3 else states[-1])[key] for key in "abc"}
        result, reads, values = execute(each, values)
        states.append(values)
        if random.random() < 0.85:
            each.result, each.reads, each.return_ = result, reads, now + random.randint(0, spread)
        history.append(each)
    return history


def compare(seeds):
    verdicts = Counter()
    for seed in seeds:
        history = small_history(Random(seed))
        verdict = check(history)
        assert verdict.ok is any_order_fits(history), seed
        verdicts[verdict.ok] += 1
        if verdict.ok and len(answers := [each for each in history if each.op != "swap"]) > 1:
            assert any_order_fits(
                Excerpt(WriteIndex(history), answers[seed % 2 :: 2], {*map(id, history)}).history()
            ), seed
    return verdicts


def test_the_verdict_is_that_of_trying_all_orders(effort):
    verdicts = compare(range(400 * effort))
    assert min(verdicts[True], verdicts[False]) > 60 * effort


BOTH = txn(0, 1, writes={"a": "1", "b": "2"})
ANOMALIES = [
    # The value of "a" is older than the last write to "a", but it is right: the swap has brought it.
    (
        "order broken",
        [
            BOTH,
            txn(2, 3, writes={"a": "3"}),
            Operation("ck", "swap", "a", "b", None, 4, 5),
            txn(6, 7, {"a": "2", "b": "1"}),
        ],
    ),
    ("fractured read", [txn(0, None, writes={"a": "1", "b": "2"}), txn(2, 3, {"a": "1", "b": ""})]),
    ("fractured read", [BOTH, txn(1, 2, writes={"a": "3", "b": "4"}), txn(3, 4, {"a": "1", "b": "4"})]),
    ("fractured read", [BOTH, Operation("ck", "swap", "a", "b", None, 2, 5), txn(3, 4, {"a": "2", "b": "2"})]),
    ("lost update", [txn(0, 2, {"a": ""}, {"a": "1"}), txn(1, 3, {"a": ""}, {"a": "2"})]),
    ("write skew", [txn(0, 2, {"a": ""}, {"b": "1"}), txn(1, 3, {"b": ""}, {"a": "2"})]),
    ("stale read", [BOTH, txn(2, 3, {"a": "", "b": ""})]),
    ("value from nowhere", [txn(2, 3, {"a": "7", "b": ""})]),
    ("applied twice", [Operation("ck", "append", "a", "1;", None, 0, 1), txn(2, 3, {"a": "1;1;", "b": ""})]),
    ("order broken", [BOTH, Operation("ck", "swap", "a", "b", None, 2, 3), txn(4, 5, {"a": "1", "b": "2"})]),
]


@pytest.mark.parametrize(("anomaly", "proof"), ANOMALIES)
def test_an_anomaly_is_named_and_drawn_among_innocent_operations(anomaly, proof):
    history = [*transactions(Random(1), 3, 60, 4), *proof]
    verdict = check(history)
    assert (verdict.ok, verdict.anomaly, verdict.operations[0]) == (False, anomaly, proof[-1])
    assert sorted(map(id, verdict.operations)) == sorted(map(id, proof))
    drawn = page("h", history, verdict, legal_prefix(history, verdict))
    assert f"not strictly serializable: {anomaly}" in drawn
    assert all(f">{each.client}</div>" in drawn for each in proof)
    assert "key 1" not in drawn


def test_earlier_and_later_swaps_do_not_hide_the_name():
    swaps = [Operation("ck", "swap", "a", "b", None, call, call + 1) for call in (-5, 5)]
    assert check([*swaps, BOTH, txn(0, 2, {"a": "1", "b": ""})]).anomaly == "fractured read"


@pytest.mark.parametrize(("clients", "swaps"), [(20, 0.0), (5, 0.2)])
def test_unique_values_need_few_steps(clients, swaps):
    assert check(transactions(Random(1), clients, 2000, 10, swaps), step_limit=10_000).ok


def test_a_search_that_gives_up_is_inconclusive():
    assert check(transactions(Random(1), 8, 400, 4, 0.5), step_limit=1).ok is None


def test_recorded_transactions_are_saved_and_read_again(tmp_path):
    history = History()
    history.end_transaction(history.begin_transaction("ck", 0.0, writes={"a": "1"}), 0.0)
    history.end_transaction(history.begin_swap("ck", 0.0, "a", "b"), 0.0)
    history.end_transaction(history.begin_transaction("ck", 0.0, ["a", "b"]), 0.0, {"a": "", "b": "1"})
    with pytest.raises(AssertionError, match=r"got values for \['a'\]"):
        history.end_transaction(history.begin_transaction("ck", 0.0, ["a", "b"]), 0.0, {"a": ""})
    history.write(tmp_path / "history.jsonl")
    assert History.read(tmp_path / "history.jsonl").operations == history.operations
    assert check(history).ok
