"""Test files with one JSON value per line. A line that was only partly written is ignored."""

from pathlib import Path

import msgspec
import pytest

from labs.support import jsonlines

LONG = "x" * 10_000


def test_lines_come_back_in_order(tmp_path: Path) -> None:
    file = tmp_path / "a.jsonl"
    assert jsonlines.read(file, str) == []
    for number in range(3):
        jsonlines.append(file, f"line {number}\nand more", fsync=number == 1)
    assert jsonlines.read(file, str) == ["line 0\nand more", "line 1\nand more", "line 2\nand more"]


@pytest.mark.parametrize("torn", ['"', '"torn', '{"a": 1', LONG, '"whole"'])
@pytest.mark.parametrize("before", [[], ["one"], ["one", LONG]])
def test_an_incomplete_line_is_ignored_and_then_replaced(tmp_path: Path, before: list[str], torn: str) -> None:
    file = tmp_path / "a.jsonl"
    file.touch()
    for line in before:
        jsonlines.append(file, line)
    with file.open("a") as stream:
        stream.write(torn)
    assert jsonlines.read(file, str) == before
    jsonlines.append(file, "next")
    assert jsonlines.read(file, str) == [*before, "next"]


def test_a_complete_line_of_the_wrong_type_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "a.jsonl").write_text('"one"\n2\n')
    with pytest.raises(msgspec.ValidationError):
        jsonlines.read(tmp_path / "a.jsonl", str)


def test_an_interrupted_replacement_keeps_the_old_lines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "lines.jsonl"
    jsonlines.write(file, [1, 2])
    assert jsonlines.read(file, int) == [1, 2]
    write_bytes = Path.write_bytes

    def write_a_part(path: Path, data: bytes) -> int:
        write_bytes(path, data[:1])
        raise KeyboardInterrupt

    monkeypatch.setattr(Path, "write_bytes", write_a_part)
    with pytest.raises(KeyboardInterrupt):
        jsonlines.write(file, [3, 4])
    assert jsonlines.read(file, int) == [1, 2]
