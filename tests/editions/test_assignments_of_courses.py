"""Each course gets one assignment, with its own rules, test titles and commands."""

import re
import shlex
import tomllib

import pytest

from labs import starter
from labs.catalogue.selection import select
from labs.course import assignment_passages, editions, inherited_course, read_course
from labs.handout import handout
from labs.starter import update
from labs.support.page_languages import in_language
from tests.commands import ROOT, lab, lab_of

EDITIONS = ["eecs491", "mit2015"]
LABS = ["lab1", "lab2", "lab3"]
RULE = r"\b[AB]\d+\b"


def edition(name):
    return read_course(str(editions.file_of(name)))


def course_of(folder, text):
    (folder / "course.toml").write_text(text)
    return read_course(str(folder))


def assignment(course, name, folder):
    return (starter.new(course, name, folder) / "README.md").read_text()


def ours(name):
    return (ROOT / inherited_course().known[name].package / "README.md").read_text()


@pytest.fixture(scope="module", params=EDITIONS)
def published(request, tmp_path_factory):
    handout(edition(request.param), folder := tmp_path_factory.mktemp("published"))
    return edition(request.param), folder


@pytest.mark.parametrize("name", LABS)
@pytest.mark.slow
def test_a_handout_has_the_rules_of_its_course_and_no_others(published, name):
    course, folder = published
    package = folder / "mine" / course.known[name].package
    text = (package / "README.md").read_text()
    kept = set(re.findall(RULE, ours(name))) - course.dropped_rules(course.known[name])
    assert set(re.findall(r"\*\*([AB]\d+)\.", text)) == set(re.findall(RULE, text)) == kept
    assert [page.name for page in package.glob("*.md")] == ["README.md"]
    assert set(re.findall(r"\]\(([^#]\S+)\)", text)) == {f"pictures/{each.name}" for each in package.glob("*/*.svg")}
    assert max(map(len, text.splitlines())) <= 130
    assert "\n\n\n" not in re.sub(r"(?s)```python.*?```", "code", text)
    assert re.search(r"^> Points: (\d+ for `\w+`[,.] ?)+$", text, re.MULTILINE)
    for_both = (folder / "tests/graded" / name / "start" / package.name / "README.md").read_text()
    assert text.split() == in_language(for_both, "python").split()


@pytest.mark.parametrize("name", LABS)
@pytest.mark.slow
def test_a_handout_names_only_tests_of_its_course(published, name):
    course, folder = published
    page = (folder / "mine" / course.known[name].package / "README.md").read_text()
    text = " ".join(page.split())
    grades = [item.grade for item in select(course, [name])]
    tables = re.findall(r"\| when this fails \| look at \|\n\|---\|---\|\n((?:\|.*\n)*)", page)
    rows = re.findall(r"^\| (.+?) \| ", "".join(tables), re.MULTILINE)
    assert rows
    assert set(rows) <= {grade.title for grade in grades}
    assert all(grade.title in text for grade in grades if grade.essential)
    assert all(select(course, [name], words) for words in re.findall(r'-k "(.+?)"', text))


@pytest.mark.parametrize("name", EDITIONS)
def test_no_failure_sends_a_student_to_a_rule_that_the_course_lacks(name):
    course = edition(name)
    for item in select(course, LABS):
        assert not course.dropped_rules(course.known[item.suite.lab]) & {*re.findall(RULE, item.hint)}, item.key


@pytest.mark.parametrize("name", LABS)
def test_each_passage_is_found_in_the_assignment(name):
    table = tomllib.loads((ROOT / "tests/graded" / name / "passages.toml").read_text())["passages"]
    words = [each.get("old") or each.get("after") or f"**{each['rule']}.**" for each in table]
    assert not [each for each in words if assignment_passages.find(ours(name), each) is None]


@pytest.mark.parametrize("name", LABS)
def test_our_own_rules_change_no_word(tmp_path, name):
    course = course_of(tmp_path, "essential = true")
    assert assignment(course, name, tmp_path / "mine") == in_language(ours(name), "python")


@pytest.mark.parametrize("name", LABS)
@pytest.mark.slow
def test_any_rule_of_an_edition_can_be_dropped_alone(tmp_path, name):
    rules = {rule for each in map(edition, EDITIONS) for rule in each.dropped_rules(each.known[name])}
    for rule in rules:
        (tmp_path / rule).mkdir()
        text = assignment(course_of(tmp_path / rule, f'without_rules = ["{name}::{rule}"]'), name, tmp_path / rule)
        assert set(re.findall(RULE, text)) == set(re.findall(RULE, ours(name))) - {rule}


def test_a_course_without_essential_tests_does_not_threaten_with_them(tmp_path):
    course = course_of(tmp_path, "essential = false")
    assert not [name for name in LABS if "essential" in assignment(course, name, tmp_path / "mine")]


@pytest.mark.slow
def test_staff_learn_that_an_assignment_still_mentions_a_dropped_rule(tmp_path):
    course_of(tmp_path, 'without_rules = ["kvpaxos::B9"]')
    said = lab("new", "lab2", tmp_path / "mine", "--course", tmp_path, status=0).stderr
    assert "still mentions rule B9" in said
    assert "**B9.**" not in (tmp_path / "mine/lab2_kvpaxos/README.md").read_text()


@pytest.mark.slow
def test_the_commands_of_an_assignment_name_the_edition_outside_of_a_handout(tmp_path):
    lab("new", "lab1", tmp_path, "--edition", "mit2015", status=0)
    text = (tmp_path / "lab1_pbservice/README.md").read_text()
    commands = [shlex.split(each) for each in re.findall(r"\./lab [^`\n]*", text)]
    assert commands
    assert all(words[1:3] == ["--edition", "mit2015"] for words in commands)


@pytest.mark.slow
def test_an_update_replaces_the_page_of_rules_that_differ(published, tmp_path):
    """A handout of 0.5.0 had our general assignment, with a link to RULES.md. Here the student has written into one."""
    _, new = published
    old = tmp_path / "old"
    update.apply(new, old)
    for package in ("lab1_pbservice", "lab2_kvpaxos"):
        (old / "mine" / package / "README.md").write_text("Read [RULES.md](RULES.md), too.")
        (old / "mine" / package / "RULES.md").write_text("| B12 | Does not apply |")
    update.write_checksums(old)
    notes = old / "mine/lab2_kvpaxos/README.md"
    notes.write_text(notes.read_text() + " My notes.")
    code = old / "mine/lab1_pbservice/viewservice/server.py"
    code.write_text("# begun")

    warning = lab_of(old, "update", new).stderr
    assert not list(old.glob("mine/*/RULES.md"))
    assert "Calls need no timeout" in (old / "mine/lab1_pbservice/README.md").read_text()
    assert (notes.read_text().endswith("My notes."), code.read_text()) == (True, "# begun")
    (line,) = warning.splitlines()
    assert line.endswith("replace it with tests/graded/lab2/start/lab2_kvpaxos/README.md")
    assert line in lab_of(old, "test", "paxos::test_single_proposer", "--world", "sim", "--seed", 1).stderr
