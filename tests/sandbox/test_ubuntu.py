"""On Ubuntu 24.04, staff learn why they lack namespaces, what that costs, and how to get them."""

import msgspec
import pytest

from labs.machine import available_resources
from labs.sandbox import apparmor
from labs.sandbox.layers import PROBE_RESULT_ENV_VAR, Layer, ProbeResult
from tests.commands import lab, python
from tests.sandbox.conftest import make_submission
from tests.sandbox.ubuntu import CANNOT_IMITATE

REMEDY = "\n  sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0\n"
DENIED = "[Errno 13] Permission denied: '/proc/self/setgroups'"


@pytest.fixture
def ubuntu(offered):
    """The environment of a command that has the layers of an ordinary user on Ubuntu 24.04."""
    if not offered["landlock"].works or not offered["links"].works:
        pytest.skip("this machine lacks a layer that Ubuntu has")
    done = python("-m", "tests.sandbox.ubuntu")
    if done.returncode == CANNOT_IMITATE:
        pytest.skip("this machine has no user namespaces")
    assert done.returncode == 0, done.stderr
    return {PROBE_RESULT_ENV_VAR: done.stdout}


@pytest.mark.slow
def test_the_doctor_names_the_cause_the_cost_and_the_remedy(ubuntu, tmp_path):
    probed = msgspec.json.decode(ubuntu[PROBE_RESULT_ENV_VAR], type=ProbeResult)
    assert {layer.name for layer in probed.layers if not layer.works} == {"user", "processes", "network"}
    shown = lab("doctor", status=0, COLUMNS="400", PATH=str(tmp_path), **ubuntu).stdout
    for layer in ("network", "processes"):
        (row,) = (line for line in shown.splitlines() if f"Sandbox: {layer}" in line)
        assert "one submission at a time" in row
    advice = shown.partition("\nOnly for staff: ")[2]
    for words in ("AppArmor", "network and processes", "as root", "allows userns", REMEDY):
        assert words in advice
    assert advice.endswith("Everything that you need for the labs is here.\n")


@pytest.mark.slow
def test_grading_names_the_same_remedy(ubuntu, tmp_path):
    if available_resources.max_parallel_tests(6) < 2:
        pytest.skip("this machine grades one submission at a time anyway")
    (tmp_path / "class").mkdir()
    for is_broken in (False, True):
        make_submission(tmp_path / "class", broken=is_broken)
    words = ["grade", "class", "--out", "out", "--lab", "viewservice", "-k", "first_primary"]
    shown = lab(*words, folder=tmp_path, status=0, **ubuntu).stdout
    assert REMEDY in shown.partition("The submissions run one after the other")[2]
    assert "up to 1 in parallel" in shown


@pytest.mark.parametrize(
    ("setting", "error", "beginning"),
    [
        ("1\n", DENIED, "AppArmor restricts user namespaces here"),
        (None, DENIED, "The sandbox is denied the use of user namespaces"),
        ("0\n", DENIED, ""),
        ("1\n", "[Errno 1] unshare: Operation not permitted", ""),  # Docker on Ubuntu
        (None, "[Errno 28] unshare: No space left on device", ""),  # user.max_user_namespaces=0
        ("1\n", "", ""),  # root, or a profile that allows userns
    ],
)
def test_apparmor_is_the_cause_only_if_its_setting_and_the_error_agree(
    tmp_path, monkeypatch, setting, error, beginning
):
    monkeypatch.setattr(apparmor, "SETTING_FILE", tmp_path / "setting")
    if setting:
        apparmor.SETTING_FILE.write_text(setting)
    assert apparmor.advice([Layer("network", not error, error)]).partition(",")[0] == beginning
