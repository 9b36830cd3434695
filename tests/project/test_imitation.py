"""The imitation of a Mac really differs from Linux. Otherwise the tests that use it would prove nothing."""

import os
import subprocess
import sys
import venv
from subprocess import PIPE

import pytest

from common import platforms
from tests.commands import LIMIT, ROOT, python
from tests.project.imitation.mac import Mac

pytestmark = [pytest.mark.slow, pytest.mark.needs("cc"), pytest.mark.skipif(not platforms.LINUX, reason="needs Linux")]

DIFFERENCES = """
import os, pathlib, psutil, resource, socket, threading, time
from common import platforms
from labs.go.go_build import BUILD_ENVIRONMENT
from labs.processes.process_control import unique_loopback_address
began = time.monotonic()
threading.Event().wait(0.02)
print(
    time.monotonic() - began > 0.024,
    not platforms.LINUX,
    not pathlib.Path("/proc/stat").exists(),
    not hasattr(psutil.Process().memory_info(), "data"),
    resource.getrusage(resource.RUSAGE_SELF).ru_nvcsw == 0,
    socket.socketpair()[0].getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) == 8192,
    unique_loopback_address() == "127.0.0.1",
    "pie" in BUILD_ENVIRONMENT["GOFLAGS"],
    os.system("env --block-signal=INT true") != 0,
)
"""
CLOCKS = """
import time, uvloop
async def read():
    return time.time(), loop.time(), time.monotonic()
loop = uvloop.new_event_loop()
before = loop.run_until_complete(read())
input("ready\\n")
print(*(round((now - then) / 3600) for now, then in zip(loop.run_until_complete(read()), before)))
"""


@pytest.fixture(scope="module")
def mac(tmp_path_factory):
    return Mac(tmp_path_factory.mktemp("mac"))


def test_our_code_sees_the_differences(mac):
    done = python("-c", DIFFERENCES, folder=ROOT, **mac.environment)
    assert done.stdout.split() == ["True"] * 9, done.stderr


def test_sleep_moves_the_wall_clock_and_the_event_loop_but_not_the_monotonic_clock(mac):
    environment = os.environ | mac.environment
    with subprocess.Popen([sys.executable, "-c", CLOCKS], env=environment, stdin=PIPE, stdout=PIPE) as process:
        process.stdout.readline()
        mac.sleep(2 * 3600)
        assert process.communicate(b"\n", LIMIT)[0] == b"2 2 0\n"


def test_an_installed_imitation_reaches_an_isolated_python_without_variables(tmp_path):
    venv.create(tmp_path, symlinks=True)
    Mac.install(tmp_path)
    words = [tmp_path / "bin/python", "-Ic", "import sys; print(sys.platform)"]
    assert subprocess.check_output(words, env={}) == b"darwin\n"
