"""Test that histories of other programs get the right verdict, or are refused with a reason."""

import contextlib
import itertools
import json
import random

import pytest

from labs.course import read_course
from labs.linearizability import check
from labs.linearizability.files import check_commands, detect_format
from labs.linearizability.files.detect_format import read
from labs.linearizability.files.parsed_history import BadLine
from labs.linearizability.keys.check_keys import decide
from labs.linearizability.keys.explain_violation import explain
from labs.support.exit_status import BadUsage
from labs.traces.history import History, Operation


def in_turn(*operations, end="return"):
    """Return JSON lines in which one client does these operations one after the other."""
    return "\n".join(
        json.dumps({"client": 1, "key": "k", "call": 2 * number, end: 2 * number + 1, **each})
        for number, each in enumerate(operations)
    )


def put(value, **more):
    return {"op": "put", "value": value, **more}


def get(result, **more):
    return {"op": "get", "result": result, **more}


def verdict(text):
    return check(read(text.encode()))


@pytest.mark.parametrize(("op", "after"), [("put", "b"), ("append", "ab")])
def test_a_failed_write_has_no_effect(op, after):
    writes = put("a", result=True), put("b", op=op, result=False)
    assert verdict(in_turn(*writes, get("a"))).ok is True
    assert verdict(in_turn(*writes, get(after))).ok is False


@pytest.mark.parametrize("name", ["ret", "end", "Return", "return_"])
def test_another_name_for_return_is_refused(name):
    with pytest.raises(BadLine, match=f'line 1: unknown field "{name}"'):
        verdict(in_turn(put("a"), put("b"), get("a"), end=name))


@pytest.mark.parametrize(
    "more", [{"result": "no"}, {"result": 0}, {"ok": False}, {"error": "full"}, {"status": 503}, {"type": "fail"}]
)
def test_another_way_to_record_a_failure_is_refused(more):
    with pytest.raises(BadLine, match='Write "result": false'):
        verdict(in_turn(put("a", **more)))


@pytest.mark.parametrize(
    ("operations", "ok"),
    [
        ([get(None), put(4), get(4.0)], True),
        ([put(4), get("4")], False),
        ([put(1), get(True)], False),
        ([put(0), get(None)], False),
        ([put({"a": 1, "b": [2]}), get({"b": [2], "a": 1})], True),
        ([put("a", key=4), get(None, key="4")], True),
        ([put("a"), {"op": "delete"}, get(None), get("")], True),
        ([put("a"), {"op": "delete"}, get("a")], False),
        ([put([None, 1], op="cas", result=True), get(1)], True),
        ([{"op": "txn", "writes": {"k": 1, "l": 2}}, put("l", op="swap"), get(2)], True),
        ([{"op": "txn", "writes": {"k": 1, "l": 2}}, {"op": "txn", "reads": {"k": 1, "l": None}}], False),
        ([{"op": "txn", "writes": {"k": 1}, "result": False}, get(None)], True),
    ],
)
def test_values_of_any_type_in_lines_and_in_an_array(operations, ok):
    lines = in_turn(*operations)
    assert verdict(lines).ok is ok
    assert verdict(json.dumps([*map(json.loads, lines.splitlines())], indent=1)).ok is ok


def test_only_strings_are_shown_in_quotes():
    assert 'gave "4", expected 4' in verdict(in_turn(put(4), get("4"))).explanation


def as_edn(events, tag=""):
    fields = (each.split(maxsplit=3) for each in events.split("; "))
    return "\n".join(f"{tag}{{:process {p}, :type :{t}, :f :{f}, :value {v}}}" for p, t, f, v in fields)


def as_log(events, prefix):
    return "\n".join(prefix + "{}\t:{}\t:{}\t{}".format(*each.split(maxsplit=3)) for each in events.split("; "))


WROTE = "0 invoke write 5; 0 ok write 5; "
READS = "; 1 invoke read nil; 1 ok read "


@pytest.mark.parametrize(
    ("events", "ok"),
    [
        (f"{WROTE}0 invoke write 6; 0 fail write 6{READS}6", False),
        (f"{WROTE}0 invoke write 6; 0 info write :timed-out{READS}5{READS}6", True),
        (f"{WROTE}0 invoke write 6{READS}6{READS}5", False),
        (f"{WROTE}0 invoke cas [5 6]; 0 fail cas [5 6]{READS}5", True),
        (f"{WROTE}0 invoke cas [4 6]; 0 ok cas [4 6]", False),
        (f"{WROTE}0 invoke delete nil; 0 ok delete nil{READS}nil", True),
        (f'{WROTE}:nemesis info start {{#{{"a]"}} #object[a.B 0x1f "c"] #_x {{1 2}} \\}}}}{READS}5', True),
        (f'0 invoke write :a; 0 ok write :a{READS}":a"', False),
        (f"0 invoke write [1 2]; 0 ok write [1 2]; 0 invoke write [3 4]; 0 ok write [3 4]{READS}[1 2]", False),
        ("0 invoke write [1 2]; 0 ok write [1 2]; 1 invoke read [3 nil]; 1 ok read [3 nil]", True),
        ("0 invoke write [1 2]; 0 ok write [1 2]; 1 invoke read [1 nil]; 1 ok read [1 nil]", False),
        ("0 invoke write [1 2]; 0 ok write [1 2]; 1 invoke cas [1 [2 3]]; 1 ok cas [1 [2 3]]", True),
    ],
)
def test_events_mean_the_same_in_each_of_jepsens_formats(events, ok):
    for text in (
        as_edn(events),
        as_edn(events, "#jepsen.history.Op"),
        f"; a comment\n({as_edn(events)})",
        f"[{as_edn(events)}]".replace("\n", " "),
        as_log(events, ""),
        as_log(events, "INFO  jepsen.core - starting\nINFO  jepsen.util - "),
        as_log(events, "INFO [2020-02-02 10:00:00,000] jepsen worker 7 - jepsen.util "),
        as_log(events, "2020-02-02 10:00:00,000{GMT}\tINFO\t[jepsen worker 7] jepsen.util: "),
    ):
        assert verdict(text).ok is ok, text


@pytest.mark.parametrize(("key", "ok"), [("a", False), ("b", True)])
def test_porcupines_events_name_their_key(key, ok):
    events = f'0 invoke append "x" :key "a"; 0 ok append "x" :key "a"; 1 invoke get nil :key "{key}"; 1 ok get ""'
    assert verdict(as_edn(events)).ok is ok


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        ("0", "false", False),
        ("1", "1.0", False),
        ("1", "1N", True),
        ("1.0", "10e-1", True),
        ("1.5M", "1.50M", True),
        ("1.5M", "1.5", False),
        ("1.00000000000000000000000000000001M", "1M", False),
        ("#{0 false}", "#{0}", False),
        ("#{1 1.0 true}", "#{true 1.0 1}", True),
        ("#{1 true}", "#{1}", False),
        ('#{:a ":a"}', "#{:a}", False),
        ("{1 :a, true :b, 1.0 :c}", "{1.0 :c, 1 :a, true :b}", True),
        ("{0 :a}", "{false :a}", False),
        ("{{1 2} [3]}", "{{1 2} (3)}", True),
    ],
)
def test_values_are_equal_as_the_specification_of_edn_says(one, other, is_same):
    assert verdict(as_edn(f"0 invoke write {one}; 0 ok write {one}{READS}{other}")).ok is is_same


def test_values_of_edn_are_reported_as_json(tmp_path, capsys):
    judge(tmp_path, as_edn(WROTE[:-2] + READS + '{"a" #{1}, :b [1.5M 2.0 true], 3 nil}'), json=True)
    assert json.loads(capsys.readouterr().out)["witness"][0]["result"] == {"a": [1], ":b": [1.5, 2, True], "3": None}


def as_json(events):
    fields = (each.split(maxsplit=3) for each in events.replace("nil", "null").split("; "))
    return [{"process": json.loads(p), "type": t, "f": f, "value": json.loads(v)} for p, t, f, v in fields]


@pytest.mark.parametrize(("result", "ok"), [(6, True), (5, False)])
def test_jepsens_events_in_json(result, ok):
    events = as_json(f'{WROTE}"nemesis" info start nil; 0 invoke cas [5,6]; 0 ok cas [5,6]{READS}{result}')
    assert verdict(json.dumps(events)).ok is ok
    assert verdict("\n".join(map(json.dumps, events))).ok is ok


STALE = f"{WROTE}0 invoke write 6; 0 ok write 6{READS}5"
TEXTS = [
    as_log(STALE, ""),
    as_log(STALE, "INFO jepsen.util - "),
    f"; a comment\n{as_edn(STALE)}".replace("}", "} ; more"),
]


@pytest.mark.parametrize("text", [*TEXTS, in_turn(put(5), put(6), get(5)), json.dumps(as_json(STALE), indent=1)])
def test_a_file_gets_the_same_verdict_or_none_however_it_was_saved(text):
    for end, encoding in itertools.product(("\n", "\r\n", "\r"), ("utf-8", "utf-8-sig", "utf-16")):
        assert check(read(text.replace("\n", end).encode(encoding))).anomaly == "stale read"
    no_ends = [] if ";" in text else ["\0", " ", "\\n", ""]  # they do not end a comment
    for end in (*"\v\f\x1e\x85\u2028\u2029", *no_ends):
        for odd in (text.replace("\n", end), end.join(text.rsplit("\n", 1))):
            with contextlib.suppress(BadLine):
                assert verdict(odd).anomaly == "stale read" or not read(odd.encode()), odd


def test_only_the_values_of_a_log_must_be_utf_8():
    log = as_log(f"{WROTE}0 invoke read nil; 0 fail read nil caf\xe9", "").encode("latin-1")
    assert check(read(b"WARN plotter: \xc3\xbb\xd3\xd0\n" + log)).ok
    with pytest.raises(BadLine, match="line 4 is not UTF-8"):
        read(log.replace(b"nil caf", b":caf"))


@pytest.mark.parametrize("damaged", [b"1\xff:ok\t:read\t2", b"1\tok\t:read\t2", b"1, :ok, :read, 2", b"1\n:ok :read 2"])
def test_a_damaged_last_event_is_not_skipped(damaged):
    with pytest.raises(BadLine, match="looks like an event"):
        read(b"1\t:invoke\t:read\tnil\n" + damaged)


@pytest.mark.parametrize("end", [b"\x85", b"\0"])
def test_a_comment_does_not_swallow_the_file(end):
    with pytest.raises(BadLine):
        read(as_edn(STALE).encode().replace(b"\n", b" ; more" + end))


def test_a_log_without_events_is_not_taken_for_json(tmp_path):
    with pytest.raises(BadUsage, match="has no operations"):
        judge(tmp_path, "INFO jepsen.core - Running test")


def test_a_log_that_goes_on_in_utf_16_is_refused():
    first, last = TEXTS[0].rsplit("\n", 1)
    with pytest.raises(BadLine, match="line 6 looks like an event"):
        read(f"{first}\n".encode() + last.encode("utf-16-le"))


def test_text_after_a_result_limits_the_verdict(tmp_path, capsys):
    assert judge(tmp_path, as_log(f"{WROTE[:-2]}{READS}5 6", "")) == 0
    assert "ignored fields do not matter: the text after a value" in capsys.readouterr().out


REFUSED = {
    "line 3: cannot check the queue workload": as_edn(f"{WROTE}0 invoke enqueue 1"),
    "cannot check the broadcast workload": as_log("0 invoke broadcast 1", ""),
    "has not invoked": as_edn("0 ok write 1"),
    "has not completed": as_edn("0 invoke write 1; 0 invoke write 2"),
    "expected :type": as_edn("0 invoke write 1; 0 done write 1"),
    "differs from that of the invocation": as_edn("0 invoke write 1; 0 ok write 2"),
    "cannot tell": as_edn("0 invoke read [1 2]; 0 ok read [1 2]"),
    "must hold strings": as_edn("0 invoke append 1"),
    "ends too early": "[" + as_edn("0 invoke write 1"),
    "looks like an event": as_log("0 invoke write 1", "INFO other - "),
    "line 1 is nested too deeply": "{:value " + "[" * 5000,
    "the array is nested too deeply": "[" * 200 + "]" * 200,
    "line 1 has several events": as_log(f"{WROTE}1 invoke read nil", "").replace("\n", "\u2028"),
    "line 2 looks like an event": "0\t:invoke\t:read\tnil\n\x1b[1m0\x1b[0m\t:ok\t:read\t5",
    "line 3 looks like an event": as_log("0 invoke write 5; 0 ok write 5", "") + "\n" + as_edn("0 invoke read nil"),
    "line 4 looks like an event": as_log(f"{WROTE}1 invoke read nil; l ok read 6", ""),
    "line 2: the key or the value differs": as_edn("0 invoke write 1; 0 ok write true"),
    "a map has a key twice": as_edn("0 invoke write {1.5M 1, 1.50M 2}"),
    "cannot check the .* workload": "{:process 0, :type :invoke, :f {}}",
    'expected "op"': in_turn({"type": "put", "value": 1}),
    "which nobody wrote": in_turn(get(False)),
    "needs its value": in_turn(get(None, value="a")),
    "does not go with": in_turn(put("a", writes={"l": "b"})),
}


@pytest.mark.parametrize("reason", REFUSED)
def test_a_history_that_is_not_understood_gets_no_verdict(reason):
    with pytest.raises(BadLine, match=reason):
        verdict(REFUSED[reason])


def judge(folder, *texts, json=False):
    files = [folder / str(number) for number in range(len(texts))]
    for file, text in zip(files, texts, strict=True):
        file.write_text(text)
    return check_commands.check_files(files, check_commands.LinearizableOptions(json))


@pytest.mark.parametrize(
    ("module", "limit"), [(check_commands, "MAX_FILE_BYTES"), (detect_format, "MAX_SLOW_FORMAT_BYTES")]
)
def test_a_large_file_is_refused(tmp_path, monkeypatch, module, limit):
    monkeypatch.setattr(module, limit, 10)
    with pytest.raises(BadUsage, match="too large"):
        judge(tmp_path, as_edn("0 invoke write 1"))


def test_ignored_fields_are_named(tmp_path, capsys):
    assert judge(tmp_path, in_turn(put("a", node="n1", ok=True))) == 0
    assert "ignored fields do not matter: node, ok" in capsys.readouterr().out


def test_each_of_several_files_gets_its_verdict(tmp_path, capsys):
    good, bad = in_turn(put(1)), as_edn(f"{WROTE}0 invoke write 6{READS}:b")
    assert judge(tmp_path, bad, good) == 1
    assert capsys.readouterr().out.endswith("1 of 2 histories linearizable\n")
    with pytest.raises(BadUsage, match="1 of 3 files could not be read"):
        judge(tmp_path, "{", good, bad, json=True)
    first, second = json.loads(capsys.readouterr().out)["histories"]
    assert (first["linearizable"], second["witness"][0]["line"], second["witness"][0]["result"]) == (True, 4, ":b")


def test_the_verdict_is_printed_before_the_explanation_is_sought(tmp_path, capsys, monkeypatch):
    printed = []
    monkeypatch.setattr(
        "labs.linearizability.check_history.explain",
        lambda *given, **_: printed.append(capsys.readouterr().out) or explain(*given),
    )
    judge(tmp_path, in_turn(put(1), get(2)))
    assert "not linearizable" in printed[0]


def test_the_quick_explanation_blames_the_same_answer_as_the_thorough_one(effort):
    chance, compared = random.Random(1), 0
    for _ in range(80 * effort):
        kinds = chance.choice([("put", "get"), ("put", "get", "cas"), ("put", "put", "get", "append")])
        history = [Operation("0", "put", "k", value, call=0, return_=0) for value in "abab"]
        for call in range(1, 10):
            op, one, other = chance.choice(kinds), chance.choice("abc"), chance.choice("ab")
            result = {"get": other, "cas": chance.choice(("yes", "no"))}.get(op)
            history.append(Operation(str(call), op, "k", one, result, call, call + chance.randrange(4), other))
        if (found := decide({"k": history}, 10**6)) and found.progress:
            compared += 1
            assert explain(history, found.progress, is_quick=True).operations[0] is explain(history).operations[0]
    assert compared > 20 * effort


def test_saved_transactions_are_read_back(tmp_path):
    history = History()
    history.end_transaction(history.begin_swap("a", 0.0, "x", "y"), now=1.0)
    history.begin_transaction("a", 2.0, reads=["x"], writes={"y": "1"})
    history.begin_transaction("b", 3.0)
    history.write(tmp_path / "history.jsonl")
    assert read((tmp_path / "history.jsonl").read_bytes()) == history.operations
    assert check_commands.recheck_run(read_course(""), str(tmp_path), False, None) == 0
