"""`hints = false`: students get no hints, until staff release them."""

from pathlib import Path

import pytest

from labs import starter
from labs.catalogue.discovery import warn_once
from labs.course import choices, read_course
from labs.course.given_files import files_in, remark
from labs.course.version_hash import version
from labs.handout import handout
from labs.handout.new_lab import new_lab
from labs.support.exit_status import BadUsage
from labs.support.files import all_files
from labs.watch.watch_hints import Topic, WatchHints
from labs.watch.watch_plan import Stage
from tests.commands import lab
from tests.update.repositories import append, commit, sh, update

OFF = "hints = false\n"
PAGE = """# Tickets

## Stage 1: Numbers

![All get this](pictures/open.svg)

<details>
<summary>Hint 1: a question</summary>

A secret for everybody. ![Seen before](pictures/open.svg) ![Only here](pictures/secret.svg)

</details>

<details>
<summary>Hint 2: the details</summary>

| when this fails | look at |
|---|---|
| A customer who asks again gets the same ticket | a secret table |

</details>
"""
PASSAGES = '''
[[passages]]
old = "for everybody"
new = "for this course"

[[passages]]
when = "not hints"
after = "# Tickets"
new = """ without help

<details>
<summary>Hint 0</summary>

A secret of a passage.

</details>"""
'''


@pytest.fixture(autouse=True)
def lock(tmp_path, monkeypatch):
    """The current folder has a lab with one stage and two hints."""
    new_lab(tmp_path / "lock")
    monkeypatch.chdir(tmp_path)
    manifest = Path("lock/manifest.toml")
    manifest.write_text(manifest.read_text().replace('["README.md"]', '["README.md", "pictures/*"]'))
    append(manifest, '[[stages]]\ntitle = "Numbers"\ntests = ["lock"]\n')
    Path("lock/README.md").write_text(PAGE)
    Path("lock/passages.toml").write_text(PASSAGES)
    Path("lock/pictures").mkdir()
    for name in ("open", "secret"):
        Path(f"lock/pictures/{name}.svg").write_text(name)


def course_with(settings, name="course.toml"):
    Path(name).write_text(f'labs = ["lock"]\n{settings}')
    return read_course(str(Path(name).absolute()))


def test_passages_are_applied_and_then_hints_and_their_pictures_go(capsys):
    course = course_with(OFF)
    for _ in range(2):  # the second time, the page is there already
        package = starter.new(course, "lock", Path("mine"))
    text = (package / "README.md").read_text()
    assert text == "# Tickets without help\n\n## Stage 1: Numbers\n\n![All get this](pictures/open.svg)\n"
    assert [file.name for file in all_files(package / "pictures")] == ["open.svg"]
    assert not capsys.readouterr().err
    assert not WatchHints(course).of(Topic(Stage("lock", 1)))


def test_a_hint_that_a_course_has_emptied_goes_from_the_page_and_from_the_watch():
    course = course_with('leave_out = ["lock::test_a_customer_keeps_the_ticket"]')
    text = (starter.new(course, "lock", Path("mine")) / "README.md").read_text()
    (hint,) = WatchHints(course).of(Topic(Stage("lock", 1)))
    assert hint.body.startswith("A secret for this course.")
    assert text.endswith(f"{hint.body}\n\n</details>\n")


def test_the_watch_shows_a_whole_table_in_a_narrow_terminal(monkeypatch):
    monkeypatch.setenv("COLUMNS", "40")
    Path("lock/README.md").write_text(PAGE.replace("a secret table", "#" * 50))
    hints, topic = WatchHints(course_with("")), Topic(Stage("lock", 1))
    hints.reveal_next(topic)
    hints.reveal_next(topic)
    assert hints.render(topic).count("#") == 50


@pytest.mark.parametrize(
    "page",
    [
        PAGE.encode("utf-16"),
        PAGE.replace("Hint 1", ":bulb: Hint 1").encode(),
        PAGE.replace("<details>", "<details><!-- for stage 1 -->").encode(),
    ],
)
def test_staff_learn_of_a_hint_that_stays(page, capsys):
    Path("lock/README.md").write_bytes(page)
    Path("lock/passages.toml").unlink()
    warn_once.cache_clear()
    starter.new(course_with(OFF), "lock", Path("mine"))
    assert "README.md may still show a hint" in capsys.readouterr().err


def test_a_hint_that_is_never_closed_is_reported_with_its_line():
    Path("lock/README.md").write_text(PAGE.replace("</details>", "", 1))
    with pytest.raises(BadUsage, match=r"lock/README\.md, line 7: this hint is never closed"):
        starter.new(course_with(OFF), "lock", Path("mine"))
    assert not Path("mine").exists()


@pytest.mark.slow
def test_no_copy_in_a_handout_has_a_hint_and_the_grader_sees_no_difference():
    Path("lock/start/NOTES.md").write_text(PAGE)
    given = '[given.lock]\nskeleton = "lock/start"\neditable = ["server.py"]\n'
    without, usual = course_with(OFF + given), course_with(given, "usual.toml")
    out = Path("out")
    handout(without, out)
    assert len(list(out.rglob("NOTES.md"))) == 2
    assert not [page for page in out.rglob("*.md") if "secret" in page.read_text() and "docs" not in page.parts]
    assert not list(out.rglob("secret.svg"))

    assert choices.claimed_by(usual, out) == choices.encode(choices.of_course(usual))
    assert remark(usual.given["lock_service"], files_in(out / "mine")) == ""
    before = version(usual)
    Path("lock/start/NOTES.md").write_text((out / "mine/NOTES.md").read_text())
    assert version(without) == before


@pytest.mark.slow
def test_a_failure_keeps_its_facts_and_loses_its_hint():
    course = course_with(OFF)
    server = starter.new(course, "lock", Path("mine")) / "server.py"
    solution = Path("lock/solution/lock_service/server.py").read_text()
    server.write_text(solution.replace("request.customer", "str(len(tickets))"))
    words = "test lock --submission mine --course course.toml --world sim --seed 1 --out run --json j --junit x -v"
    shown = lab(*words.split(), folder=Path.cwd(), status=1).stdout
    assert "the second Take by bob gave 3, expected 2" in shown
    assert "looks for" not in shown
    files = [Path("j"), Path("x"), *all_files(Path("run"))]
    assert not [file for file in files if b"remember its customers" in file.read_bytes()]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("language", "code"), [("python", "lab1_pbservice/viewservice/server.py"), ("go", "viewservice/server.go")]
)
def test_hints_are_released_later_and_leave_code_and_notes_alone(tmp_path, language, code):
    def release(more):
        Path("course.toml").write_text(f'labs = ["lab1"]\nlanguage = "{language}"\n{more}')
        lab("handout", "course", "--course", "course.toml", folder=tmp_path, status=0)
        commit(tmp_path / "course")

    page, official = "mine/lab1_pbservice/README.md", "tests/graded/lab1/start/lab1_pbservice/README.md"
    pulls, updates = tmp_path / "pulls", tmp_path / "updates"
    release(OFF)
    for student in (pulls, updates):
        sh(tmp_path, f"git clone -q course {student}")
        assert "<summary>Hint" not in (student / page).read_text()
        append(student / "mine" / code, "my work\n")
        append(student / page, "my notes\n")
        commit(student)

    release("")
    sh(pulls, "git pull -q --no-rebase")
    assert "<summary>Hint" in (pulls / page).read_text()
    assert f"Read the course's new text in {official}" in update(updates, "../course")
    assert "<summary>Hint" in (updates / official).read_text()
    for student in (pulls, updates):
        assert (student / "mine" / code).read_text().endswith("my work\n")
        assert (student / page).read_text().endswith("my notes\n")
