"""An assignment speaks the language of its student."""

import re
import shutil

import pytest

from labs import starter
from labs.course import read_course
from labs.handout import handout
from labs.support.page_languages import in_language
from labs.update.assignments import own_pages
from labs.update.install import apply
from labs.update.release import write_checksums
from labs.watch.watch_hints import Stage, Topic, WatchHints
from tests.commands import ROOT, lab_of
from tests.update.repositories import append

WORDS_OF = {
    "python": re.compile(r"Python|\.py\b|await|asyncio|\bhost\.|`self|`None`|CallFailed|common/|DURABILITY"),
    "go": re.compile(r"\bGo\b(?! on)|\.go\b|goroutine|mutex|\bkit\b|channel"),
}
OTHER = {"python": "go", "go": "python"}
PAGE = "mine/lab2_kvpaxos/README.md"


def foreign_lines(text, language):
    return [line for line in text.splitlines() if WORDS_OF[OTHER[language]].search(line) or "<!--" in line]


@pytest.mark.parametrize(
    ("source", "python", "go"),
    [
        ("Open [Python: `a.py`] [Go: `a.go`].", "Open `a.py`.", "Open `a.go`."),
        ("Write it [Python: in lower case].", "Write it in lower case.", "Write it."),
        ("([Python: `x[0]`]\n[Go: [a link](b.md)])", "(`x[0]`)", "([a link](b.md))"),
        ("- a\n- [Go: b\n  c]\n- [Go: d] e\n", "- a\n- e\n", "- a\n- b c\n- d e\n"),
        ("a\n\n[Go: b]\n\nc\n", "a\n\nc\n", "a\n\nb\n\nc\n"),
        ("a\n\n<!-- only Go -->\n\n```\nb\n```\n\n<!-- end -->\n\nc\n", "a\n\nc\n", "a\n\n```\nb\n```\n\nc\n"),
        ("# a\n\n<!-- This page is only for Python. -->\n\nb\n", "# a\n\nb\n", ""),
        ("See [Go: the  tour](https://go.dev).\r\n", *["See [Go: the  tour](https://go.dev).\r\n"] * 2),
    ],
)
def test_marked_parts_are_for_one_language(source, python, go):
    assert (in_language(source, "python"), in_language(source, "go")) == (python, go)


@pytest.mark.parametrize("language", OTHER)
@pytest.mark.parametrize("edition", ["", "mit2015", "eecs491"])
def test_an_assignment_says_nothing_about_the_other_language(tmp_path, edition, language):
    course = read_course(str(ROOT / "tests/graded" / edition) if edition else "")
    names = ["lab1", "lab2"] if (edition, language) == ("eecs491", "go") else ["lab1", "lab2", "lab3"]
    for name in names:
        starter.new(course, name, tmp_path, language)
    assert len(list(tmp_path.glob("lab?_*/README.md"))) == len(names)
    for page in tmp_path.glob("lab?_*/*.md"):
        assert not foreign_lines(page.read_text(), language), page
    if language == "go":
        text = "".join(page.read_text() for page in tmp_path.glob("*/*.md"))
        assert not [picture for picture in tmp_path.glob("*/pictures/*") if picture.name not in text]


def test_the_hints_of_watch_are_for_the_language_of_the_code(tmp_path):
    for language in OTHER:
        starter.new(read_course(""), "lab2", tmp_path / language, language)
        hints = WatchHints(read_course(""), tmp_path / language).of(Topic(Stage("lab2", 5)))
        assert WORDS_OF[language].search(hints[-1].body)
        assert not foreign_lines(hints[-1].body, language)


@pytest.mark.slow
def test_a_handout_in_go_has_no_assignment_that_go_cannot_solve(tmp_path):
    handout(read_course(""), tmp_path, language="go")
    assert {page.name for page in tmp_path.glob("*/**/lab?_*/*.md")} == {"README.md"}
    assert not list(tmp_path.glob("**/transactions/*.md"))
    assert not [line for page in tmp_path.glob("mine/*/*.md") for line in foreign_lines(page.read_text(), "go")]
    assert not own_pages(tmp_path, tmp_path).changes

    for lab in ("lab2", "lab3"):  # a student may still choose Python
        assert lab_of(tmp_path, "new", lab, "mine", "--language", "python").returncode == 0
    links = [
        page.parent / link
        for page in tmp_path.glob("mine/*/*.md")
        for link in re.findall(r"]\(([^:#)]+)[#)]", page.read_text())
    ]
    assert links
    assert not [link for link in links if not link.exists()]


@pytest.mark.slow
def test_a_student_who_has_chosen_the_other_language_gets_corrections_in_it(tmp_path):
    course, student = tmp_path / "course", tmp_path / "student"
    handout(read_course(""), course)
    assert not own_pages(course, course).changes
    shutil.copytree(course, student)
    assert lab_of(student, "new", "lab2", "mine", "--language", "go").returncode == 0
    assert not foreign_lines((student / PAGE).read_text(), "go")
    append(course / "tests/graded/lab2/start/lab2_kvpaxos/README.md", "\nCorrected [Python: `a.py`] [Go: `a.go`].\n")
    append(course / PAGE, "\nCorrected `a.py`.\n")
    write_checksums(course)
    apply(course, student)
    assert (student / PAGE).read_text().endswith("Corrected `a.go`.\n")
    assert not (student / PAGE).with_name("DURABILITY.md").exists()

    shutil.copy(course / PAGE, student / PAGE)  # as `git pull` does with a page of an earlier release
    tested = lab_of(student, "test", "counter", "--world", "sim")
    assert f"{PAGE} is outdated, or for another language. Run: ./lab update" in tested.stderr
    assert lab_of(student, "update").returncode == 0
    assert (student / PAGE).read_text().endswith("Corrected `a.go`.\n")
