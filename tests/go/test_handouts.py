"""What staff and students get for a course in Go. No compiler is needed."""

import re
import zipfile

import pytest
import yaml

from labs import starter
from labs.course import read_course
from labs.course.rule_statements import rule_statements
from labs.go import hint_translation
from labs.handout import autograders
from tests.lab_helpers.hints import hints_of_our_labs

COURSE = read_course("")


@pytest.mark.parametrize("language", ["python", "go"])
def test_githubs_autograder_installs_go_only_for_go(language):
    workflow = yaml.safe_load(autograders.github(COURSE, ["lab1"], None, language=language))
    actions = [step.get("uses", "") for job in workflow["jobs"].values() for step in job["steps"]]
    assert any(action.startswith("actions/setup-go@") for action in actions) == (language == "go")


@pytest.mark.slow
def test_gradescopes_autograder_installs_go(tmp_path):
    with zipfile.ZipFile(autograders.gradescope(COURSE, tmp_path, ["lab1"], None, language="go")) as archive:
        assert "\nlanguage=go\n" in archive.read("setup.sh").decode()


def test_no_hint_for_go_has_the_words_of_python():
    hints = hints_of_our_labs()
    assert any(python in hint for hint in hints for python in hint_translation.GO_TERMS)
    hints += [
        line for name in ("lab1", "lab2", "lab3") for line in rule_statements(COURSE, COURSE.known[name]).values()
    ]
    of_python = re.compile(r"\b(await|asyncio|coroutine|host\.\w+|CallFailed|dict|tuple|None|exception)\b")
    assert not [hint for hint in hints if of_python.search(hint_translation.translate_hint("go", hint))]


def test_the_language_of_a_course_or_of_existing_code_is_kept(tmp_path):
    (tmp_path / "course.toml").write_text('language = "go"')
    assert starter.default_language(read_course(str(tmp_path)), tmp_path / "mine") == "go"
    assert starter.default_language(COURSE, tmp_path / "mine") == "python"
    starter.new(COURSE, "lab1", tmp_path / "mine", "go")
    assert starter.default_language(COURSE, tmp_path / "mine") == "go"
