"""Test the linearizability checker: its results, its explanations and its speed."""

import math
import os
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from labs.linearizability import check, check_lazily
from labs.linearizability.files.detect_format import read
from labs.linearizability.keys.search import Budget, search
from labs.linearizability.operation_text import describe
from labs.traces.history import History, Operation, OperationKind
from tests.linearizability.fuzz import compare, is_linearizable, random_history


def operation(
    client: str, kind: OperationKind, argument: str | None, result: str | None, call: float, end: float | None
) -> Operation:
    return Operation(client, kind, "k", argument, result, float(call), None if end is None else float(end))


def get(client: str, result: str, call: float, end: float | None) -> Operation:
    return operation(client, "get", None, result, call, end)


def put(client: str, value: str, call: float, end: float | None) -> Operation:
    return operation(client, "put", value, None, call, end)


def append(client: str, value: str, call: float, end: float | None) -> Operation:
    return operation(client, "append", value, None, call, end)


def cas(client: str, expected: str, value: str, result: str, call: float, end: float | None) -> Operation:
    return Operation(client, "cas", "k", value, result, float(call), None if end is None else float(end), expected)


# --- brute force -----------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_agrees_with_brute_force(effort: int) -> None:
    random = Random("brute force")
    outcomes = Counter(compare(random_history(random)) for _ in range(4_000 * effort))
    anomalies = {"lost write", "stale read", "applied twice", "value from nowhere", "order broken"}
    for decided in ("epochs", "search"):
        assert {f"{decided}: {outcome}" for outcome in {*anomalies, "linearizable"}} <= set(outcomes)
    assert sum(count for outcome, count in outcomes.items() if "linearizable" not in outcome) > 600 * effort
    assert sum(count for outcome, count in outcomes.items() if "many" in outcome) < 20 * effort


def test_the_search_is_right_when_many_writes_have_no_answer(effort: int) -> None:
    random = Random("no answer")
    for _ in range(2_000 * effort):
        history = []
        for client in "01234567":
            call, value, old = random.randrange(12), random.choice("abc"), random.choice("ab")
            end = random.choice([None, call + random.randrange(4)])
            swap = cas(client, old, value, "yes", call, end) if end else put(client, value, call, end)
            history.append(random.choice([get(client, old, call, call + 1), put(client, value, call, end), swap]))
            if random.random() < 0.1:
                history[-1] = Operation(client, "cas", "k", value, call=call, expected=old)
        assert (search(history, Budget(10_000)) is not None) == is_linearizable(history), history


# --- explanations ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("history", "explanation"),
    [
        (
            [put("ck-1", "a", 1, 2), put("ck-2", "b", 2.5, 2.9), get("ck-1", "a", 3.1, 3.12)],
            'stale read: Get("k") by ck-1 (3.100 s to 3.120 s) gave "a", expected "b", because Put("k", "b") by ck-2'
            ' (2.500 s to 2.900 s) had been answered since Put("k", "a") by ck-1 (1.000 s to 2.000 s)',
        ),
        (
            [append("ck-1", "x", 1, 2), append("ck-2", "y", 3, 4), get("ck-1", "x", 5, 6)],
            'lost write: Get("k") by ck-1 (5.000 s to 6.000 s) gave "x", expected "xy", '
            'because Append("k", "y") by ck-2 (3.000 s to 4.000 s) had been answered before',
        ),
        (
            [append("ck-1", "x", 1, 2), append("ck-2", "y", 3, 4), get("ck-1", "yx", 5, 6)],
            'order broken: Get("k") by ck-1 (5.000 s to 6.000 s) gave "yx", expected "xy", because Append("k", "x")'
            ' by ck-1 (1.000 s to 2.000 s) had been answered before Append("k", "y") by ck-2 (3.000 s to 4.000 s) was'
            " called",
        ),
        (
            [append("ck-1", "x 0 0 y", 1, 2), get("ck-1", "x 0 0 yx 0 0 y", 5, 6)],
            'applied twice: Get("k") by ck-1 (5.000 s to 6.000 s) gave "x 0 0 yx 0 0 y", expected "x 0 0 y", '
            'because Append("k", "x 0 0 y") by ck-1 (1.000 s to 2.000 s) was called only once',
        ),
        (
            [put("ck-1", "a", 1, 2), get("ck-1", "c", 3, 4)],
            'value from nowhere: Get("k") by ck-1 (3.000 s to 4.000 s) gave "c", expected "a", '
            "because nobody had put that",
        ),
        (
            [put("ck-1", "a", 1, 2), put("ck-2", "b", 3, None), get("ck-1", "b", 4, 5), get("ck-1", "a", 6, 7)],
            'stale read: Get("k") by ck-1 (6.000 s to 7.000 s) gave "a", expected for example "b", because Get("k") by'
            ' ck-1 (4.000 s to 5.000 s) had given "b" since Put("k", "a") by ck-1 (1.000 s to 2.000 s)',
        ),
        (
            [put("ck-1", "a", 1, 2), cas("ck-2", "b", "c", "yes", 3, 4)],
            'value from nowhere: Cas("k", "b", "c") by ck-2 (3.000 s to 4.000 s) gave true, expected false, '
            'the value being "a", because nobody had written "b"',
        ),
        (
            [
                put("ck-1", "a", 1, None),
                put("ck-2", "b", 1, None),
                get("ck-3", "a", 2, 3),
                get("ck-4", "b", 2, 3.5),
                get("ck-3", "b", 5, 6),
                get("ck-4", "a", 5, 7),
            ],
            'order broken: Get("k") by ck-4 (5.000 s to 7.000 s) gave "a", expected for example "b", because Get("k")'
            ' by ck-3 (2.000 s to 3.000 s) had been answered before Get("k") by ck-3 (5.000 s to 6.000 s) was called,'
            ' and Get("k") by ck-4 (2.000 s to 3.500 s) before Get("k") by ck-4 (5.000 s to 7.000 s), so each of the'
            " two values would have to come first",
        ),
    ],
)
def test_explanations(history: list[Operation], explanation: str) -> None:
    verdict = check(history)
    assert not verdict.ok
    assert verdict.explanation == explanation
    assert explanation.startswith(f"{verdict.anomaly}: ")


@pytest.mark.parametrize(
    ("history", "explanation", "named"),
    [
        (  # a Put that was executed as an Append
            [append("1", "x;", 0, 1), put("1", "p;", 2, 3), get("1", "x;p;", 4, 5)],
            'order broken: … gave "x;p;", expected "p;", because Put("k", "p;") by 1 (2.000 s to 3.000 s) replaces'
            " what was"
            " there, but here it follows something else",
            [2, 1],
        ),
        (  # a Put that was executed twice
            [put("1", "a", 0, 1), get("1", "aa", 2, 3)],
            'applied twice: … gave "aa", expected "a", because Put("k", "a") by 1 (0.000 s to 1.000 s) replaces what'
            " was"
            " there, but here it follows something else",
            [1, 0],
        ),
        (  # another put between the two gets
            [
                put("1", "p;", 0, 1),
                append("1", "x;", 2, 3),
                append("1", "y;", 4, 5),
                get("1", "p;x;y;", 6, 7),
                put("1", "q;", 8, 9),
                get("1", "p;y;", 10, 11),
            ],
            'lost write: … gave "p;y;", expected "q;", because Put("k", "q;") by 1 (8.000 s to 9.000 s) had been'
            ' answered since Put("k", "p;") by 1 (0.000 s to 1.000 s)',
            [5, 4, 0],
        ),
        (  # each Put proves that the answer is wrong, but only the last one explains the expected value
            [put("1", "1", 0, 1), put("1", "2", 2, 3), get("1", "", 4, 5)],
            'stale read: … gave "", expected "2", because Put("k", "2") by 1 (2.000 s to 3.000 s) had been answered'
            " before",
            [2, 1],
        ),
        (  # this looks like an append that was applied twice, but the value was correct before the put
            [
                append("1", "abab", 0, 1),
                append("1", "ab", 0, 1),
                append("1", "ab", 2, 3),
                put("1", "x", 4, 5),
                get("1", "abababab", 6, 7),
            ],
            'stale read: … gave "abababab", expected "x", because Put("k", "x") by 1 (4.000 s to 5.000 s) had been'
            " answered before",
            [4, 3],
        ),
        (  # either of the two puts may have been the last one
            [put("1", "a", 0, 2), put("2", "b", 1, 3), get("1", "zz", 4, 5)],
            'value from nowhere: … gave "zz", expected for example "b", because nobody had put that',
            [2],
        ),
        (  # only the cas could have written the value of the get
            [cas("1", "", "b", "no", 0, 3), get("2", "b", 1, 2)],
            'order broken: … gave false, expected true, the value being "", because nobody had written anything else',
            [0],
        ),
        (
            [cas("1", "", "a", "yes", 0, 1), get("1", "", 2, 3)],
            'stale read: … gave "", expected "a", because Cas("k", "", "a") by 1 (0.000 s to 1.000 s) had given true'
            " before",
            [1, 0],
        ),
        (  # two clients hold the same lock
            [cas("1", "", "m1", "yes", 0, 1), cas("2", "", "m2", "yes", 2, 3)],
            'lost write: … gave true, expected false, the value being "m1", because Cas("k", "", "m1") by 1 (0.000 s to'
            " 1.000 s) had given true before",
            [1, 0],
        ),
        (
            [cas("1", "a", "b", "no", 0, 1), get("1", "b", 2, 3)],
            'value from nowhere: … gave "b", expected "", because no order of the writes gives that',
            [1],
        ),
        (  # equal appends, of which one is lost
            [append("1", "x", 0, 1), append("1", "x", 2, 3), get("1", "x", 4, 5)],
            'lost write: … gave "x", expected "xx", because Append("k", "x") by 1 (0.000 s to 1.000 s) and'
            ' Append("k", "x")'
            " by 1 (2.000 s to 3.000 s) had been answered before",
            [2, 0, 1],
        ),
        (
            [append("1", "x", 0, 1), append("1", "x", 2, 3), get("1", "xx", 4, 5), get("1", "x", 6, 7)],
            'stale read: … gave "x", expected "xx", because Get("k") by 1 (4.000 s to 5.000 s) had given "xx" before',
            [3, 2],
        ),
        (
            [append("1", "ok;", 0, 1), append("1", "ok;", 2, 3), get("1", "ok;ok;ok;", 4, 5)],
            'applied twice: … gave "ok;ok;ok;", expected "ok;ok;", because Append of "ok;" was called only twice',
            [2, 0, 1],
        ),
        (  # one value is the beginning of another
            [append("1", "1", 0, 1), put("1", "11", 2, 3), put("1", "2", 4, 5), get("1", "11", 6, 7)],
            'stale read: … gave "11", expected "2", because Put("k", "11") by 1 (2.000 s to 3.000 s) and Put("k",'
            ' "2") by 1'
            " (4.000 s to 5.000 s) had been answered before",
            [3, 1, 2],
        ),
        (  # two wrong answers at the same time: it is enough to explain one of them
            [put("1", "x", 0, 1), get("2", "", 2, 3), get("3", "", 2, 3)],
            'stale read: … gave "", expected "x", because Put("k", "x") by 1 (0.000 s to 1.000 s) had been answered'
            " before",
            [1, 0],
        ),
        (  # two answers at the same time, of which one is right
            [get("1", "", 4, 6), cas("2", "a", "b", "yes", 2, 6)],
            'value from nowhere: … gave true, expected false, the value being "", because nobody had written "a"',
            [1],
        ),
        (
            [put("1", "a", 0, 1), put("1", "b", 2, 3), cas("2", "c", "d", "no", 4, 6), get("3", "a", 5, 6)],
            'stale read: … gave "a", expected for example "b", because Put("k", "a") by 1 (0.000 s to 1.000 s) and'
            ' Put("k", "b") by 1 (2.000 s to 3.000 s) had been answered before',
            [3, 0, 1],
        ),
    ],
)
def test_the_explanation_names_the_operations_that_prove_the_mistake(
    history: list[Operation], explanation: str, named: list[int]
) -> None:
    verdict = check(history)
    anomaly, said = explanation.split("…")
    answer = describe(verdict.operations[0]).replace("no answer yet", "")
    assert verdict.explanation == f"{anomaly}{answer}{said}"
    assert [next(n for n, each in enumerate(history) if each is found) for found in verdict.operations] == named


def test_two_different_values_are_never_treated_as_equal() -> None:
    """As numbers in base 256, these two have the same remainder modulo 10^36 + 2719."""
    one, other = "000k00^QSR00P00f>", "2LZ0O^0000HO00N00"
    assert check([put("1", one, 0, 3), put("2", other, 0, 3), cas("3", other, "r", "yes", 4, 5)]).ok


def test_large_whole_numbers_are_not_rounded() -> None:
    begin = 1_700_000_000_000_000_000
    written = Operation("1", "put", "k", "a", None, begin + 1, begin + 10)
    verdict = check([written, Operation("1", "get", "k", None, "", begin + 20, begin + 30)])
    assert verdict.anomaly == "stale read"
    assert f"({begin + 20} to {begin + 30})" in verdict.explanation


def test_a_hard_key_does_not_hide_a_simple_mistake() -> None:
    hard = [append(str(number), "a", 0, 9) for number in range(20)]
    hard.append(get("0", "a" * 19, 10, 11))
    simple = [Operation("1", "put", "other", "x", None, 1, 2), Operation("1", "get", "other", None, "", 3, 4)]
    assert check([*hard, *simple], step_limit=10).key == "other"


def test_a_verdict_does_not_wait_for_its_explanation() -> None:
    """The earlier operations have so many possible orders that finding the right one would take years."""
    operations = [append(str(number), f"v{number};", 0, 10) for number in range(13)]
    operations += [append("13", "v0;", 0, 10), put("14", "v3;", 0, None)]
    operations += [get("c", "v11;v12;v6;v10;v0;v0;v4;v1;v7;v5;v2;v8;v9;v3;", 20, 21), get("c", "zzz", 22, 23)]
    verdict = check(operations, step_limit=math.inf)
    assert 'gave "zzz"' in verdict.explanation
    assert "nobody had written" in verdict.explanation


def test_a_cas_that_found_an_unwritten_value_needs_no_search() -> None:
    operations = [append(str(number), f"{number},", 0, 9) for number in range(12)]
    verdict = check([*operations, cas("c", "zzz", "q", "yes", 10, 11)], step_limit=10)
    assert verdict.anomaly == "value from nowhere"


def test_an_inconclusive_result_explains_why_a_search_was_needed() -> None:
    operations = [append("1", str(number), number, number + 30) for number in range(40)]
    text = "".join(map(str, range(38))) + "39"
    verdict = check([*operations, get("2", text, 100, 101)], step_limit=10)
    assert verdict.ok is None
    assert 'There are two ways to make "' in verdict.explanation


def test_one_wrong_key_is_enough() -> None:
    good = [Operation("1", "put", "other", "x", None, 1, 2), Operation("1", "get", "other", None, "x", 3, 4)]
    bad = [put("1", "a", 5, 6), get("1", "", 7, 8)]
    assert check(good).ok
    assert check(good + bad).operations == (bad[1], bad[0])


def test_an_operation_without_an_answer_may_take_effect_or_not() -> None:
    assert check([put("1", "a", 1, None), get("2", "", 5, 6), get("2", "a", 7, 8), get("2", "a", 9, 10)]).ok
    assert check([put("1", "a", 1, None), get("2", "", 5, 6)]).ok
    assert not check([put("1", "a", 1, None), get("2", "a", 5, 6), get("2", "", 7, 8)]).ok


def test_a_history_keeps_the_order_of_simultaneous_events() -> None:
    """In the simulation, an answer and the next call can have the same time, but their order is still known."""
    history = History()
    history.end(history.begin("1", "put", "k", "a", 1.0), None, 2.0)
    history.end(history.begin("2", "get", "k", None, 2.0), "", 3.0)
    assert not check(history).ok


# --- size ------------------------------------------------------------------------------------------------------------


def correct_history(random: Random, clients: int, count: int, get_fraction: float) -> Iterator[Operation]:
    """Yield a correct history, in which clients concurrently append tokens of 12 characters to one key, or read it."""
    effects = []
    for client in range(clients):
        now = random.random()
        for number in range(count // clients):
            end = now + random.random()
            effects.append((random.uniform(now, end), now, end, client, number))
            now = end + random.random() / 10
    value = ""
    for _, call, end, client, number in sorted(effects):
        if random.random() < get_fraction:
            yield get(str(client), value, call, end)
        else:
            token = f"x {client} {number} y".ljust(12, ".")
            value += token
            yield append(str(client), token, call, end)


@pytest.mark.parametrize(("clients", "get_fraction"), [(3, 0.3), (10, 0.3), (10, 0.001), (50, 0.3)])
@pytest.mark.sampled
def test_ten_thousand_operations_on_one_key_are_decided(clients: int, get_fraction: float) -> None:
    operations = list(correct_history(Random(1), clients, 10_000, get_fraction))
    assert check(operations).ok
    last = max((each for each in operations if each.op == "get"), key=lambda each: each.call)
    assert last.result is not None
    last.result = last.result[:-120] + last.result[-108:]  # one append is lost
    assert check(operations).ok is False


def test_puts_of_ten_clients_without_gets() -> None:
    """Without gets, there are thousands of groups of ten concurrent puts, and any put can be the last of its group."""
    operations = [
        put(each.client, each.value or "", each.call, each.return_) for each in correct_history(Random(2), 10, 3_000, 0)
    ]
    end = max(each.return_ or 0.0 for each in operations)
    candidates = [each for each in operations if all(other.call <= (each.return_ or 0.0) for other in operations)]
    for last in candidates:
        assert check([*operations, get("0", last.value or "", end + 1, end + 2)]).ok
    assert check([*operations, get("0", operations[0].value or "", end + 1, end + 2)]).ok is False


def test_the_search_reports_when_it_gives_up() -> None:
    """The result does not show which of the twenty equal appends the get has missed, so a search is needed."""
    operations = [append(str(number), "a", 0, 9) for number in range(20)]
    verdict = check([*operations, get("0", "a" * 19, 10, 11)], step_limit=10)
    assert verdict.ok is None
    assert "10 steps" in verdict.explanation


def test_values_that_are_written_again_later_need_no_search() -> None:
    """Such a history results when clients start to count from 0 again.

    For each get, the checker guesses which write it saw. Then the checker proves that the guesses are possible.
    """
    values = [f"{number};" for number in range(20)]
    operations = []
    for first, begin in (("old ", 0), ("new ", 100)):
        operations.append(put("0", first, begin, begin + 1))
        operations += [append("0", value, begin + 2, begin + 50) for value in values]
        operations.append(get("0", first + "".join(values), begin + 51, begin + 52))
    assert check(operations, step_limit=0).ok


def test_a_value_from_nowhere_needs_no_search() -> None:
    operations = [append(str(number), "a", 0, 9) for number in range(20)]
    verdict = check([*operations, get("0", "ab", 10, 11)], step_limit=10)
    assert verdict.anomaly == "value from nowhere"
    assert 'because nobody had appended "…b"' in verdict.explanation


def test_a_result_that_is_far_too_long_is_not_cut() -> None:
    """That would need 80 times as much memory as the result itself."""
    verdict = check([append("0", "a", 0, 1), get("0", "a" * 10**6, 2, 3)])
    assert verdict.anomaly == "value from nowhere"
    assert verdict.explanation.endswith("because that is far longer than all written values together")


# --- known histories -------------------------------------------------------------------------------------------------


@pytest.fixture
def porcupine() -> Path:
    """The folder in `LAB_PORCUPINE`, with histories from github.com/anishathalye/porcupine.

    It has the files of `test_data/kv`. Its folder `etcd` has logs from `test_data/jepsen`, each renamed to show the
    verdict that Porcupine's tests expect: `etcd_000-bad.log`, `etcd_002-ok.log`.
    """
    if not os.environ.get("LAB_PORCUPINE"):
        pytest.skip("set LAB_PORCUPINE to a folder with Porcupine's histories (see CONTRIBUTING.md)")
    return Path(os.environ["LAB_PORCUPINE"])


@pytest.mark.parametrize("name", ["c01-ok", "c01-bad", "c10-ok", "c10-bad"])
def test_porcupine(porcupine: Path, name: str) -> None:
    assert check(read((porcupine / f"{name}.txt").read_bytes())).ok == name.endswith("ok")


def test_the_logs_of_etcd_need_few_steps(porcupine: Path) -> None:
    verdicts = {file.name: check_lazily(read(file.read_bytes()), 5_000, False)[0] for file in porcupine.glob("etcd/*")}
    assert len(verdicts) > 50
    assert verdicts == {name: "ok" in name for name in verdicts}
