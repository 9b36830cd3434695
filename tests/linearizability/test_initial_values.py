"""Keys that do not start empty: `--initial`, and the hint to it."""

import json

import pytest

from labs.linearizability.files import check_commands
from labs.support.exit_status import BadUsage
from tests.linearizability.test_formats import READS, as_edn, get, in_turn, put


@pytest.fixture
def run(tmp_path, capsys):
    def run(text, **options):
        (tmp_path / "history").write_text(text)
        return check_commands.check_files(
            [tmp_path / "history"], check_commands.LinearizableOptions(**options)
        ), capsys.readouterr().out

    return run


def txn(**fields):
    return {"op": "txn", **fields}


@pytest.mark.parametrize(
    ("text", "typed", "shown"),
    [
        (as_edn("0 invoke read nil; 0 ok read 0; 1 invoke cas [0 6]; 1 ok cas [0 6]"), "0", "0"),
        (as_edn(f"0 invoke cas [0 6]; 0 ok cas [0 6]{READS}6"), "0", "0"),
        (as_edn(f"0 invoke write 0{READS}0; 2 invoke write 1; 2 ok write 1{READS}1{READS}0"), "0", "0"),
        (as_edn("0 invoke write [1 0]; 0 ok write [1 0]; 1 invoke read [2 nil]; 1 ok read [2 0]"), "0", "0"),
        (as_edn("0 invoke read nil; 0 ok read :none"), ":none", ":none"),
        (as_edn("0 invoke read nil; 0 ok read 1.0"), "1.0", "1.0"),
        (as_edn('0 invoke read nil; 0 ok read "two words"'), "two words", '"two words"'),
        (as_edn("0 invoke read nil; 0 ok read {:n 0}"), "{:n 0}", "{:n 0}"),
        (as_edn("0 invoke txn [[:r :x nil]]; 0 ok txn [[:r :x [0 0]]]"), "[0, 0]", "[0, 0]"),
        (in_turn(get("0")), '"0"', '"0"'),
        (in_turn(get({"a": [1]})), '{"a":[1]}', '{"a": [1]}'),
        (in_turn(put("1;", op="append"), put("2;", op="append"), get("start1;2;")), "start", '"start"'),
        (in_turn(txn(reads={"a": 100}, writes={"a": 90}), txn(reads={"a": 90, "b": 100})), "100", "100"),
    ],
)
def test_the_hint_names_the_initial_value_that_makes_a_history_correct(run, text, typed, shown):
    status, printed = run(text)
    assert status == 1
    assert f"starts as {shown}. " in printed
    assert "--initial" in printed
    assert run(text, initial=typed)[0] == 0


@pytest.mark.parametrize("text", [in_turn(put(1), get(0)), in_turn(get(None), get(0, key="other"))])
def test_there_is_no_hint_if_no_initial_value_helps(run, text):
    status, printed = run(text)
    assert (status, "--initial" in printed) == (1, False)


def test_a_history_with_another_mistake_gets_the_hint_too(run):
    text = in_turn(get(0), put(1), get(0))
    assert "If each key starts as 0, pass this value with --initial, and check again." in run(text)[1]
    assert "If each key" not in run(text, initial="0")[1]


def test_a_wrong_initial_value_is_pointed_out(run):
    assert "if each key starts empty" in run(in_turn(get(None)), initial="0")[1]
    assert "if each key starts as 1" in run(in_turn(get(1)), initial="0")[1]


def test_the_initial_value_is_in_the_explanation_but_has_no_line(run, tmp_path):
    text = in_turn(get(0), put(1), get(0))
    status, printed = run(text, initial="0", html=tmp_path / "page.html")
    assert status == 1
    assert 'stale read: Get("k") by 1 (4 to 5) gave 0, expected 1' in printed
    assert "(3 operations, 1 key, 1 client" in printed
    found = json.loads(run(text, initial="0", json=True)[1])
    assert ([each["line"] for each in found["witness"]], found["legal_prefix"]) == ([3, 2], [1, 2])


def test_a_key_with_appends_cannot_start_as_a_number(run):
    with pytest.raises(BadUsage, match='key "k" has appends, so it cannot start as 0'):
        run(in_turn(put("a", op="append")), initial="0")
