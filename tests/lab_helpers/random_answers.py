"""Run graded tests while the solution gives random answers of the right type, and print those that crash.

.venv/bin/python -m tests.lab_helpers.random_answers --edition mit2015 --liars 100 viewservice
"""

import argparse
import sys
from collections import Counter, defaultdict
from contextlib import nullcontext
from functools import cache
from random import Random
from unittest.mock import patch

from msgspec import inspect as types
from msgspec.structs import replace

from common.protocol import Done
from common.wire import reply_type
from labs.catalogue.selection import select
from labs.cluster.grading import in_episode
from labs.course import activate_course, editions, inherited_course
from labs.simulation.sim_cluster import SimCluster
from tests.simulating import run

ODD_VALUES = {int: [-(2**63), -7, -1, 0, 1, 2, 10**12, 2**64 - 1], str: ["", "unknown", "x 99 99 y", "vs", "ck-1"]}
type_info = cache(types.type_info)


class Liar:
    """Passes the first replies on. Then it changes one reply, some, or all, each time in the same way or in a new one.

    A reply that is random throughout would fail the first check. So most lies change one part of the real reply, and
    use numbers and names from earlier replies.
    """

    def __init__(self, seed):
        self._random = Random(seed)
        self._honest_replies = 2 ** self._random.uniform(-1, 7)
        self._lies_left = self._random.choice([1, 3, float("inf"), float("inf")])
        self._share = self._random.choice([0.3, 1])
        self._habit = seed if self._random.random() < 0.5 else None
        self._values = {kind: list(values) for kind, values in ODD_VALUES.items()}
        self._replies = defaultdict(list)

    def __call__(self, request, reply):
        if reply_type(type(request)) is Done:
            return reply
        self._remember(reply)
        self._replies[type(request)].append(reply)
        self._honest_replies -= 1
        if self._honest_replies > 0 or not self._lies_left or self._random.random() > self._share:
            return reply
        self._lies_left -= 1
        return self.lie(request, reply)

    def lie(self, request, reply):
        """Return an earlier reply to this kind of request, or a changed copy of this reply."""
        random = Random(self._habit) if self._habit else self._random
        if random.random() < 0.15 and self._replies[type(request)]:
            return random.choice(self._replies[type(request)])
        for _ in range(random.choice([1, 1, 2])):
            reply = self._changed(type_info(reply_type(type(request))), reply, random)
        return reply

    def _remember(self, value):
        if hasattr(value, "__struct_fields__"):
            self._remember([getattr(value, name) for name in value.__struct_fields__])
        elif isinstance(value, dict | list | tuple):
            for part in value.items() if isinstance(value, dict) else value:
                self._remember(part)
        elif type(value) in self._values and value not in self._values[type(value)]:
            self._values[type(value)].append(value)

    def _changed(self, kind, real, random):
        """Return a value of this type that usually differs from `real` in one part."""
        if random.random() < 0.1:
            return self._any(kind, random)
        match kind:
            case types.StructType(fields=fields) if fields:
                field = random.choice(fields)
                return replace(real, **{field.name: self._changed(field.type, getattr(real, field.name), random)})
            case types.CollectionType(item_type=item) if real:
                return self._changed_items(list(real), lambda each: self._changed(item, each, random), random)
            case types.DictType(key_type=key, value_type=value) if real:

                def change(pair):
                    if random.random() < 0.5:
                        return self._changed(key, pair[0], random), pair[1]
                    return pair[0], self._changed(value, pair[1], random)

                return dict(self._changed_items(list(real.items()), change, random))
            case types.IntType() if random.random() < 0.4:
                return min(max(real + random.choice([-1, 1]), -(2**63)), 2**64 - 1)
        return self._any(kind, random)

    def _changed_items(self, items, change, random):
        index = random.randrange(len(items))
        before, item, after = items[:index], items[index], items[index + 1 :]
        choices = [[], items[::-1], before + after, [*items, change(item)], [*before, change(item), *after]]
        choices += [items * 2, [item] * len(items), [change(item)] * len(items), [*map(change, items)]]
        return random.choice(choices)

    def _any(self, kind, random):
        """Return a random value of this type."""
        match kind:
            case types.IntType():
                return random.choice(self._values[int])
            case types.StrType():
                return random.choice(["", random.choice(self._values[str]), random.choice(self._values[str])])
            case types.BytesType():
                return random.randbytes(random.choice([0, 8]))
            case types.BoolType():
                return random.random() < 0.5
            case types.NoneType():
                return None
            case types.LiteralType(values=values):
                return random.choice(values)
            case types.UnionType(types=kinds):
                return self._any(random.choice(kinds), random)
            case types.StructType(cls=record, fields=fields):
                return record(**{field.name: self._any(field.type, random) for field in fields})
            case types.TupleType(item_types=items):
                return tuple(self._any(item, random) for item in items)
            case types.CollectionType(item_type=item):
                return [self._any(item, random) for _ in range(random.choice([0, 1, 3, 10]))]
            case types.DictType(key_type=key, value_type=value):
                return {self._any(key, random): self._any(value, random) for _ in range(random.choice([0, 1, 3]))}
        raise NotImplementedError(kind)


def outcome_with(change, course, item, episode="", **fields):
    """Simulate a graded test on the reference. The test gets `change(request, reply)` in place of each reply."""
    peek, package = SimCluster.peek, item.suite.package

    async def changed(self, address, request, timeout):
        return change(request, await peek(self, address, request, timeout))

    with patch.object(SimCluster, "peek", changed):
        test = in_episode(item.function, episode) if episode else item.function
        return run(test, package, limit=item.grade.within, rules=course.rules(package), digests=False, **fields)


def try_liars(course, items, liars):
    """Run each test with these liars. Return how many runs have had each status, and a text for each crash."""
    statuses, crashes = Counter(), []
    for item in items:
        episodes = outcome_with(lambda _, reply: reply, course, item).episodes if item.grade.episodes else []
        for number in liars:
            name = f"{item.key}, liar {number}"
            episode = Random(name).choice(["", *episodes])
            # Few tests of shards would get past a wrong configuration, unless the groups told the same lie.
            with patch("shardkv_helpers.Service._has_settled", lambda *_: True) if number % 2 else nullcontext():
                outcome = outcome_with(Liar(name), course, item, episode, seed=number + 1, patience=0.2)
            statuses[outcome.status] += 1
            if outcome.status == "error":
                crashes.append(f"{name}: {outcome.message}")
    return statuses, crashes


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("targets", nargs="*", help="labs, suites or tests; by default, the main labs")
    parser.add_argument("--edition")
    parser.add_argument("--first", type=int, default=0, help="the number of the first liar")
    parser.add_argument("--liars", type=int, default=1, help="the number of runs of each test")
    options = parser.parse_args()
    course = activate_course(editions.file_of(options.edition)) if options.edition else inherited_course()
    course.load_modules()
    items = select(course, options.targets or [lab.name for lab in course.main_labs], search=True)
    sys.path[:0] = {str(course.known[item.suite.lab].solution) for item in items} - set(sys.path)
    statuses, crashes = try_liars(course, items, range(options.first, options.first + options.liars))
    print(*crashes, dict(statuses), sep="\n\n")
    sys.exit(1 if crashes else 0)


if __name__ == "__main__":
    main()
