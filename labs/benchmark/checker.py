"""Measure how fast histories are checked for linearizability on one core.

To compare this checker with Porcupine, set LAB_PORCUPINE to a folder with histories from the tests of
github.com/anishathalye/porcupine, such as `c10-ok.txt`. These histories are checked twice: by the whole checker, and by
its search alone. The target is the time that Porcupine took on a machine with two cores.
"""

import gc
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from random import Random
from typing import Final

import msgspec

from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.linearizability import STEP_LIMIT, by_key, check
from labs.linearizability.files.detect_format import read
from labs.linearizability.keys.search import Budget, search
from labs.linearizability.micro_operations import MicroOperation, transaction
from labs.linearizability.non_string_values import encode_value
from labs.traces.history import Operation

TARGET_CHECK_MS: Final = 300.0
"""The target for checking 100,000 operations, in milliseconds."""
TARGET_FILE_MS: Final = 500.0
"""The target for `lab linearizable`, in milliseconds. The file has 100,000 operations."""
MAX_GROWTH_FACTOR: Final = 15.0
"""The target: if a history has ten times as many transactions, its check takes at most this many times as long."""
PORCUPINE_FOLDER: Final = Path(os.environ["LAB_PORCUPINE"]) if "LAB_PORCUPINE" in os.environ else None
PORCUPINE_MS: Final = {"c10-ok.txt": 0.75, "c50-ok.txt": 182.0, "c50-bad.txt": 38.0}
"""How long Porcupine took for these files, in milliseconds."""
MIN_MEASUREMENT_SECONDS: Final = 0.1
"""A measurement takes at least this many seconds. Shorter actions are repeated."""
WORKLOADS: Final = (("appends, some puts", 10, 0.5, 0.05), ("appends", 1000, 0.5, 0.0), ("puts", 10, 0.5, 0.5))
"""Each workload is a description, the number of keys, the share of gets, and the share of puts.

The other operations are appends.
"""
LISTS_IN_USE: Final = 10
"""In a history of list-append transactions, each key holds a list. This many keys are in use at a time."""
MAX_LIST_LENGTH: Final = 32
"""When a list has this many items, a new key replaces its key."""
ANSWERED_FRACTION: Final = 0.99
"""The share of list-append transactions that get an answer."""


def _schedule(random: Random, clients: int, count: int) -> list[tuple[float, float, float, int, int]]:
    """Choose the times of operations, and return them in the order in which they take effect.

    Each tuple is (time of the effect, time of the call, time of the return, client, number). Each client numbers its
    own operations from 0.
    """
    effects = []
    for client in range(clients):
        now = random.random()
        for number in range(count // clients):
            end = now + random.random()
            effects.append((random.uniform(now, end), now, end, client, number))
            now = end + random.random() / 10
    return sorted(effects)


def transactions(random: Random, clients: int, count: int, keys: int, swaps: float = 0.0) -> Iterator[Operation]:
    """Make a strictly serializable history in which no value is written twice.

    Each transaction reads two keys, writes two keys, or swaps their values. `swaps` is the share of the swaps.
    """
    names = [f"key {number}" for number in range(keys)]
    values = dict.fromkeys(names, "")
    for _, call, end, client, number in _schedule(random, clients, count):
        a, b = random.sample(names, 2)
        operation = Operation(str(client), "txn", a, call=call, return_=end)
        if random.random() < swaps:
            operation.op, operation.value = "swap", b
            values[a], values[b] = values[b], values[a]
        elif random.random() < 0.5:
            operation.reads = {a: values[a], b: values[b]}
        else:
            operation.writes = {a: f"a {client} {number};", b: f"b {client} {number};"}
            values.update(operation.writes)
        yield operation


def list_appends(random: Random, clients: int, count: int) -> Iterator[Operation]:
    """Make a strictly serializable history like that of Elle's list-append workload.

    A transaction has one to four steps. Ten keys are in use at a time, and each is replaced after 32 appends. One
    transaction in a hundred has no answer.
    """
    lists: dict[int, list[int]] = {key: [] for key in range(LISTS_IN_USE)}
    for _, call, end, client, _ in _schedule(random, clients, count):
        steps = []
        for key in random.choices(list(lists), k=random.randint(1, 4)):
            if random.random() < 0.5:
                steps.append(MicroOperation("read", encode_value(key), list(lists[key])))
            else:
                new_item = len(lists[key])
                lists[key].append(new_item)
                steps.append(MicroOperation("append", encode_value(key), new_item))
        full_keys = [key for key, items in lists.items() if len(items) >= MAX_LIST_LENGTH]
        for key in full_keys:
            new_key = max(lists) + 1
            lists[new_key] = []
            del lists[key]
        answered_at = end if random.random() < ANSWERED_FRACTION else None
        yield transaction(str(client), steps, call, answered_at, {step.key for step in steps})


def linearizable_history(
    random: Random, clients: int, count: int, keys: int, gets: float, puts: float
) -> Iterator[Operation]:
    """Make a linearizable history of clients that each do one operation at a time. No value is written twice."""
    values: dict[str, str] = {}
    for _, call, end, client, number in _schedule(random, clients, count):
        key = f"key {random.randrange(keys)}"
        value = f"x {client} {number} y"
        draw = random.random()
        if draw < gets:
            yield Operation(str(client), "get", key, None, values.get(key, ""), call, end)
        elif draw < gets + puts:
            values[key] = value
            yield Operation(str(client), "put", key, value, None, call, end)
        else:
            values[key] = values.get(key, "") + value
            yield Operation(str(client), "append", key, value, None, call, end)


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Check each history with the whole checker, and some of them also with its search alone."""
    count = 1000 if options.small else 100_000
    operations: list[Operation] = []
    results: list[Metric] = []

    def add_metric(title: str, action: Callable[[], object], limit: float | None = None) -> None:
        options.say(title)
        results.append(Metric(title, "ms", _milliseconds(action, options.rounds), at_most=limit))

    for title, keys, gets, puts in WORKLOADS:
        operations = list(linearizable_history(Random(keys), clients=50, count=count, keys=keys, gets=gets, puts=puts))
        add_metric(
            f"{count:,} operations, 50 clients, {keys:,} keys, {title}", partial(check, operations), TARGET_CHECK_MS
        )
    data = b"\n".join(map(msgspec.json.encode, operations))
    add_metric(f"to read these {count:,} from JSON lines", partial(read, data))
    with tempfile.NamedTemporaryFile(suffix=".jsonl") as file:
        file.write(data)
        file.flush()
        words = [sys.executable, "-m", "labs", "linearizable", file.name]
        options.say("lab linearizable")
        values = [_cpu_ms(words) for _ in range(options.rounds)]
        results.append(Metric("the same from a file, by lab linearizable", "ms", values, at_most=TARGET_FILE_MS))
    for clients in (3, 10):
        operations = list(linearizable_history(Random(clients), clients, count // 10, keys=1, gets=0.3, puts=0.0))
        size = f"{len(operations):,} operations, {clients} clients, one key"
        add_metric(f"{size}, checked", partial(check, operations))
        add_metric(f"{size}, by search", partial(_search, operations))
    for clients, swaps in ((10, 0.0), (5, 0.2)):
        for length in (count // 10, count):
            operations = list(transactions(Random(1), clients, length, keys=10, swaps=swaps))
            add_metric(
                f"{length:,} transactions, {clients} clients, 10 keys, {swaps:.0%} swaps", partial(check, operations)
            )
    for length in (count // 10, count):
        operations = list(list_appends(Random(1), clients=10, count=length))
        add_metric(f"{length:,} list-append transactions, 10 clients", partial(check, operations))
    shorter, longer = results[-2:]
    ratios = [long / short for short, long in zip(shorter.values, longer.values, strict=True)]
    results.append(
        Metric("ten times as many list-append transactions take", "times", ratios, at_most=MAX_GROWTH_FACTOR)
    )
    porcupine_files = sorted(PORCUPINE_FOLDER.glob("c*.txt")) if PORCUPINE_FOLDER else []
    for path in porcupine_files:
        operations = read(path.read_bytes())
        add_metric(f"{path.name}, checked", partial(check, operations), PORCUPINE_MS.get(path.name))
        add_metric(f"{path.name}, by search", partial(_search, operations))
    return results


def _search(operations: list[Operation]) -> bool:
    """Check a history with the search alone, without the checker's faster methods."""
    return all(search(history, Budget(STEP_LIMIT)) is not None for history in by_key(operations).values())


def _milliseconds(action: Callable[[], object], rounds: int) -> list[float]:
    """Return the CPU time of an action in milliseconds, for each round."""
    gc.collect()
    values = []
    for _ in range(rounds):
        began = time.process_time()
        repetitions = 0
        while repetitions == 0 or time.process_time() - began < MIN_MEASUREMENT_SECONDS:
            action()
            repetitions += 1
        values.append(1000 * (time.process_time() - began) / repetitions)
    return values


def _cpu_ms(words: list[str]) -> float:
    """Return the CPU time of a command in milliseconds. It includes the start of Python."""
    before = os.times()
    subprocess.run(words, stdout=subprocess.DEVNULL, check=True)
    after = os.times()
    return 1000 * (after.children_user + after.children_system - before.children_user - before.children_system)


main = command("checker", __doc__ or "", measure)

if __name__ == "__main__":
    main()
