"""A wrong solution gets the same finding in both worlds, from `lab test` and from plain pytest."""

import re
from typing import NamedTuple
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from labs.scoring.results import ATTEMPTS_FILE, read_attempts
from labs.traces.events import Subject
from tests.commands import lab, planted, python

pytestmark = pytest.mark.slow

VIEWSERVICE = "tests/graded/lab1/test_viewservice.py"


class Wrong(NamedTuple):
    """A view service that differs from the reference in one of these ways."""

    test: str = "test_first_primary"
    mistake: str = ""
    """The name of a tabled mistake."""
    get_view: str = ""
    """A statement that replaces the handler of GetView."""
    role: str = "viewserver"
    """With `get_view`, the function that starts the server."""


WRONG = {
    "a wrong answer": Wrong("test_waits_for_acknowledgement", mistake="views need no acknowledgement"),
    "no answer": Wrong(get_view="await host.sleep(1000)"),
    "a refusal": Wrong(get_view="raise BadRequest('not now')"),
    "a crash": Wrong(get_view="return {}['view']"),
    "a role that is no coroutine": Wrong(get_view="pass", role="lambda host: 1 / 0"),
    "unwritten code": Wrong(get_view="raise NotImplementedError"),
    "a long error with an escape code": Wrong(get_view=r"raise ValueError('\x1b[2J' + 'x' * 300_000)"),
    "an error of many lines": Wrong(get_view=r"raise ValueError('\x1b[2J\n' * 30_000)"),
}
ROLE = """
from common.host import BadRequest
from common.protocol import GetView

async def viewserver(host):
    async def get_view(request):
        {}
    await host.serve({{GetView: get_view}})

ROLES["viewserver"] = {}
"""


def submission(wrong, folder):
    planted("lab1_pbservice", wrong.mistake or "views need no acknowledgement", folder)
    if wrong.get_view:
        with (folder / "lab1_pbservice/roles.py").open("a") as roles:
            roles.write(ROLE.format(wrong.get_view, wrong.role))
    return folder


def junit_failures(run):
    """Return the id and the text of each failure in the JUnit file beside a run's folder, without times."""
    failures = []
    for case in ElementTree.parse(f"{run}.xml").iter("testcase"):
        text = case.findtext("failure").replace(str(run), "RUN")
        failures.append((case.get("classname"), case.get("name"), re.sub(r"[\d:]+\.\d+", "TIME", text)))
    return failures


def facts(failure):
    """Return all of a failure that does not depend on its world."""
    subject = failure.finding.subject
    finding = replace(failure.finding, subject=Subject(view=subject.view, servers=subject.servers))
    return finding, failure.cause, failure.where, failure.catches, failure.rules, failure.message.splitlines()[1:]


@pytest.mark.parametrize("name", WRONG)
def test_both_worlds_and_plain_pytest_find_the_same(tmp_path, name):
    wrong, ours, plain = WRONG[name], tmp_path / "lab", tmp_path / "plain"
    mine = submission(wrong, tmp_path / "mine")
    options = f"--submission={mine}", "--world=both", "--seed=1", "-n0", "-k", wrong.test
    screen = lab("test", "viewservice", *options, "--out", ours, "--junit", f"{ours}.xml", status=1).stdout
    done = python("-m", "pytest", VIEWSERVICE, *options, f"--out={plain}", f"--junitxml={plain}.xml")
    assert done.returncode == pytest.ExitCode.TESTS_FAILED, done.stdout + done.stderr
    if "inconclusive" in screen + done.stdout:
        pytest.skip("the machine is too busy for a verdict in real processes")
    in_processes, simulated = read_attempts(ours / ATTEMPTS_FILE)
    assert in_processes.status == simulated.status == "failed"
    assert facts(in_processes.failure) == facts(simulated.failure)
    assert junit_failures(plain) == junit_failures(ours)
    assert len(screen.splitlines()) < 80
    assert "\x1b" not in screen
