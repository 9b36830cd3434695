"""All commands agree on what a graded test is, and nothing is graded with a wrong or an empty list of tests."""

import pytest

from labs.catalogue.course_overrides import load_course
from labs.catalogue.discovery import current_id, read_tests
from labs.catalogue.selection import catalogue
from labs.course import ENVIRONMENT_VARIABLE, inherited_course
from labs.handout import handout
from labs.handout.new_lab import new_lab
from labs.support.exit_status import BadUsage
from tests.commands import lab

HEAD = 'import pytest\nfrom labs.cluster.grading import graded\nSUITE: str = "queue"  # a comment\n'
PLAIN = "def test_plain():\n    assert False\n"


def graded(name, mark=""):
    return f'{mark}\n@graded(part="A", points=3, within=9)\nasync def {name}(cluster):\n    "A title."\n'


@pytest.fixture
def write(tmp_path, monkeypatch):
    """Make a course with the lab `queue`. Return a function that adds a file to it."""
    new_lab(tmp_path / "queue")

    (tmp_path / "queue/test_queue.py").write_text(HEAD + graded("test_one"))
    (tmp_path / "course.toml").write_text('labs = ["queue"]\n')
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(tmp_path))
    monkeypatch.setattr("signal.signal", lambda *_: None)  # the plugin would keep SIGTERM

    def write(name, text):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
        return str(tmp_path / name)

    return write


def names(*targets):
    return [test.test.rpartition("::")[2] for test in catalogue(inherited_course(), targets)]


def test_a_comment_may_follow_the_suite(write):
    assert names("queue", write("test_hidden.py", HEAD + graded("test_two"))) == ["test_one", "test_two"]


@pytest.mark.parametrize("file", ["test_hidden.py", "queue/test_queue_more.py"])
@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        (PLAIN, "test_plain in .* is not a function with @graded"),
        ("class TestAll:\n    def test_it(self): ...\n", "TestAll in .* is not a function with @graded"),
        (graded("check_it"), "check_it in .* must begin with test_"),
        (graded("test_cases", '@pytest.mark.parametrize("n", [1])'), "test_cases in .* has parameters"),
        (graded("test_two"), "two tests in .* are called test_two"),
        ("pytest.skip(allow_module_level=True)", "cannot import"),
        ("raise SystemExit", "cannot import"),
        ('SUITE = "paxos"', 'paxos, which is not in this course|"paxos", but the manifest of queue says "queue"'),
    ],
)
def test_a_test_that_cannot_be_graded_is_refused_by_name(write, tmp_path, file, text, complaint):
    path = write(file, HEAD + graded("test_two") + text)
    with pytest.raises(BadUsage, match=complaint):
        catalogue(inherited_course(), ("queue", path))
    if file.startswith("queue"):
        with pytest.raises(BadUsage, match=complaint):
            handout(inherited_course(), tmp_path / "students")


def test_two_hidden_files_cannot_use_the_same_name(write):
    with pytest.raises(BadUsage, match="are called test_two"):
        names(*(write(f"test_{each}.py", HEAD + graded("test_two")) for each in "ab"))


def test_a_skipped_test_is_left_out_with_a_remark(write, capsys):
    tests = graded("test_off", "@pytest.mark.skip") + graded("test_on", '@pytest.mark.skipif(False, reason="")')
    write("queue/test_queue_more.py", HEAD + tests)
    assert names("queue") == ["test_one", "test_on"]
    assert "Left out: test_off in " in capsys.readouterr().err


def test_the_catalogue_is_never_empty(write):
    with pytest.raises(BadUsage, match="no test of"):
        names(write("test_hidden.py", f"{HEAD}pytestmark = pytest.mark.skip\n{graded('test_two')}"))


def test_a_file_without_a_suite_is_not_run(write, tmp_path):
    with pytest.raises(BadUsage, match="is not a file of graded tests"):
        read_tests(inherited_course(), write("server.py", "raise SystemExit"))


@pytest.mark.slow
def test_a_student_can_keep_unit_tests_beside_scenarios(write, tmp_path):
    own = write("test_own.py", HEAD + graded("test_two") + PLAIN)
    done = lab("test", own, "--world", "sim", "--seeds", 1, "--out", tmp_path / "run", status=0)
    assert "Left out: test_plain in " in done.stderr
    assert "A title" in done.stdout


def test_a_stored_test_is_found_in_another_file_of_its_suite(write):
    write("queue/test_queue_more.py", HEAD + graded("test_moved") + "# async def test_gone(cluster):\n")
    old = "course/queue/test_queue.py"
    assert (
        current_id(inherited_course(), f"{old}::test_moved", "queue") == "course/queue/test_queue_more.py::test_moved"
    )
    assert current_id(inherited_course(), f"{old}::test_gone", "queue") is None


def test_an_optional_part_cannot_have_a_history_check_that_would_never_run(write):
    write("course.toml", 'labs = ["queue", "bonus"]\n')
    write("bonus/rule.py", "def check(history): ...\n")
    manifest = 'name = "bonus"\ntitle = "B"\npackage = "queue_service"\noptional = true\nhistory = "rule.py"\n'
    write("bonus/manifest.toml", manifest + 'suites = [{name = "bonus", title = "B"}]\n')
    with pytest.raises(BadUsage, match="use the `history` of queue"):
        load_course(inherited_course())


@pytest.mark.slow
def test_an_assignment_states_the_points_of_the_course(write, tmp_path):
    write("course.toml", 'labs = ["queue", "lab1", "lab2"]\npoints = {queue = 12, pbservice = 35}\n')
    handout(inherited_course(), tmp_path / "students")
    for package, note in (("queue_service", "`queue`: 12 points"), ("lab1_pbservice", "35 for `pbservice`")):
        pages = tmp_path.glob(f"students/**/{package}/README.md")
        assert [note in page.read_text() for page in pages] == [True, True]  # the second is for `lab new`
    assert "\n> " not in (tmp_path / "students/mine/lab2_kvpaxos/README.md").read_text()
