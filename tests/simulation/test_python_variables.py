"""Test the reader of a Python server's variables: it must be readable and bounded, and run no code of the server."""

import asyncio
import itertools
from collections import OrderedDict, UserDict, defaultdict, deque
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass, field
from enum import Enum, EnumType, IntEnum
from functools import partial
from random import Random
from typing import NamedTuple

import msgspec
import pytest

from common.protocol import Put
from labs.simulation.event_loop import SimLoop
from labs.simulation.python_variables import read_variables
from labs.simulation.sim_cluster import deep_size
from labs.traces.variable_text import full_text, one_line
from labs.traces.variables import MAX_ENTRIES, MAX_VALUES, Unreadable, Value, changes
from tests.simulating import run
from tests.simulation.plays import passes


class View(msgspec.Struct):
    viewnum: int
    primary: str


class Colour(IntEnum):
    RED = 1


class Ballot(NamedTuple):
    round: int
    peer: str


@dataclass(slots=True)
class Point:
    x: int
    tags: list[str] = field(default_factory=list)


class Thing:
    def __init__(self, **attributes):
        vars(self).update(attributes)

    def handle(self, request):
        """Handle a request."""


class Peer(Thing):
    pass


def read(**variables):
    return read_variables([Thing(**variables).handle])


def texts(state):
    return {name: full_text(part) for name, part in state.parts.items()}


def changed_paths(server, change):
    before = read_variables([server.handle])
    change()
    return [each.path for each in changes(before, read_variables([server.handle]))]


def count_values(value):
    return 1 + sum(map(count_values, value.parts.values()))


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (None, "None"),
        (True, "True"),
        (1.5, "1.5"),
        ('a\n"\x1b', r'"a\n\"\x1b"'),
        (b"ab", "b'ab'"),
        (msgspec.msgpack.encode([1, ["Put", "k"]]), 'encoded [1, ["Put", "k"]]'),
        (Colour.RED, "Colour.RED"),
        ({10, 9, -1}, "{-1, 9, 10}"),
        ({"b", "a", (1, 2)}, '{"a", "b", (1, 2)}'),
        ((1, View(1, "")), '(1, View(viewnum=1, primary=""))'),
        ({Ballot(1, "a"): deque([1])}, '{Ballot(round=1, peer="a"): [1]}'),
        (OrderedDict(a=1), '{"a": 1}'),
        (Point(1, ["t"]), 'Point(x=1, tags=["t"])'),
        (KeyError("k"), 'KeyError(args=("k",))'),
        (asyncio.Lock(), "not locked"),
        (asyncio.Event(), "not set"),
        (asyncio.Queue(), "[]"),
        (itertools.count(3), "count(3)"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_values_are_readable(value, text):
    assert texts(read(value=value, random=Random(1))) == {"value": text}


def test_the_server_is_the_top_level_even_if_its_parts_refer_to_it():
    server = Thing(serving=True)
    server.paxos = Peer(machine=server, highest=3)
    server.ops = Thing(paxos=server.paxos)
    expected = {"serving": "True", "paxos": "Peer(machine=(the server), highest=3)", "ops": "Thing(paxos=(see paxos))"}
    for handlers in itertools.permutations([server.handle, server.paxos.handle]):
        assert texts(read_variables(handlers, ["Thing"])) == expected


def test_separate_objects_are_named_by_their_classes():
    state = read_variables([Thing(a=1).handle, partial(Peer(b=2).handle)])
    assert texts(state) == {"Thing": "Thing(a=1)", "Peer": "Peer(b=2)"}


def test_variables_of_enclosing_functions_are_part_of_the_state():
    seen, count = ["x"], 0

    def add():
        nonlocal count
        count += len(seen)

    add()
    assert texts(read_variables([lambda request: add()])) == {"count": "1", "seen": '["x"]'}


def test_the_files_of_a_disk_are_part_of_the_state():
    state = read_variables([Thing(a=1).handle], files={"log": b"\x92\x01"})
    assert texts(state) == {"a": "1", "disk": r"""{"log": b'\x92\x01'}"""}


def test_a_shared_object_is_readable_everywhere_and_causes_no_false_change():
    op = Thing(key="a")
    server = Thing(current=op, last=op, log=[op], table={7: op})
    assert texts(read_variables([server.handle]))["table"] == '{7: Thing(key="a")}'
    assert changed_paths(server, lambda: setattr(server, "current", None)) == ["current"]
    assert changed_paths(server, server.log.clear) == ["log[0]"]


def test_an_entry_that_refers_to_the_server_changes_only_with_its_own_fields():
    server = Thing(count=0, waiting={})
    server.waiting[Thing(server=server, number=1)] = Thing(server=server, table=server.waiting)
    server.waiting[Thing(server=server, number=1)] = None
    assert len(read_variables([server.handle]).parts["waiting"].parts) == 2
    assert changed_paths(server, lambda: setattr(server, "count", 1)) == ["count"]


def test_deep_and_densely_linked_objects_are_cut():
    deep = []
    for _ in range(5000):
        deep = [Thing(next=deep)]
    nodes = [Thing() for _ in range(30)]
    for node in nodes:
        node.others = nodes[:]
    state = read(deep=deep, nodes=nodes, after=[1, 2])
    assert count_values(state) < 2 * MAX_VALUES
    assert texts(state)["after"] == "[1, 2]"
    assert msgspec.json.decode(msgspec.json.encode(state.parts["deep"]), type=Value) == state.parts["deep"]


def test_the_limit_for_a_whole_state_cuts_the_oldest_entries():
    for big in ([list(range(100))] * 1000, dict.fromkeys(range(1000), tuple(range(100)))):
        entries = read(big=big).parts["big"].parts
        assert list(entries) == [str(number) for number in range(1000)]
        assert (entries["0"].is_whole, entries["999"].is_whole) == (False, True)


def test_large_values_keep_their_size_and_their_newest_entries():
    state = read(log=list(range(5000)), table=dict.fromkeys(range(5000), 0), text="x" * 5000, number=7**9000)
    assert len(state.parts["log"].parts) == MAX_ENTRIES
    assert one_line(state.parts["log"], 40) == "[… 4999] (5,000 entries)"
    assert one_line(state.parts["table"], 40) == "{… 4999: 0} (5,000 entries)"
    assert "(5000 characters, checksum " in state.parts["text"].text
    assert len(state.parts["number"].text) < 300


TRAPS = """__repr__ __str__ __format__ __getattr__ __getattribute__ __len__ __iter__ __reversed__ __getitem__
    __contains__ __hash__ __eq__ __lt__ __bool__ __index__ __int__ __bytes__ __call__ __instancecheck__
    __subclasscheck__ items keys values copy replace encode isprintable locked is_set done bit_length""".split()  # noqa: SIM905
PROPERTIES = ["name", "value", "_fields", "args"]


def test_no_method_of_the_server_is_called():
    calls = []

    def arm(cls):
        for name in TRAPS:
            type.__setattr__(cls, name, lambda *_, name=name: calls.append(name))
        for name in PROPERTIES:
            type.__setattr__(cls, name, property(lambda _, name=name: calls.append(name)))

    class Meta(type):
        pass

    class EnumMeta(EnumType):
        pass

    class State(Enum, metaclass=EnumMeta):
        UP = 1

    class Table(Mapping):
        __getitem__ = __iter__ = __len__ = None

    class Wrapper(UserDict):
        pass

    class Pretender(metaclass=Meta):
        __class__ = __dict__ = property(lambda _: calls.append("__class__ or __dict__"))

    examples = {dict: {1: 2}, OrderedDict: {1: 2}, list: [1], tuple: [1], deque: [1], set: [1], frozenset: [1]}
    examples |= {str: "a", bytes: b"a", bytearray: b"a", int: 1, float: 1.5, Exception: 1}
    values = [Meta("Own", (base,), {})(example) for base, example in examples.items()]
    values += [Meta("Own", (base,), {})() for base in (object, asyncio.Lock, asyncio.Event, asyncio.Queue)]
    values += [Wrapper({1: 2}), Table(), State.UP, Pretender()]
    keys = [Meta("Key", (base,), {})() for base in (object, str, int, tuple)]
    server = Peer(all=values, by_key=OrderedDict.fromkeys(keys), members=set(keys), classes=[type(keys[0])])
    server.counter = itertools.count(keys[2])
    vars(server).update({f"v{at}": value for at, value in enumerate(values)})
    own_class = Meta("Server", (Peer,), {})
    server.__class__ = own_class
    handler = server.handle
    for cls in [*map(type, values + keys), own_class, Meta, EnumMeta]:
        arm(cls)
    calls.clear()
    try:
        shown = texts(read_variables([handler]))
        called = calls[:]
    finally:  # other tests look at all classes and objects
        for cls in (Meta, EnumMeta, *map(type, values + keys), own_class):
            for name in [*TRAPS, *PROPERTIES]:
                type.__delattr__(cls, name)
    assert called == []
    assert shown["all"] == (
        """[{1: 2}, {1: 2}, [1], [1], [1], {1}, {1}, "a", b'a', b'a', 1, 1.5, Own(args=(1,)), Own(), not locked, """
        "not set, [], Wrapper(data={1: 2}), Table(), State.UP, Pretender()]"
    )


def test_reading_uses_up_nothing():
    loop = SimLoop()
    server = Thing(table=defaultdict(list), ids=itertools.count(), letters=iter("ab"), futures=[loop.create_future()])
    assert read_variables([server.handle]) == read_variables([server.handle])
    assert (server.table, next(server.ids), next(server.letters), next(loop.numbers)) == ({}, 0, "a", 0)


def test_reading_does_not_change_the_measured_memory():
    class Entry:
        def __init__(self, value):
            self.value = value

    server = Thing(log=[Entry("x" * 1000), Entry({"key": "y" * 1000}), asyncio.Lock()])
    before = deep_size([server])
    read_variables([server.handle])
    assert deep_size([server]) == before > 2000


def test_the_size_of_a_server_includes_the_results_of_its_futures():
    with closing(asyncio.new_event_loop()) as loop:
        finished, cancelled, waiting = (loop.create_future() for _ in range(3))
        finished.set_result("x" * 10_000)
        cancelled.cancel()
        assert 10_000 < deep_size([finished, cancelled, waiting]) < 10_100


@pytest.mark.parametrize("package", ["lab1_pbservice", "lab2_kvpaxos"])
def test_looking_all_the_time_does_not_change_a_run(package):
    states = []

    def scenario(looks):
        async def put_twice(cluster):
            def look():
                states.extend(cluster.variables(name) for name in names)

            names = await start_service(cluster)
            loop = cluster.network.loop
            for value in "ab":
                put = cluster.spawn(cluster.call("ck", Put("k", value), timeout=10))
                while not put.done():
                    if looks:
                        loop.interrupt(look)
                    await cluster.sleep(0.0005)

        return put_twice

    async def start_service(cluster):
        if package == "lab1_pbservice":
            await cluster.start("viewserver", "vs")
            for role, name in (("pbserver", "pb"), ("clerk", "ck")):
                await cluster.start(role, name, viewserver="vs")
        else:
            for role, name in (("kvpaxos", "a"), ("kvpaxos", "b"), ("clerk", "ck")):
                await cluster.start(role, name, servers=["a", "b"])
        return list(cluster.names)

    plain, watched = (run(scenario(looks), package) for looks in (False, True))
    assert (watched.status, watched.sim.digest, watched.sim.steps) == ("passed", plain.sim.digest, plain.sim.steps)
    assert any('{"k": "a"}' in full_text(state) for state in states)
    assert {"client", "_numbers"} <= set(states[-1].parts)
    assert "one_at_a_time" not in states[-1].parts


def test_a_future_in_a_set_keeps_its_name_when_it_is_done():
    loop = SimLoop()
    first, second = loop.create_future(), loop.create_future()
    server = Thing(waiting={first, second})
    assert changed_paths(server, lambda: first.set_result(None)) == []
    assert changed_paths(server, lambda: server.waiting.remove(first)) == ["waiting[future #0]"]


def test_a_cluster_reads_a_server_from_when_it_serves_until_after_its_end():
    async def scenario(cluster):
        with pytest.raises(Unreadable, match="it has not started yet"):
            cluster.variables("a")
        starting = cluster.spawn(cluster.start("echo", "a"))
        await cluster.sleep(0.001)
        with pytest.raises(Unreadable, match=r"it has not called host\.serve yet"):
            cluster.variables("a")
        await starting
        running = cluster.variables("a")
        assert texts(running)["texts"] == "[]"
        await cluster.kill("a")
        assert cluster.variables("a") == running

    passes(scenario)
