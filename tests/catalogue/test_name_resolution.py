"""Every command takes every spelling of a test's name, and means the same tests by it."""

import shlex
from dataclasses import replace

import pytest
from click.testing import CliRunner

from labs import cli
from labs.catalogue.course_overrides import course_tests
from labs.catalogue.selection import are_whole_labs, catalogue, named_by_keyword, select, select_one
from labs.course import editions, inherited_course, read_course
from labs.course.mistakes import load_all
from labs.grade.ledger import points_scale
from labs.grade.ledger.facts import JournalHeader, Selection
from labs.mistakes.mistakes_command import choose
from labs.support.exit_status import BadUsage
from tests.commands import ROOT, lab

COURSE = inherited_course()
ALL = select(COURSE, [each.name for each in COURSE.labs])
FILE = ROOT / "tests/graded/lab1/test_viewservice.py"


def keys(items):
    return sorted(item.key for item in items)


@pytest.mark.parametrize(
    ("name", "means"),
    [
        ("lab1_pbservice", lambda item: item.suite.lab == "lab1"),
        ("raft::A", lambda item: item.suite.name == "raft" and item.grade.part == "A"),
        ("lab1::b+", lambda item: item.suite.name == "pbservice" and item.grade.part == "B+"),
        ("pbservice::B5", lambda item: item.suite.name == "pbservice" and "B5" in item.grade.rules),
        ("lab3::test_basic", lambda item: item.key == "shardmaster::test_basic"),
        ("lab1::first backup", lambda item: item.key == "viewservice::test_first_backup"),
    ],
)
def test_a_name_means_the_same_in_a_command_in_a_keyword_and_in_a_course(name, means, tmp_path):
    expected = keys(filter(means, ALL))
    assert expected
    assert keys(select(COURSE, [name])) == expected
    assert "::" not in name or keys(select(COURSE, ["lab1", "lab3", "raft"], name)) == expected
    (tmp_path / "course.toml").write_text(f'labs = ["lab1", "lab2", "lab3", "raft"]\ncheckpoints.week = ["{name}"]')
    course = read_course(str(tmp_path))
    assert keys(course_tests(course).checkpoints["week"]) == keys(select(course, ["week"])) == expected
    assert {item.suite for item in select(course, ["week"])} <= set(course.find_suites("week"))


def test_a_part_of_a_checkpoint_has_no_tests_outside_of_it(tmp_path):
    (tmp_path / "course.toml").write_text('checkpoints.week = ["pbservice::B5", "paxos::A"]')
    rule = [item for item in select(COURSE, ["pbservice::B5"]) if item.grade.part == "B+"]
    assert keys(select(read_course(str(tmp_path)), ["week::B+"])) == keys(rule)


@pytest.mark.slow
def test_tests_select_the_mistakes_that_they_must_notice():
    (chosen,) = choose(COURSE, load_all(COURSE), ("viewservice::test_death_after_five_intervals",)).values()
    assert all("test_death_after_five_intervals" in mistake.caught_by for mistake in chosen)


def test_a_key_names_exactly_one_test():
    assert [select_one(COURSE, item.key) for item in ALL] == ALL


@pytest.mark.parametrize(
    "name",
    [
        *("test_first_backup", "First backup", "viewservice::First backup", f"{FILE}::test_first_backup"),
        *(f"{FILE.name}::test_first_backup", f"{FILE.with_stem('test_viewservice_rules')}::test_first_backup"),
        *("viewservice_rules::test_first_backup", f"{FILE}::test_first_backup[sim]"),
    ],
)
def test_one_test_has_several_spellings(name):
    assert select_one(COURSE, name).key == "viewservice::test_first_backup"


@pytest.mark.parametrize(
    ("keyword", "expected"),
    [
        *((each, ["first_backup"]) for each in ("test_first_backup", "First backup", "first back", "FIRST_B")),
        ("first_ and not (viewservice::test_first_primary or pbservice::B5)", ["first_backup"]),
        ("(first_primary or first_backup) and not lab2", ["first_backup", "first_primary"]),
    ],
)
def test_a_keyword_is_a_name_some_words_of_a_title_or_an_expression(keyword, expected):
    assert keys(select(COURSE, [str(FILE)], keyword)) == [f"viewservice::test_{each}" for each in expected]


@pytest.mark.parametrize(
    ("keyword", "titles"),
    [
        ("uninitialized", ["Uninitialized server can't become primary"]),
        ("Append()s", ["Concurrent Append()s to the same key"]),
        ("at-most-once and not with_backup", ["at-most-once Append; unreliable"]),
    ],
)
def test_a_word_that_is_in_no_name_may_be_in_a_title(keyword, titles):
    assert [item.grade.title for item in select(COURSE, ["lab1"], keyword, original=True)] == titles


@pytest.mark.parametrize("keyword", ["not become", "primary and backup", "backup or primary", "not  slow"])
def test_an_expression_is_no_part_of_a_title(keyword):
    """Plain pytest also evaluates a keyword only if it names no test."""
    assert named_by_keyword(COURSE, ALL, keyword) == []
    assert select(COURSE, [], keyword) == select(COURSE, [], f"({keyword})")


def test_a_whole_title_is_no_expression():
    titled = replace(ALL[0], grade=replace(ALL[0].grade, title="Join and Leave"))
    assert named_by_keyword(COURSE, [titled, *ALL[1:]], "join and leave") == [titled]


def test_suggested_commands_quote_a_folder(tmp_path):
    folder = tmp_path / "Ann's lab"
    suggested = CliRunner().invoke(cli.lab, ["new", "counter", str(folder)]).output.partition("Then run")[2]
    assert str(folder) in shlex.split(suggested)
    with pytest.raises(BadUsage) as refusal:
        select(COURSE, [str(folder)])
    assert shlex.split(str(refusal.value).partition("To test your code in it:")[2])[-1] == str(folder)


def test_without_a_keyword_no_test_is_called():
    """Otherwise pytest would keep only these tests, and drop all that are not graded."""
    assert named_by_keyword(COURSE, ALL, "") == []


def test_titles_do_not_count_for_a_word_that_is_in_a_name():
    assert all("unreliable" in item.name for item in select(COURSE, ["pbservice"], "unreliable"))
    assert select(COURSE, ["lab3"], "(unreliable)") == select(COURSE, ["lab3"], "unreliable")
    assert "unreliable" in select_one(COURSE, "pbservice::test_at_most_once").grade.title


def test_the_full_name_of_a_test_selects_only_that_test():
    assert keys(select(COURSE, ["pbservice"], "test_at_most_once")) == ["pbservice::test_at_most_once"]
    assert "pbservice::test_at_most_once_with_backup" in keys(select(COURSE, ["pbservice"], "at_most_once"))


@pytest.mark.parametrize(
    ("name", "keyword", "complaint"),
    [
        ("test_basic", None, "Choose one of kvpaxos::test_basic, shardmaster::test_basic"),
        ("viewservice::test_frist_backup", None, "Did you mean 'viewservice::test_first_backup'"),
        ("mine/test_viewservice.py::test_first_backup", None, "there is no file mine/test_viewservice.py"),
        ("lab1", "not lab1::Z9", "'lab1::Z9' names no test"),
        *(("lab1", each, "a test's title nor an expression") for each in ("a and", "a (b)", "( )", "(a", "a z")),
    ],
)
def test_a_wrong_name_gets_a_hint(name, keyword, complaint):
    with pytest.raises(BadUsage, match=complaint):
        select(COURSE, [name], keyword)


def test_a_file_with_the_name_of_a_suite_is_ignored(tmp_path, monkeypatch):
    """Staff may grade in the folder of the submissions, where a student can put such a file."""
    (tmp_path / "viewservice").touch()
    monkeypatch.chdir(tmp_path)
    assert {item.suite.name for item in select(COURSE, ["viewservice"])} == {"viewservice"}


@pytest.mark.parametrize(("target", "name"), [("raft::A", "raft::A"), ("lab1::B5", "lab1::B5"), ("raft", "raft")])
def test_a_part_of_a_lab_does_not_get_the_column_of_the_lab(target, name):
    assert points_scale.name(COURSE, JournalHeader(None, catalogue(COURSE, [target]), 0, Selection((target,)))) == name


@pytest.mark.slow
def test_the_failure_to_begin_with_is_in_the_first_part_and_a_test_of_ones_own_can_be_debugged(tmp_path):
    test = '@graded(part="{0}", points=1, within=9)\nasync def test_{1}(cluster):\n "Step {0}."\n {2}\n assert 0\n'
    tests = test.format("D", "later", "pass") + test.format("C+", "first", 'await cluster.start("viewserver", "vs")')
    (tmp_path / "test_own.py").write_text(f'from labs.testing import graded\nSUITE = "viewservice"\n{tests}')
    said = lab("test", "test_own.py", "--world", "sim", "--out", "run", folder=tmp_path, status=1).stdout
    assert '\nin the test "Step C+"' in said
    lab("shrink", "test_own.py::Step C+", "--seed", 1, "--out", "small.json", folder=tmp_path, status=0)
    assert "Step C+" in lab("debug", "--schedule", tmp_path / "small.json", status=0).stdout


@pytest.mark.slow
def test_the_list_has_the_titles_that_a_keyword_accepts(tmp_path):
    lines = lab("test", "pbservice::B5", "--list", "--out", tmp_path / "run", status=0).stdout.splitlines()
    rows = [line for line in lines if not line.startswith("lab1::stage")]
    listed = [item for row in rows for item in select(COURSE, ["pbservice"], row.split(maxsplit=1)[1])]
    assert keys(listed) == keys(select(COURSE, ["pbservice::B5"]))
    assert not (tmp_path / "run").exists()


def test_an_unknown_title_points_to_the_list():
    with pytest.raises(BadUsage, match="test --list` shows the titles"):
        select(COURSE, ["lab1"], "Nobody wrote this test")


def test_only_all_tests_of_a_lab_give_its_total():
    assert are_whole_labs(COURSE, select(COURSE, ["lab1", "lab3"]))
    edition = read_course(str(editions.file_of("eecs491")))
    assert are_whole_labs(edition, select(edition, ["lab2"]))
    for name in "viewservice", str(FILE), "lab1::B5":
        assert not are_whole_labs(COURSE, select(COURSE, [name]))


@pytest.mark.parametrize("command", ["new", "up", "pack"])
@pytest.mark.slow
def test_a_command_without_its_lab_names_the_labs_of_the_course(command, tmp_path):
    (tmp_path / "course.toml").write_text('labs = ["lab1", "lab2"]')
    assert lab(command, "--course", tmp_path, status=2).stderr.endswith("Choose one of lab1, lab2\n")
