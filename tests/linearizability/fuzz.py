"""Compare all linearizability checks with brute force, on small random histories.

    python -m tests.linearizability.fuzz --histories N

Half of the histories write every value only once, and test the check with epochs. Some of their values are prefixes or
suffixes of others. The other histories repeat a few values or contain cas operations, and test the search. In half of
all histories, times are small integers, so that many are equal.
"""

import argparse
import math
import time
from collections import Counter
from collections.abc import Sequence
from random import Random
from typing import Final

from msgspec.structs import replace

from labs.linearizability import STEP_LIMIT, check, legal_prefix
from labs.linearizability.keys.explain_violation import NO_SMALL_PROOF_TEXT, BoundedChecker, expected_value, relaxed
from labs.linearizability.keys.fast_path import likely_order_fits
from labs.linearizability.keys.search import Budget, search
from labs.linearizability.keys.unique_writes import AmbiguousHistory, find_violation, legal_order, return_time
from labs.linearizability.timestamp_ranks import RankedOperation, ranked
from labs.traces.history import Operation, OperationKind

UNIQUE: Final = (
    ("a", "b", "c", "d", "e", "f", "g", "h"),
    ("a", "ab", "b", "ba", "abc", "c", "bc", "ca"),
    ("1;", "2;", "10;", "11;", "12;", "100;", "3;", "4;"),
    (",1", ",2", ",10", ",11", ",12", ",100", ",3", ",4"),
    ("1", "2", "12", "21", "3", "13", "31", "123"),
)
REPEATED: Final = ("", "a", "b", "ab", "aa")
KINDS: Final[tuple[tuple[OperationKind, ...], ...]] = (
    ("get", "put"),
    ("get", "append"),
    ("get", "put", "append"),
    ("get", "get", "put", "append", "append"),
)


# --- brute force -----------------------------------------------------------------------------------------------------


def is_linearizable(operations: Sequence[Operation]) -> bool:
    """Decide by brute force: try all orders of the answered operations, with and without each unanswered one."""
    numbers = range(len(operations))
    answered = {number for number in numbers if operations[number].return_ is not None}
    earlier = [
        {other for other in answered if (operations[other].return_ or 0.0) < operations[number].call}
        for number in numbers
    ]

    def explains(done: frozenset[int], value: str) -> bool:
        if answered <= done:
            return True
        for number in numbers:
            if number not in done and earlier[number] <= done:
                after = execute(operations[number], value)
                if after is not None and explains(done | {number}, after):
                    return True
        return False

    return explains(frozenset(), "")


def execute(operation: Operation, value: str) -> str | None:
    """Return the value after the operation, or None if its recorded answer is impossible at this point."""
    if operation.op == "get":
        return value if operation.return_ is None or operation.result == value else None
    if operation.op == "append":
        return value + (operation.value or "")
    if operation.op == "put":
        return operation.value
    succeeds = value == operation.expected
    if operation.return_ is not None and succeeds != (operation.result == "yes"):
        return None
    return operation.value if succeeds else value


def explained(order: Sequence[Operation], history: Sequence[Operation]) -> bool:
    """Return whether this order of operations explains the history. It may leave out writes of the empty string."""
    placed = {(each.client, each.call, each.op) for each in order}
    answered = [each for each in history if each.return_ is not None and each.value != ""]
    missing = [each for each in answered if (each.client, each.call, each.op) not in placed]
    latest, value = -math.inf, ""
    for each in order:
        latest = max(latest, each.call)
        after = execute(each, value)
        if after is None or (each.return_ is not None and each.return_ < latest):
            return False
        value = after
    return not missing


# --- histories -------------------------------------------------------------------------------------------------------


def random_history(random: Random, largest: int = 8) -> list[Operation]:
    """Return a few operations of a few clients. The answers are those of a correct server, but some are changed."""
    tokens = list(random.choice(UNIQUE)) if random.random() < 0.5 else None
    kinds: tuple[OperationKind, ...] = random.choice(KINDS)
    if tokens is None and random.random() < 0.3:
        kinds = (*kinds, "cas")
    elif tokens is not None:
        random.shuffle(tokens)
    operations: list[Operation] = []
    clocks = [random.random() for _ in range(random.randint(1, 4))]
    whole = random.random() < 0.5
    for _ in range(random.randint(2, largest)):
        client = random.randrange(len(clocks))
        call = clocks[client]
        finish = clocks[client] = call + random.choice([0.1, 1.0, 3.0]) * random.random()
        clocks[client] += random.choice([0.0, 0.0, 1.0]) * random.random()
        kind = random.choice(kinds)
        value = None
        if kind != "get":
            blank = tokens is None or random.random() < 0.05
            value = random.choice(REPEATED) if blank or not tokens else tokens.pop()
        expected = random.choice(REPEATED) if kind == "cas" else None
        if whole:
            call, finish = float(round(call)), float(round(finish))
        operations.append(Operation(str(client), kind, "k", value, None, call, finish, expected))
    answer(random, operations)
    return operations


def answer(random: Random, operations: list[Operation]) -> None:
    """Add the answers of a correct server, and change some of them."""
    values = [each.value for each in operations if each.value] + [""]
    care = random.choice([0.6, 0.9, 1.0])
    slack = random.choice([0.0, 0.5, 2.0])  # by how much an operation may take effect too early or too late
    seen = [""]
    value = ""
    for each in sorted(operations, key=lambda each: random.uniform(each.call - slack, return_time(each) + slack)):
        if each.op == "get":
            wrong = random.choice([*values, *seen, value + random.choice(values), value[:-1], value[1:]])
            each.result = value if random.random() < care else wrong
        elif each.op == "cas":
            each.result = "yes" if (value == each.expected) == (random.random() < care) else "no"
            value = each.value or "" if value == each.expected else value
        elif random.random() < (1 + care) / 2:  # otherwise the write is lost
            value = value + (each.value or "") if each.op == "append" else each.value or ""
        seen.append(value)
    for each in operations:
        if random.random() < 0.1:
            each.return_ = each.result = None


# --- comparison ------------------------------------------------------------------------------------------------------


def compare(history: list[Operation]) -> str:
    """Check that all results for a history agree with brute force. Return which check decided, and the result."""
    expected = is_linearizable(history)
    passes_fast_path = likely_order_fits(history)
    assert expected or not passes_fast_path, f"the check at a glance is wrong about {history}"
    order = search(history, Budget(STEP_LIMIT))
    assert (order is not None) == expected, f"the search is wrong about {history}"
    assert order is None or explained(order, history), f"the search gave a wrong order of {history}: {order}"
    try:
        violation = find_violation(history)
    except AmbiguousHistory:
        decided = "search"
    else:
        decided = "epochs"
        assert (violation is None) == expected, f"the epochs are wrong about {history}: {violation}"
        if violation is None:
            order = legal_order(history)
            assert explained(order, history), f"the epochs gave a wrong order of {history}: {order}"
    verdict = check(history)
    assert verdict.ok == expected, f"the check is wrong about {history}"
    if expected:
        return f"{decided}: linearizable, at a glance" if passes_fast_path else f"{decided}: linearizable"
    compare_explanation(history)
    if verdict.explanation.endswith(NO_SMALL_PROOF_TEXT):
        return f"{decided}: {verdict.anomaly}, which many contradict"
    return f"{decided}: {verdict.anomaly}"


def compare_explanation(history: list[Operation]) -> None:
    """Check an explanation.

    It must name three things: the first impossible answer, other operations that prove this, and an expected value that
    is possible.
    """
    verdict = check(history)
    places = {id(each.original): each for each in ranked(history)}  # here, no two answers have the same time
    answer, *others = (places[id(each)] for each in verdict.operations)
    known = [each for each in places.values() if each.call <= return_time(answer)]
    before = [each if return_time(each) < return_time(answer) else unanswered(each) for each in known]
    until = [answer if each is answer else new for each, new in zip(known, before, strict=True)]
    assert not is_linearizable(until), f"{verdict.explanation}: this answer is possible in {history}"
    assert is_linearizable(before), f"{verdict.explanation}: an earlier answer is impossible, too, in {history}"
    prefix = legal_prefix(history, verdict)
    assert prefix is not None, f"{verdict.explanation}: no order was found for the earlier operations in {history}"
    answered = [each for each in before if each.return_ is not None]
    order = [
        unanswered(each) if return_time(each) >= return_time(answer) else each
        for each in (places[id(each)] for each in prefix)
    ]
    assert explained(order, answered), f"this order does not explain the earlier operations: {prefix} in {history}"
    rest = [each for each in until if each is not answer]
    compare_expected(verdict.explanation, answer, rest)
    named = {id(each.original) for each in others}
    proof: Sequence[Operation] = until
    try:
        find_violation(until)
    except AmbiguousHistory:
        kept = {number for number, each in enumerate(rest) if id(each.original) in named}
        if not verdict.explanation.endswith(NO_SMALL_PROOF_TEXT):
            proof = [answer, *relaxed(rest, kept)]
    else:
        proof = [each for each in until if each.op != "get" or each is answer or id(each.original) in named]
    assert not is_linearizable(proof), f"{verdict.explanation}: the named operations do not prove it in {history}"


def compare_expected(explanation: str, answer: RankedOperation, known: Sequence[Operation]) -> None:
    """Check that the expected value was possible. If others were, too, the text must call it an example."""
    expected = expected_value(answer, known, BoundedChecker())
    assert expected is not None, f"there is no expected value for {explanation}"
    right = replace(answer, result=expected.value)
    if answer.op == "cas":
        right.result = "no" if answer.result == "yes" else "yes"
        assert (expected.value == answer.expected) == (right.result == "yes"), f"{explanation}: {expected.value!r}?"
    assert is_linearizable([*known, right]), f"{explanation}: {expected.value!r} was not possible"
    another = Operation("", "cas", "k", "", "no", answer.call, answer.return_, expected.value)
    if expected.is_only:
        assert not is_linearizable([*known, another]), f"{explanation}: another value was possible, too"
    assert expected.is_only or "for example" in explanation or "which cannot be" in explanation, (
        f"other values are possible, so the value must be called an example: {explanation}"
    )


def unanswered(operation: RankedOperation) -> RankedOperation:
    """Return a copy of the operation without its answer."""
    return replace(operation, result=None, return_=None)


def main() -> None:
    """Run the command line."""
    parser = argparse.ArgumentParser(
        description="Compare all linearizability checks with brute force, on small random histories."
    )
    parser.add_argument("--histories", type=int, default=20_000)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    random = Random(options.seed)
    counts: Counter[str] = Counter()
    began = time.monotonic()
    for _ in range(options.histories):
        history = random_history(random)
        try:
            counts[compare(history)] += 1
        except AssertionError:
            raise
        except Exception as error:
            raise AssertionError(f"{error!r} for {history}") from error
    print(f"{options.histories:,} histories, all agree, {time.monotonic() - began:.0f} s")
    for outcome, count in counts.most_common():
        print(f"{count:10,}  {outcome}")


if __name__ == "__main__":
    main()
