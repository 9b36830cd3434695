"""An event takes at most two rows of a terminal, and keeps what tells it from similar ones."""

import pytest

from labs.story.abbreviate_messages import DETAILS, shortened
from labs.story.lines import Line, rows_of
from labs.traces.event_text import NamedMessage
from labs.traces.events import Event
from tests.story.runs import Run

PADDING = {f"LongNameOfField{number}": "x" * 30 for number in range(6)}


def test_a_row_has_only_the_first_line_of_an_error():
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Ask", [])
    run.events[-2].text = 'returned None, expected View\n  File "server.py", line 35, in ask'
    assert "Ask() → refused: returned None, expected View\n" in run.all_told(2.0)


def test_the_last_row_has_only_the_first_line_of_a_crash():
    run = Run("a")
    run.events.append(Event(1.0, "crash", "a", text="KeyError: 7\nmore"))
    run.message(0.5, "b", "a", "Ask", [])
    told = run.told("a has ended", 1.0, subject={"servers": ["a"]}, symptom="stop")
    assert told.endswith("a exits unexpectedly: KeyError: 7")


def test_the_fields_in_which_similar_messages_differ_stay():
    run = Run("a", "b")
    for t, number in ((1.0, 1), (2.0, 2)):
        fields = {"Term": number, **PADDING, "Id": 10**17 + 700 + number, "Flags": [number]}
        run.message(t, "a", "b", "Store", [fields], reply={**PADDING, "Count": 40 + number})
    run.all_told(3.0)
    shown = " ".join(run.rows)
    for number in (1, 2):
        assert all(part in shown for part in (f"Term={number}", f"Id=…70{number}", f"[{number}]", f":4{number}"))


@pytest.mark.parametrize("detail", DETAILS)
def test_ids_with_the_same_last_digits_look_different(detail):
    messages = [NamedMessage("Put", {"id": client * 10**12 + 1, "key": "k"}) for client in (7, 8)]
    assert len({shortened(each, 100, others=messages, detail=detail) for each in messages}) == 2


def test_an_id_is_shortened_as_the_key_of_a_table_but_not_as_a_stored_value():
    assert shortened({"3753703142673684679": "123456789012345"}, 100) == '{"…679":"123456789012345"}'


def test_a_long_wrong_answer_shows_where_it_differs_from_the_write():
    written, read = ("a" * 150 + middle + "b" * 150 for middle in ("RIGHT", "WRONG"))
    run = Run("pb-1")
    run.operation(1, 1.0, "ck-1", "put", "k", written, None)
    run.message(1.001, "ck-1", "pb-1", "Write", ["k", written])
    run.operation(2, 2.0, "ck-1", "get", "k", None, read)
    subject = {"asked": "ck-1", "key": "k", "values": [written], "operations": [2, 1]}
    run.told("wrong value", 3.0, subject=subject, symptom="wrong")
    assert "RIGHT" in run.rows[0]
    assert "WRONG" in "".join(run.rows[-2:])


def test_values_of_20000_characters_take_two_rows_at_most():
    run = Run("pb-1", "pb-2")
    values = {f"key-{number}": f"{number}{'v' * 200}… (20000 characters)" for number in range(3)}
    run.message(1.0, "pb-1", "pb-2", "Transfer", [{"View": 2, "Values": values}], reply={"Values": values})
    run.all_told(2.0)
    assert len([row for row in run.rows if "^" not in row and "the test fails" not in row]) <= 2
    assert "Transfer(View=2" in run.rows[0]


def test_a_broadcast_with_many_outcomes_gets_a_line_for_each():
    peers = [f"replica-{number}" for number in range(5)]
    run = Run("leader", *peers)
    for number, peer in enumerate(peers):
        run.message(1.0, "leader", peer, "Prepare", [7], reply={"OK": True, "HighestAccepted": 100 + number})
    run.all_told(2.0)
    assert all(f'"HighestAccepted":{100 + number}' in " ".join(run.rows) for number in range(5))


def test_a_text_without_a_shorter_version_loses_its_middle():
    first, second = rows_of([Line(1.0, f"kv-0 writes: {'word ' * 100}end")], 78)
    assert first.startswith("1.0000  kv-0 writes: word")
    assert "…" in first + second
    assert second.endswith("word end")
