"""Any lab can do what ours do: helper modules, reused suites, mistakes and layouts."""

import json
import re
import shutil
from pathlib import Path

import pytest

from labs.course import helper_imports, read_course
from labs.course.mistakes import load_all
from labs.course.version_hash import version
from labs.handout import handout
from labs.handout.new_lab import new_lab
from labs.testing import reuse
from tests.commands import ROOT, lab, lab_of

MISTAKE = """
from labs.testing import Edit, Mistake
EDIT = Edit("server.py", "return tickets.setdefault(request.customer, len(tickets) + 1)", "return 1")
MISTAKES = [Mistake("", "always 1", "Two customers share a ticket.", (EDIT,), ("test_tickets_are_numbered",))]
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(helper_imports.FINDER, "folders", helper_imports.FINDER.folders)


def write(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def output(line, typed=""):
    return lab(*line.split(), folder=Path.cwd(), typed=typed, status=0).stdout


def course_in(name):
    return read_course(str(Path(name).absolute()))


@pytest.mark.slow
def test_a_renamed_copy_of_lab_1_is_a_lab_of_its_own():
    shutil.copytree(ROOT / "tests/graded/lab1", "copy", ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copytree(ROOT / "lab1_pbservice", "copy/solution/replicas", ignore=shutil.ignore_patterns("__pycache__"))
    Path("copy/start/lab1_pbservice").rename("copy/start/replicas")
    for file in (*Path("copy").rglob("*.py"), Path("copy/manifest.toml")):
        text = file.read_text().replace("lab1_pbservice", "replicas").replace('name = "lab1"', 'name = "backup"')
        file.write_text(text.replace('solution = "{project}"\n', ""))
    test = "-k test_first_primary --course copy"

    assert "1 passed" in output(f"test backup --world sim --seeds 1 {test} --out run")
    assert "primary a" in output("up viewservice --course copy --out up", typed="alive a\nviews\n")
    output("mistakes VS4 --course copy --seeds 1 --json found.json -n 1")
    assert {(each["lab"], each["caught"]) for each in json.loads(Path("found.json").read_text())["mistakes"]} == {
        ("backup", True)
    }
    output("handout students --course copy")
    assert {file.name for file in Path("students/tests/graded").iterdir()} == {"backup"}
    assert not [file for file in Path("students").rglob("*.py") if b"MISTAKES = " in file.read_bytes()]
    assert not list(Path("students").glob("**/viewservice/core.py"))
    output(f"grade copy/solution --out grades --lab viewservice {test}")
    (grade,) = json.loads(Path("grades/results.json").read_text())["submissions"]
    assert grade["points"] == grade["max_points"] > 0


@pytest.mark.slow
def test_a_handout_has_the_helpers_that_tests_import_and_no_other_files():
    new_lab(Path("lock"))
    write("lock/lock_helpers.py", "import lock_names\nfrom labs.services.viewservice import Players")
    write("lock/lock_names.py", "NAME = 'machine'")
    write("lock/answers.py", "SECRET = 1")
    write("lock/mistakes/all.py", MISTAKE)
    write("lock/test_lock_more.py", "from lock_helpers import lock_names")
    output("handout students --course lock")
    assert {
        str(file.relative_to("students/tests/graded")) for file in Path("students/tests/graded").glob("*/*.py")
    } == {
        *(f"lock/{name}.py" for name in ("test_lock", "test_lock_more", "lock_helpers", "lock_names", "lock_messages")),
        *("lock/layout.py", "lab1/viewservice_helpers.py"),
    }
    done = lab_of(Path("students"), *["test", "--world", "sim", "--seeds", "1", "-n", "0"])
    assert "2 not implemented" in done.stdout, done.stderr
    before = version.__wrapped__(course_in("lock"))
    write("lock/lock_names.py", "NAME = 'another'")
    assert version.__wrapped__(course_in("lock")) != before


@pytest.mark.slow
def test_two_labs_of_a_course_cannot_have_different_helpers_of_one_name():
    for name in ("one", "two"):
        new_lab(Path(name))
        write(f"{name}/shared.py", f"NAME = {name!r}")
        write(f"{name}/test_{name}_more.py", "import shared")
    write("course.toml", 'labs = ["one", "two"]')
    done = lab("test", "--course", ".", folder=Path.cwd(), status=2)
    assert re.search(r"cannot import both .*one/shared.py and .*two/shared.py. Rename", done.stderr)


@pytest.mark.slow
def test_mistakes_are_planted_in_a_lab_of_ones_own():
    new_lab(Path("lock"))
    assert "into a file in lock/mistakes" in lab("mistakes", "--course", "lock", folder=Path.cwd(), status=2).stderr
    write("tables/first.py", MISTAKE)
    assert [each.name for each in load_all(course_in("lock"), Path("tables"))["lock"]] == ["always 1"]
    Path("tables").rename("lock/mistakes")
    output("mistakes lock --course lock --world both --seeds 2 -n 1 --markdown table.md")
    assert re.search(r"## The ticket machine\n.*always 1.*2 of 2", Path("table.md").read_text(), re.DOTALL)


@pytest.mark.slow
def test_a_suite_of_ours_tests_another_package():
    new_lab(Path("views"))
    write("views/test_views.py", 'from labs.testing import reuse\nSUITE = "views"\n')
    with Path("views/test_views.py").open("a") as file:
        file.write('globals().update(reuse("viewservice", part="V", leave_out=["test_first_backup"]))')
    write("views/solution/views_service/roles.py", "from lab1_pbservice.roles import ROLES")
    assert "25 passed" in output("test --course views --world sim --seeds 1 --out run")
    assert {test["id"].partition("::")[0] for test in json.loads(Path("run/result.json").read_text())["tests"]} == {
        "course/views/test_views.py"
    }
    handout(course_in("views"), Path("students"))
    assert Path("students/tests/graded/lab1/test_viewservice_rules.py").is_file()
    assert not Path("students/tests/graded/lab1/test_pbservice.py").exists()


def test_a_reused_test_keeps_its_points_but_not_the_rules_of_its_assignment():
    ours, again = reuse("viewservice")["test_first_primary"], reuse("viewservice", part="V")["test_first_primary"]
    assert (again.grade.part, again.grade.rules, again.grade.points) == ("V", (), ours.grade.points)
    with pytest.raises(ValueError, match="Did you mean 'test_first_primary'"):
        reuse("viewservice", leave_out=["test_first_primery"])
    with pytest.raises(ValueError, match="no suite named 'views'"):
        reuse("views")
    with pytest.raises(ValueError, match="in quotes"):
        reuse("paxos".lower())


@pytest.mark.slow
def test_a_suite_cannot_reuse_itself():
    new_lab(Path("lock"))
    write("lock/test_lock_more.py", 'from labs.testing import reuse\nreuse("lock")')
    assert "another name than 'lock'" in lab("test", "--course", "lock", folder=Path.cwd(), status=2).stderr


@pytest.mark.slow
def test_a_simulated_server_cannot_import_a_helper():
    new_lab(Path("lock"))
    write("lock/lock_names.py", "NAME = 'machine'")
    write("lock/test_lock_more.py", "import lock_names")
    write("lock/solution/lock_service/__init__.py", "import lock_names")
    done = lab("test", "--course", "lock", "--world", "sim", "--seed", "1", "--out", "run", folder=Path.cwd(), status=1)
    assert "Servers cannot import those" in done.stdout


def test_a_manifest_may_name_the_old_places_of_our_skeletons_and_layouts():
    manifest = (ROOT / "tests/graded/lab1/manifest.toml").read_text().replace("lab1_layout.py", "labs.live_labs.lab1")
    manifest = manifest.replace('table = "lab1_table.py"', "")
    write("old/manifest.toml", f'skeleton = "{{project}}/labs/starter/skeleton"\n{manifest}')
    old = course_in("old").known["lab1"]
    assert old.skeleton == ROOT / "tests/graded/lab1/start"
    assert old.load(old.layout).LAYOUTS.keys() == {"viewservice", "pbservice"}
    assert course_in("old").table(old.package).title == "Views"
