"""The rw-register and list-append workloads of Elle and Maelstrom. Adya's names for the anomalies are in brackets."""

import json
import re

import pytest

from labs.linearizability.files import check_commands
from labs.linearizability.files.file_result import STRICT_SERIALIZABILITY_NOTE
from labs.linearizability.files.parsed_history import BadLine
from tests.linearizability.test_formats import as_edn, as_log, judge, verdict


def together(*transactions):
    """Return events for transactions that all overlap. Each is its outcome and its steps."""
    pairs = [each.split(maxsplit=1) for each in transactions]
    asked = [re.sub(r"\[:r (\w+) (\[.*?\]|\w+)\]", r"[:r \1 nil]", steps) for _, steps in pairs]
    calls = [f"{number} invoke txn [{steps}]" for number, steps in enumerate(asked)]
    return "; ".join(calls + [f"{number} {outcome} txn [{steps}]" for number, (outcome, steps) in enumerate(pairs)])


def in_turn(*transactions):
    return "; ".join(map(together, transactions))


HISTORIES = {
    "a read and a write": ("", together("ok [:r 4 nil] [:w 5 7]")),
    "its own write": ("", together("ok [:r 1 nil] [:w 1 6] [:r 1 6] [:w 1 7] [:r 1 7]")),
    "its own append": ("", in_turn("ok [:append 1 1]", "ok [:append 1 2] [:r 1 [1 2]] [:append 1 3]")),
    "nil and an empty list": ("", in_turn("ok [:r 1 []] [:r 1 nil] [:r 2 []]", "ok [:append 1 1]")),
    "a register with a list": ("", in_turn("ok [:w 1 [1 2]]", "ok [:r 1 [1 2]]")),
    "no answer, and a late effect": ("", in_turn("info [:r 1 [9]] [:append 1 1]", "ok [:r 1 []]", "ok [:r 1 [1]]")),
    "a read without nil": ("", "0 invoke txn [[:r 1]]; 0 ok txn [[:r 1 []]]"),
    "an empty transaction": ("", "0 invoke txn []; 0 ok txn []"),
    "1 and 2 are not 12": ("value from nowhere", in_turn("ok [:append 1 1]", "ok [:append 1 2]", "ok [:r 1 [12]]")),
    "its own write missed": ("inconsistent transaction", together("ok [:w 1 6] [:r 1 nil]")),
    "its own append missed": ("inconsistent transaction", together("ok [:append 1 6] [:r 1 nil]")),
    "unrepeatable read": ("inconsistent transaction", together("ok [:w 1 6]", "ok [:r 1 nil] [:r 1 6]")),
    "its own future": ("value from nowhere", together("ok [:r 1 [1]] [:append 1 1]")),
    "aborted read (G1a)": ("value from nowhere", together("fail [:append 1 1]", "ok [:r 1 [1]]")),
    "intermediate write (G1b)": ("value from nowhere", together("ok [:w 1 1] [:w 1 2]", "ok [:r 1 1]")),
    "intermediate append (G1b)": ("fractured read", together("ok [:append 1 1] [:append 1 2]", "ok [:r 1 [1]]")),
    "read skew (G-single)": ("fractured read", together("ok [:append 1 1] [:append 2 1]", "ok [:r 1 [1]] [:r 2 []]")),
    "circular reads (G1c)": ("order broken", together("ok [:w 1 1] [:r 2 1]", "ok [:w 2 1] [:r 1 1]")),
    "write cycle (G0)": (
        "order broken",
        together("ok [:append 1 1] [:append 2 1]", "ok [:append 1 2] [:append 2 2]", "ok [:r 1 [1 2]] [:r 2 [2 1]]"),
    ),
    "write skew (G2)": ("write skew", together("ok [:append 1 1] [:r 2 []]", "ok [:append 2 1] [:r 1 []]")),
    "lost update": ("lost update", together("ok [:r 1 nil] [:w 1 1]", "ok [:r 1 nil] [:w 1 2]")),
    "an append after another list than it read": (
        "order broken",
        together("info [:append 1 1]", "ok [:r 1 []] [:append 1 2]", "ok [:r 1 [1 2]]"),
    ),
    "duplicate": ("applied twice", together("ok [:append 1 1]", "ok [:r 1 [1 1]]")),
    "two orders": (
        "order broken",
        together("ok [:append 1 1]", "ok [:append 1 2]", "ok [:r 1 [1 2]]", "ok [:r 1 [2 1]]"),
    ),
    "serializable, but not strictly": ("stale read", in_turn("ok [:append 1 1]", "ok [:r 1 []]")),
}


def as_json(events):
    text = re.sub(r"(?<=[\w\]]) (?=[\w\[])", ",", re.sub(r":(\w+) ", r'"\1",', events.replace("nil", "null")))
    fields = (each.split(",", 3) for each in text.split("; "))
    return json.dumps([{"process": int(p), "type": t, "f": f, "value": json.loads(v)} for p, t, f, v in fields])


@pytest.mark.parametrize("name", HISTORIES)
def test_each_anomaly_is_found_in_each_format(name):
    anomaly, events = HISTORIES[name]
    for text in (as_edn(events), as_log(events, "INFO jepsen.util: "), as_json(events)):
        found = verdict(text)
        assert (found.ok, found.anomaly) == (not anomaly, anomaly), text


@pytest.mark.parametrize(
    "changes",
    [{":f :txn, ": ""}, {":process 0, ": "", ":f :txn, ": ""}, {":txn": ":read"}, {":r ": ":read ", ":w ": ":write "}],
)
def test_other_spellings_of_a_transaction(changes):
    text = as_edn(in_turn("ok [:w :x 1]", "ok [:w :x 2]", "ok [:r 1 nil] [:r :x 1]"))
    for old, new in changes.items():
        text = text.replace(old, new)
    assert verdict(text).anomaly == "stale read"


@pytest.mark.parametrize(
    ("events", "reason"),
    [
        (together("ok [:delete 1 1]"), r"line 1: expected a txn to have .* got \[:delete, 1, 1\]"),
        ("0 invoke txn [[:r 1 nil]]; 0 ok txn nil", "line 2: expected a txn to have"),
        ("0 invoke txn [[:w 1 1]]; 0 ok txn [[:w 1 2]]", "line 2: the micro-operations differ"),
        ("0 invoke txn [[:r 1 nil] [:w 1 1]]; 0 ok txn [[:r 1 nil]]", "line 2: the micro-operations differ"),
        ("0 invoke txn [[:r 1 nil]] :key 2", "Remove :key"),
        (together("ok [:w 1 1] [:append 1 2]"), "has both writes and appends"),
        (in_turn('ok [:append 1 1] [:r 1 "1"]'), "must hold lists"),
    ],
)
def test_a_transaction_that_is_not_understood_gets_no_verdict(events, reason):
    with pytest.raises(BadLine, match=reason):
        verdict(as_edn(events))


def test_the_result_shows_the_steps_of_the_file_and_names_the_model(tmp_path, capsys, snapshot):
    text = as_edn(in_turn("ok [:append 1 1] [:append 1 2]", "ok [:append 1 3] [:r 1 [3]] [:r 2 nil]"))
    assert judge(tmp_path, text) == 1
    _, explanation, *_, last = capsys.readouterr().out.splitlines()
    assert "Txn(append {1: [3]}; read 1; read 2)" in explanation
    assert explanation == snapshot
    assert last == STRICT_SERIALIZABILITY_NOTE
    judge(tmp_path, text, json=True)
    found = json.loads(capsys.readouterr().out)
    assert found["notes"] == [STRICT_SERIALIZABILITY_NOTE]
    assert found["witness"][0]["value"] == [[":append", 1, 3], [":r", 1, [3]], [":r", 2, None]]
    check_commands.check_files([tmp_path / "0"], check_commands.LinearizableOptions(html=tmp_path / "page.html"))
    page = (tmp_path / "page.html").read_text()
    assert STRICT_SERIALIZABILITY_NOTE in page
    assert 'class="write marked" id="answer"' in page


@pytest.mark.parametrize(("name", "value"), [("aborted read (G1a)", "[1]"), ("intermediate write (G1b)", "1")])
def test_the_writer_of_a_value_that_was_not_committed_is_named(tmp_path, capsys, name, value):
    judge(tmp_path, as_edn(HISTORIES[name][1]))
    printed = capsys.readouterr().out
    assert f"line 1 wrote {value}, but it failed" in printed
    assert "--initial" not in printed


@pytest.mark.parametrize("outcome", ["fail", "info"])
def test_a_run_without_any_success_says_so(tmp_path, capsys, outcome):
    assert judge(tmp_path, as_edn(together(f"{outcome} [:append 1 1]"))) == 0
    headline, *notes = capsys.readouterr().out.splitlines()
    assert ": strictly serializable" in headline
    assert notes == ["No operation has succeeded, so there was nothing to check.", STRICT_SERIALIZABILITY_NOTE]
