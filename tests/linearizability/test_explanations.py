"""The explanation of a history with transactions is true, and its work is limited."""

from collections import Counter
from random import Random

import pytest

from labs.benchmark.checker import list_appends, transactions
from labs.linearizability import check
from labs.linearizability.files.timeline_page import page
from labs.linearizability.keys.explain_violation import history_until, without_answer
from labs.linearizability.micro_operations import MicroOperation, transaction
from labs.linearizability.transactions import anomalies, counterexample
from labs.linearizability.transactions.anomalies import NO_PROOF_TEXT
from labs.linearizability.transactions.subhistories import ValuePart
from labs.traces.history import Operation
from tests.linearizability.all_orders import any_order_fits, execute
from tests.linearizability.test_serializability import small_history


def times(random, now):
    return now - random.randint(0, 3), now + random.randint(0, 3)


def spoiled_operations(random):
    """Run a correct store, and then give one answer another value that its key had at some time."""
    kinds = ["txn", "txn", *random.sample(["get", "put", "append", "swap", "cas"], random.randrange(3))]
    is_unique = random.random() < 0.5
    history, states = [], [dict.fromkeys("abc", "")]
    for now in range(random.randint(4, 10)):
        value = f"{now};" if is_unique else random.choice("xy")
        each = Operation(str(now), random.choice(kinds), random.choice("abc"))
        each.call, each.return_ = times(random, now)
        each.value = {"swap": random.choice("abc"), "get": None, "txn": None}.get(each.op, value)
        each.expected = states[-1][each.key] if each.op == "cas" else None
        if each.op == "txn":
            each.reads = dict.fromkeys(random.sample("abc", random.randint(1, 3)))
            each.writes = dict.fromkeys(random.sample("abc", random.randint(0, 2)), value)
        each.result, each.reads, values = execute(each, states[-1])
        history.append(each)
        states.append(values)
    spoiled = random.choice([each for each in history if each.op == "txn"] or [None])
    if spoiled:
        key = random.choice([*spoiled.reads])
        spoiled.reads[key] = random.choice(states)[key]
    return history, spoiled


def spoiled_micro_operations(random):
    """The same for Elle's workloads. A list may also lose, gain or reorder items."""
    registers = random.choice(["", "", "ab", "a"])
    is_unique = random.random() < 0.7
    values, reads, planned = {}, [], []
    for now in range(random.randint(3, 9)):
        planned.append(steps := [])
        for number, key in enumerate(random.choices("ab", k=random.randint(1, 3))):
            value = 3 * now + number if is_unique else random.randrange(2)
            if random.random() < 0.5:
                steps.append(["read", key, values.get(key)])
                reads.append((now, steps[-1]))
            else:
                steps.append(["write" if key in registers else "append", key, value])
                values[key] = value if key in registers else [*values.get(key, []), value]
    if not reads:
        return [], None
    spoiled, step = random.choice(reads)
    step[2] = random.choice([other[2] for _, other in reads if other[1] == step[1]] + [values.get(step[1])])
    if isinstance(step[2], list) and random.random() < 0.5:
        step[2] = (
            random.choices(step[2], k=len(step[2])) if random.random() < 0.3 else random.sample(step[2], len(step[2]))
        )
    history = []
    for now, steps in enumerate(planned):
        call, end = times(random, now)
        end = end if now == spoiled or random.random() < 0.85 else None
        history.append(
            transaction(str(now), [MicroOperation(*each) for each in steps], call, end, {*"ab"} - {*registers})
        )
    return history, history[spoiled]


def assert_true(verdict, history):
    """Check what an explanation claims, by trying all orders."""
    shown = set(map(id, verdict.operations))
    if "without it" in verdict.explanation:
        (answer,) = verdict.operations
        ends = sorted(each.return_ for each in history if each.return_ is not None)
        known = next(part for time in ends if not any_order_fits(part := history_until(history, time)))
        assert any_order_fits([without_answer(each) if each is answer else each for each in known])
        return
    others = [each for each in history if id(each) not in shown]
    swaps = [each for each in others if each.op == "swap"]
    forgotten = [without_answer(each) for each in others if each.op != "swap" and each.result != "no"]
    optional = () if NO_PROOF_TEXT in verdict.explanation else swaps
    assert not any_order_fits([*verdict.operations, *swaps, *forgotten], optional)


@pytest.mark.parametrize("make", [spoiled_operations, spoiled_micro_operations])
@pytest.mark.sampled
def test_the_operations_that_are_shown_contradict_each_other(make, effort):
    names = Counter()
    for seed in range(300 * effort):
        history, spoiled = make(Random(seed))
        verdict = check(history)
        assert verdict.ok is any_order_fits(history), seed
        if not verdict.ok:
            names[verdict.anomaly] += 1
            assert_true(verdict, history)
            assert "without it" in verdict.explanation or any(each is spoiled for each in verdict.operations), seed
    assert names.total() > 60 * effort
    assert names.keys() >= {"stale read", "fractured read", "value from nowhere", "order broken"}


@pytest.mark.parametrize("small", [counterexample.MAX_PROOF_OPERATIONS, 0])
@pytest.mark.sampled
def test_an_explanation_is_true_if_many_answers_are_wrong(small, effort, monkeypatch):
    monkeypatch.setattr(counterexample, "MAX_PROOF_OPERATIONS", small)
    refuted = 0
    for seed in range(300 * effort):
        history = small_history(Random(seed))
        if not (verdict := check(history)).ok and any(each.op in ("txn", "swap") for each in verdict.operations):
            refuted += 1
            assert_true(verdict, history)
    assert refuted > 50 * effort


def bank(random, count):
    """Make transfers among five accounts, and reads of all five. The same balances come up again and again."""
    balances = dict.fromkeys("abcde", 100)
    history = [Operation("bank", "txn", "a", call=-9, return_=-8, writes=dict.fromkeys(balances, "100"))]
    for now in range(count):
        moved = random.sample([*balances], 2) if random.random() < 0.5 else []
        each = Operation(str(now), "txn", "a", call=now - random.uniform(0, 5), return_=now + random.uniform(0, 5))
        each.reads = {key: str(balances[key]) for key in moved or balances}
        for key, change in zip(moved, (-1, 1), strict=False):
            balances[key] += change
        each.writes = {key: str(balances[key]) for key in moved}
        history.append(each)
    return history


def with_a_wrong_total(history):
    wrong = next(each for each in history[len(history) * 4 // 5 :] if not each.writes)
    wrong.reads["a"] = str(int(wrong.reads["a"]) + 1)
    return wrong


@pytest.mark.parametrize(("seed", "count"), [*((seed, 100) for seed in range(8)), (0, 1000)])
@pytest.mark.sampled
def test_a_wrong_total_is_blamed_on_the_read(seed, count):
    wrong = with_a_wrong_total(history := bank(Random(seed), count))
    assert any(each is wrong for each in check(history).operations)


def test_an_explanation_that_runs_out_of_work_accuses_nobody(monkeypatch):
    for name in ("EXTRA_STEPS", "PROOF_BUDGET_FACTOR", "ANSWER_BUDGET_FACTOR"):
        monkeypatch.setattr(anomalies, name, 1)
    with_a_wrong_total(history := bank(Random(1), 300))
    verdict = check(history)
    assert (verdict.ok, verdict.operations) == (False, ())
    assert NO_PROOF_TEXT in page("bank", history, verdict, None)


def test_a_small_proof_is_found_however_old_the_value_is():
    history = [*transactions(Random(1), 10, 3000, 10)]
    reader = next(each for each in reversed(history) if each.reads)
    key = next(iter(reader.reads))
    reader.reads[key] = next(each.writes[key] for each in history if key in (each.writes or ()))
    verdict = check(history)
    assert verdict.operations[0] is reader
    assert len(verdict.operations) <= 3


def test_a_lost_append_is_found_among_many_transactions():
    history = [*list_appends(Random(1), 10, 3000)]
    assert check(history, step_limit=3000).ok
    read = next(each for each in history[2000:] if each.reads and not each.appends and each.return_)
    lost = transaction("lost", [MicroOperation("append", read.key, -1)], read.call - 2, read.call - 1, [read.key])
    verdict = check([*history, lost])
    assert verdict.anomaly == "stale read"
    assert verdict.operations[1:] == (lost,)


def test_a_read_of_thousands_of_keys_is_explained():
    def txn(call, **fields):
        return Operation(str(call), "txn", "0", call=call, return_=call + 1, **fields)

    old, new = ({str(key): value for key in range(3000)} for value in ("old", "new"))
    assert check([txn(0, writes=old), txn(2, writes=new), txn(4, reads=old)]).anomaly == "stale read"


def test_looking_at_the_writers_of_repeated_items_counts_as_work(monkeypatch):
    items, history = [], []
    for now in range(300):
        items.append(now % 5)
        history.append(transaction("a", [MicroOperation("append", "k", items[-1])], 4 * now, 4 * now + 1, "k"))
        seen = items[: len(items) // 2] if now == 250 else items
        history.append(transaction("b", [MicroOperation("read", "k", seen)], 4 * now + 2, 4 * now + 3, "k"))
    looks, before = [], ValuePart.before
    monkeypatch.setattr(
        ValuePart, "before", lambda part, reader: looks.append(len(part.writers)) or before(part, reader)
    )
    assert check(history).operations[0] is history[501]
    assert sum(looks) < 100 * anomalies.EXTRA_STEPS * 2
