"""Test what can be on a disk after its server has died, depending on which unsynced changes are lost."""

from collections.abc import Iterator
from functools import partial
from itertools import cycle, product
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from common.disk import CAPACITY, DiskFailed
from labs.cluster import simulated_files
from labs.cluster.simulated_files import CHANGE_KEPT, CHANGE_LOST, Change, ChangeFate, DataChange, StoredFiles

Operation = tuple[Any, ...]

NAMES = st.sampled_from("abc")
DATA = st.binary(max_size=5)
OPERATIONS = st.lists(
    st.one_of(
        st.tuples(st.sampled_from(["write", "append"]), NAMES, DATA),
        st.tuples(st.just("rename"), NAMES, NAMES),
        st.tuples(st.just("remove"), NAMES),
        st.just(("sync",)),
    ),
    max_size=15,
)
FATES = st.one_of(
    st.sampled_from([CHANGE_KEPT, CHANGE_LOST]),
    st.tuples(st.sampled_from(["cut", "zeros"]), st.integers(0, 5)).map(list),
)


def do(files: StoredFiles, operations: list[Operation]) -> None:
    """Execute the operations, except those that would rename a missing file."""
    for name, *arguments in operations:
        if name == "sync":
            files.sync(files.changes)
        elif name != "rename" or arguments[0] in files.names():
            getattr(files, name)(*arguments)


def contents(files: StoredFiles) -> dict[str, bytes]:
    """Return the contents of all files."""
    by_name = {name: files.read(name) for name in files.names()}
    assert files.size == sum(map(len, by_name.values()))
    return by_name


def possible(operations: list[Operation]) -> set[tuple[tuple[str, bytes], ...]]:
    """Return all contents that the disk can have if the server dies after these operations."""
    files = StoredFiles()
    do(files, operations)
    choices = [_fates(change) for change in files.unsynced]
    states = set()
    for fates in map(iter, product(*choices)):
        files = StoredFiles()
        do(files, operations)
        files.die(partial(_next, fates))
        states.add(tuple(contents(files).items()))
    return states


def _next(fates: Iterator[ChangeFate], change: Change) -> ChangeFate:
    return next(fates)


def _fates(change: Change) -> list[ChangeFate]:
    parts = range(len(change.data)) if isinstance(change, DataChange) else ()
    return [CHANGE_KEPT, CHANGE_LOST, *([how, length] for how in ("cut", "zeros") for length in parts)]


def test_an_unsynced_write_can_be_complete_or_partial_or_missing() -> None:
    assert possible([("write", "a", b"xy")]) == {
        (),
        *((("a", content),) for content in (b"xy", b"x", b"", b"x\0", b"\0\0")),
    }


def test_after_a_sync_nothing_can_be_lost() -> None:
    assert possible([("write", "a", b"xy"), ("rename", "a", "b"), ("sync",)]) == {(("b", b"xy"),)}


def test_an_append_never_damages_synced_data() -> None:
    ends = possible([("write", "a", b"old"), ("sync",), ("append", "a", b"x"), ("append", "a", b"y")])
    assert ends == {(("a", b"old" + end),) for end in (b"", b"x", b"xy", b"\0", b"\0y", b"\0\0", b"x\0")}


def test_a_replaced_file_can_be_lost_if_the_new_one_was_not_synced_first() -> None:
    """This is a common mistake: write a new file and rename it to the old name, without a sync in between."""
    unsafe: list[Operation] = [("write", "a", b"old"), ("sync",), ("write", "new", b"x"), ("rename", "new", "a")]
    assert (("a", b""),) in possible(unsafe)
    safe = [*unsafe[:3], ("sync",), unsafe[3]]
    assert possible(safe) == {(("a", b"old"), ("new", b"x")), (("a", b"x"),)}


def test_an_append_to_a_renamed_file_does_not_change_the_old_file() -> None:
    """A log is replaced by a shorter one, and the next record is appended before the rename is synced."""
    before: list[Operation] = [("write", "log", b"12345"), ("write", "new", b"5"), ("sync",)]
    for state in possible([*before, ("rename", "new", "log"), ("append", "log", b"6")]):
        assert dict(state)["log"] in (b"12345", b"5", b"56", b"5\0")


@given(OPERATIONS, OPERATIONS, st.data())
def test_no_synced_change_is_ever_lost(before: list[Operation], after: list[Operation], data: st.DataObject) -> None:
    after = [operation for operation in after if operation != ("sync",)]
    files = StoredFiles()
    do(files, before)
    files.sync(files.changes)
    synced = contents(files)
    do(files, after)
    files.die(lambda _: data.draw(FATES))
    survived = contents(files)
    touched = {name for method, *names in after if method != "append" for name in names if isinstance(name, str)}
    for name in synced.keys() - touched:
        assert survived[name].startswith(synced[name])
    untouched = touched | {operation[1] for operation in after}
    assert {name: survived.get(name) for name in synced.keys() - untouched} == {
        name: synced[name] for name in synced.keys() - untouched
    }


@given(OPERATIONS)
def test_if_everything_survives_nothing_changes(operations: list[Operation]) -> None:
    files = StoredFiles()
    do(files, operations)
    before = contents(files)
    files.die(lambda _: CHANGE_KEPT)
    assert contents(files) == before


@given(OPERATIONS)
def test_if_all_changes_are_lost_the_disk_is_as_at_the_last_sync(operations: list[Operation]) -> None:
    files, shorter = StoredFiles(), StoredFiles()
    do(files, operations)
    syncs = [place for place, operation in enumerate(operations, 1) if operation == ("sync",)]
    do(shorter, operations[: max(syncs, default=0)])
    files.die(lambda _: CHANGE_LOST)
    assert contents(files) == contents(shorter)


@given(OPERATIONS, OPERATIONS, st.data())
def test_after_a_death_the_disk_works_like_a_new_one_with_these_files(
    before: list[Operation], after: list[Operation], data: st.DataObject
) -> None:
    """Two names must not lead to the same file: then a change to one would change the other."""
    files, new = StoredFiles(), StoredFiles()
    do(files, before)
    files.die(lambda _: data.draw(FATES))
    for name, content in contents(files).items():
        new.write(name, content)
    do(files, after)
    do(new, after)
    assert contents(files) == contents(new)


def test_a_sync_covers_only_the_changes_before_it() -> None:
    files = StoredFiles()
    files.append("log", b"1")
    until = files.changes
    files.append("log", b"2")
    files.sync(until)
    files.die(lambda _: CHANGE_LOST)
    assert contents(files) == {"log": b"1"}


@pytest.mark.parametrize(("most", "size"), [("MAX_UNSYNCED", 0), ("MAX_UNSYNCED_BYTES", 3)])
def test_the_disk_of_a_server_that_never_syncs_fails(monkeypatch: pytest.MonkeyPatch, most: str, size: int) -> None:
    """Otherwise, it could fill the memory of the harness. Nothing becomes durable without a sync."""
    monkeypatch.setattr(simulated_files, most, 100)
    files = StoredFiles()
    for _ in range(30):
        files.append("log", bytes(size))
    with pytest.raises(DiskFailed, match="were not synced"):
        do(files, [("append", "log", bytes(size))] * 100)
    files.die(lambda _: CHANGE_LOST)
    assert contents(files) == {}


@pytest.mark.parametrize(("renames", "left"), [(6, 4), (8, 0)])
def test_lost_renames_cannot_multiply_a_file_without_limit(
    monkeypatch: pytest.MonkeyPatch, renames: int, left: int
) -> None:
    monkeypatch.setattr(simulated_files, "MAX_SURVIVING_BYTES", 400)
    files = StoredFiles()
    files.write("f0", bytes(100))
    files.sync(files.changes)
    for number in range(renames):
        files.rename(f"f{number}", f"f{number + 1}")
    fates = cycle([CHANGE_LOST, CHANGE_KEPT])
    files.die(lambda _: next(fates))
    assert len(files.names()) == left


def test_a_full_disk_refuses_changes_and_keeps_its_files() -> None:
    files = StoredFiles()
    files.write("a", bytes(CAPACITY - 1))
    for operation in (("append", "a", b"12"), ("write", "b", b"12"), ("write", "a", bytes(CAPACITY + 1))):
        with pytest.raises(DiskFailed, match="the disk is full"):
            do(files, [operation])
    files.write("a", b"12")
    assert contents(files) == {"a": b"12"}


def test_the_number_of_files_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(simulated_files, "MAX_FILES", 2)
    files = StoredFiles()
    do(files, [("write", "a", b""), ("write", "b", b""), ("write", "a", b"1"), ("rename", "a", "c")])
    with pytest.raises(DiskFailed, match="it has 2 files"):
        files.append("d", b"")


def test_a_flipped_bit_stays_flipped() -> None:
    files = StoredFiles()
    do(files, [("write", "a", b"\0\0"), ("sync",)])
    files.flip("a", 9)
    assert contents(files) == {"a": b"\0\2"}
    files.die(lambda _: CHANGE_LOST)
    assert contents(files) == {"a": b"\0\2"}
