"""The advice for a type that cannot be sent never asks a student to change an official file."""

from asyncio import Event

import pytest

from common.checks import misfit, why_not
from common.host import Host
from common.protocol import Append, Put
from common.wire import Record, Reply


def test_a_union_of_official_messages_is_mended_with_classes_of_ones_own():
    class MyPut(Record, tag=True):
        request: Put

    class MyAppend(Record, tag=True):
        request: Append

    assert "Use only classes of your own" in why_not(Put | Append)
    assert "class Put" not in why_not(Put | Append)
    assert why_not(MyPut | MyAppend) == ""


@pytest.mark.parametrize("given", [Host, Event])
def test_only_a_class_of_ones_own_is_to_become_a_record(given):
    class Entry:
        pass

    assert why_not(list[Entry]) == "write `class Entry(Record):`"
    assert "a Record of your own instead" in why_not(list[given])


def test_a_class_in_place_of_an_instance_gets_the_call_to_write():
    class Refused(Reply):
        pass

    class Found(Reply):
        value: str

    class Batch(Record):
        first: Found | Refused

    assert misfit(Refused, Found | Refused).endswith("itself, expected Found | Refused: write Refused()")
    assert misfit(Found, Found | Refused).endswith(": write Found(…)")
    assert misfit(Batch(Refused), Batch).endswith(": write Refused()")
    assert misfit(Refused, Found) == "the class Refused, expected Found"
