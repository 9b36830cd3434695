"""The script in docs/staff/similarity.md."""

import re

import msgspec

from tests.commands import ROOT
from tests.grade.test_gradebook_export import grade, result


def test_a_team_is_compared_once_and_other_equal_work_is_compared_too(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    grades = [grade(name, team=team, digest="x") for name, team in (("1", "Red"), ("2", "Red"), ("3", ""), ("4", ""))]
    for each in grades:
        package = tmp_path / "grades/submissions" / each.folder / "lab2_kvpaxos"
        package.mkdir(parents=True)
        (package / "a.py").write_bytes(b"# caf\xe9")
        (package / "b.py").write_text("b = 1")
    (tmp_path / "grades/results.json").write_bytes(msgspec.json.encode(result(*grades, grade("5", 0, "missing"))))
    exec(re.search(r"```python(.*?)```", (ROOT / "docs/staff/similarity.md").read_text(), re.DOTALL)[1], {})
    joined = {file.stem: file.read_text() for file in (tmp_path / "joined").iterdir()}
    assert joined == dict.fromkeys("134", "# caf\ufffd\nb = 1")
