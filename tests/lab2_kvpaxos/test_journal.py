"""Test the journal's file format: an incomplete last record is ignored, and every other damage is detected."""

import pytest

from lab2_kvpaxos.durable.journal import Damaged, pack, unpack

RECORDS = [b"first", b"\0", bytes(20), b"last \xff"]
FILE = b"".join(map(pack, RECORDS))
SYNCED = len(FILE) - len(pack(RECORDS[-1]))
"""The length of all records except the last."""


def test_records_are_read_as_they_were_written() -> None:
    assert unpack(b"") == []
    assert unpack(FILE) == RECORDS


@pytest.mark.parametrize("length", range(SYNCED, len(FILE)))
def test_a_torn_end_is_ignored(length: int) -> None:
    """The last record was not synced: any part of it may be missing."""
    assert unpack(FILE[:length]) == RECORDS[:-1]
    assert unpack(FILE[:length].ljust(len(FILE), b"\0")) == RECORDS[:-1]


def test_each_flipped_bit_is_found() -> None:
    """A flipped bit must not look like an incomplete last record. Otherwise promises and votes would be forgotten."""
    for bit in range(8 * len(FILE)):
        data = bytearray(FILE)
        data[bit // 8] ^= 1 << bit % 8
        with pytest.raises(Damaged):
            unpack(bytes(data))


def test_a_flipped_bit_is_found_before_a_torn_end() -> None:
    for bit in range(8 * SYNCED):
        data = bytearray(FILE[: SYNCED + 15].ljust(len(FILE), b"\0"))
        data[bit // 8] ^= 1 << bit % 8
        with pytest.raises(Damaged):
            unpack(bytes(data))
