"""Test that passed tests leave little, and that all commands still read what they leave."""

import gzip
import tarfile

import pytest

from labs.runner import kept_files
from labs.runner.kept_files import PassedFiles
from labs.support import compressed
from labs.support.disk_space import usage_of
from tests.commands import lab, refused

LINES = b'{"the same":"line"}\n' * 30_000


def passed_test(folder):
    for name in ("trace.jsonl", "2/history.jsonl", "logs/kv-1.log"):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(LINES)
    return folder


def test_all_but_the_first_passed_tests_are_compressed_without_loss(tmp_path):
    files = PassedFiles()
    first, second = passed_test(tmp_path / "first"), passed_test(tmp_path / "second")
    files.add(first)
    files.add(second)
    assert (first / "trace.jsonl").read_bytes() == LINES
    assert usage_of(second).bytes < usage_of(first).bytes / 20
    for name in ("trace.jsonl", "2/history.jsonl"):
        assert compressed.read(second / name) == LINES
    with tarfile.open(second / "logs.tar.gz") as logs:
        assert logs.extractfile("logs/kv-1.log").read() == LINES


@pytest.mark.slow
def test_the_commands_read_compressed_files(tmp_path, monkeypatch):
    run = tmp_path / "run"
    lab("test", "kvpaxos::test_basic", "--trace", "--out", run, status=0)
    (test,) = run.glob("kvpaxos/test_*")
    commands = [("linearizable", run), ("trace", test / "trace.jsonl"), ("trace", test, "--kind", "verdict")]
    before = [lab(*words, status=0).stdout for words in commands]
    lab("show", test / "trace.jsonl", "--no-open", status=0)
    report = (test / "trace.html").read_text()
    monkeypatch.setattr(kept_files, "MAX_UNCOMPRESSED_BYTES", 0)
    monkeypatch.setattr(kept_files, "BLOCK_BYTES", 0)
    PassedFiles().add(test)
    assert sorted(file.name for file in test.glob("*.gz")) == ["history.jsonl.gz", "logs.tar.gz", "trace.jsonl.gz"]
    assert [lab(*words, status=0).stdout.replace(".gz", "") for words in commands] == before
    lab("linearizable", test / "history.jsonl", status=0)
    lab("show", test / "trace.jsonl", "--no-open", status=0)
    assert (test / "trace.html").read_text().replace(".gz", "") == report


@pytest.mark.parametrize("content", [b"plain text\n", gzip.compress(LINES)[:-20]], ids=["plain", "cut"])
@pytest.mark.slow
def test_a_damaged_file_is_refused(tmp_path, content):
    (tmp_path / "history.jsonl.gz").write_bytes(content)
    assert "it is damaged, or was not compressed with gzip" in refused("linearizable", tmp_path / "history.jsonl.gz")


@pytest.mark.slow
def test_a_damaged_trace_does_not_hide_the_others(tmp_path):
    for name in ("a", "b"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "trace.jsonl.gz").write_bytes(gzip.compress(LINES)[:-20])
    assert lab("trace", tmp_path, status=0).stdout.count("without a verdict") == 2
    assert "it is damaged" in refused("trace", tmp_path / "a", "--follow")
    lab("show", tmp_path, "--no-open", status=0)
    assert (tmp_path / "report.html").read_text().count("it is damaged") >= 2
