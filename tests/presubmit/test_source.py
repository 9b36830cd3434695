"""The source of a solution shows what it needs and the grader lacks, even in code that rarely runs."""

from pathlib import Path

import pytest

from labs.course import inherited_course
from labs.go.installation import GoInstallation
from labs.presubmit import go_sandbox_lint, grader_libraries, mentioned_files, python_sandbox_lint
from tests.commands import ROOT


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MY_TIMEOUT", "3")


def written(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
    return Path.cwd()


def in_python(code):
    roles = "from .parts import server\nHERE = Path(__file__).parent\nDUMP = HERE / 'a'"
    files = {"kv/roles.py": roles, "kv/parts/server.py": code, "kv/plot.py": "import matplotlib"}
    return [str(each) for each in python_sandbox_lint.differences(written(files), "kv", {"msgspec"})]


@pytest.mark.parametrize(
    ("code", "words"),
    [
        ("def rare():\n from icecream import ic", "has no module icecream"),
        ("\nfrom labs.testing import token", "has no module labs"),
        ("try:\n import snoop; run()\nexcept Exception: pass", "has no module snoop"),
        ("DEBUG = True\nif DEBUG: import snoop", "has no module snoop"),
        ("\nopen(f'/tmp/{name}.log', mode='a')", "writes to /tmp/"),
        ("LOGS = Path(__file__).resolve().parent / 'logs'\n(LOGS / 'a').write_text('')", "writes beside your code"),
        ("\nlogging.basicConfig(filename=os.path.join(os.path.dirname(__file__), 'a'))", "writes beside your code"),
        ("self.log = os.getenv('NOT_SET', '/var/a')\nPath(self.log).open('w')", "writes to /var/a"),
        ("\nopen('/home/me/settings.json')", "reads /home/me/settings.json"),
        ("import subprocess as sp\nsp.run(['git'])", "cannot start processes"),
        ("from os import getpid\nid = getpid()", "process id 1"),
        ("\ngetpass.getuser()", "has no name"),
        ("\nsocket.gethostbyname(name)", "no network"),
        ("\nfcntl.flock(file, 2)", "lock or link"),
        ("\ntempfile.TemporaryDirectory()", "cannot delete folders"),
        ("from multiprocessing import Lock\nLock()", "Use asyncio"),
        ("from kv.roles import DUMP\nopen(DUMP, 'a')", "writes beside your code"),
        ("try:\n open('/tmp/a', 'a'); await call()\nexcept (CallFailed, OSError): pass", "writes to /tmp/a"),
        ("\nos.environ.get('MY_TIMEOUT', 1)", "MY_TIMEOUT is set here"),
        ("\nos.environ['MY_TIMEOUT']", "MY_TIMEOUT is set here"),
        ("\nfrom turtle import done", "optional part"),
        ("\nfrom cgi import test", "no module cgi"),
    ],
)
def test_a_line_that_fails_in_grading_is_named(code, words):
    assert any(text.startswith("kv/parts/server.py:2: ") and words in text for text in in_python(code))


@pytest.mark.parametrize(
    "code",
    [
        "import msgspec, json, kv",
        "try:\n from icecream import ic\nexcept ImportError:\n ic = print",
        "from typing import TYPE_CHECKING\nif TYPE_CHECKING:\n import numpy",
        "if __name__ == '__main__':\n import numpy",
        "if sys.version_info >= (3, 12):\n from typing import override",
        "DEBUG = False\ndef log():\n if not DEBUG: return\n open('/tmp/a', 'w')",
        "if os.getenv('NOT_SET') == '1': import snoop",
        "with suppress(OSError): open('/tmp/a', 'w')",
        "open('debug.log', 'a'); open(name + '/a', 'w'); open('/dev/null', 'w'); logging.basicConfig(level=1)",
        "open(Path(__file__).with_name('settings.json'), 'rb'); open(Path(__file__).stem + '.log', 'w')",
        "path = path.joinpath(path)\nopen(path, 'w')",
        "os.environ['PATH']; os.environ['HOME']",
    ],
)
def test_code_that_works_in_grading_gets_no_warning(code):
    assert in_python(code) == []


def test_the_grader_has_the_requirements_of_the_course_and_no_other_installed_library():
    usual = grader_libraries.grader_modules(inherited_course(), "lab3_shardkv", ROOT)
    assert {"msgspec", "rich", "typing_extensions", "common", "lab2_kvpaxos"} <= usual
    assert usual.isdisjoint({"hypothesis", "ruff", "yaml", "labs", "tests", "lab1_pbservice"})
    installed = grader_libraries.grader_modules(inherited_course(), "lab1_pbservice", Path())
    assert installed & {"pygments", "ruff", "yaml"} == {"pygments"}
    added = written({"requirements.txt": "# ours\nPyYAML>=6"})
    assert "yaml" in grader_libraries.grader_modules(inherited_course(), "lab1_pbservice", added)


def test_a_file_must_be_named_in_its_own_letter_case():
    code = 'say("Data")\nread("data/Times.json")\nread("data/times.json")\nimport "./Data/times.json"'
    found = mentioned_files.case_mismatches(written({"data/times.json": "", "main.mjs": code}))
    assert [(each.place, each.text.partition(":")[0]) for each in found] == [
        ("main.mjs:2", "write times.json instead of Times.json"),
        ("main.mjs:4", "write data instead of Data"),
    ]


def in_go(code, go_mod="go 1.19"):
    api = "pkg slices, func Sort[$0 any]($0) #1\npkg math/rand, func Seed //deprecated #2"
    written({"root/api/go1.21.txt": api, "mine/kv/a.go": f'import ("slices"; "math/rand")\n{code}'})
    if go_mod:
        written({"mine/go.mod": go_mod})
    installed = GoInstallation("go1.24", 24, "", Path("root"), "", "")
    return [str(each) for each in go_sandbox_lint.differences(Path("mine"), installed)]


@pytest.mark.parametrize(
    ("code", "words"),
    [
        ('os.Create("debug.log")', "can write only"),
        ('os.CreateTemp("/tmp", "a")', "can write only"),
        ("id := os.Getpid()", "process id 1"),
        ('exec.Command("uuidgen")', "cannot start processes"),
        ('os.Getenv("MY_TIMEOUT")', "MY_TIMEOUT is set here"),
        ("slices.Sort(keys)", "needs Go 1.21"),
    ],
)
def test_a_line_of_go_that_fails_in_grading_is_named(code, words):
    (text,) = in_go(f"/* {code}\n*/ // {code}\n{code}")
    assert text.startswith("kv/a.go:4: ")
    assert words in text


def test_a_file_for_macos_is_not_built_in_grading():
    written({"mine/kv/log_darwin.go": ""})
    assert [text.partition(":")[0] for text in in_go("//go:build darwin")] == ["kv/a.go", "kv/log_darwin.go"]


def test_go_needs_a_go_mod_and_may_use_all_that_its_version_has():
    assert "no go.mod" in in_go("", go_mod="")[0]
    assert in_go('rand.Seed(1); path := os.TempDir() + "/a"\nos.Create(path)') == []
    assert in_go("slices.Sort(keys)", "go 1.21") == []
