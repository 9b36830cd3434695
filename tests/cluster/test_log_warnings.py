"""The warnings in the servers' logs that a failure shows."""

from labs.cluster import log_warnings
from labs.runner.failures import log_tails


def unsent(*fields):
    text = "lab warning: {} is not sent, and arrives as zero. Begin its name with a capital letter.\n"
    return "".join(map(text.format, fields))


def test_the_fields_of_all_servers_share_one_warning_of_two_rows():
    logs = [unsent("shardkv.Op.id", "shardkv.GetReply.err"), unsent("shardkv.Op.id", "shardkv.Op.from", "paxos.Vote.n")]
    (line,) = log_warnings.describe(logs).splitlines()
    assert "shardkv.Op (id, from), shardkv.GetReply (err), paxos.Vote (n)" in line
    assert len(line) <= 2 * 76


def test_other_warnings_keep_their_lines():
    lines = log_warnings.describe(["lab warning: slow disk\n" + unsent("kv.Op.id")] * 2).splitlines()
    assert lines[1:] == ["Warning: slow disk"]


def test_many_warnings_are_cut():
    many_fields = unsent(*(f"kv.Op.f{number}" for number in range(1000)))
    many_others = "".join(f"lab warning: {number}\n" for number in range(1000))
    for log in (many_fields, many_others):
        text = log_warnings.describe([log])
        assert len(text) < 400
        assert text.endswith("more warnings\n")


def test_the_ends_of_the_logs_do_not_repeat_a_warning():
    tails = log_tails({"a": unsent("kv.Op.id"), "b": "ready\n" + unsent("kv.Op.id")})
    assert {name: tail.strip() for name, tail in tails.items()} == {"b": "ready"}
