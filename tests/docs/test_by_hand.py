"""The guide that starts a lab's servers without the harness."""

import os
import re
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from tests.commands import LIMIT, ROOT


@pytest.mark.slow
def test_the_commands_print_what_the_page_says(tmp_path):
    page = (ROOT / "docs/anyone/by-hand.md").read_text()
    script = "".join(re.findall(r"(?ms)^```sh\n(.*?)^```$", page))
    expected = re.findall(r"`(\[.*?\])`", page)
    assert len(expected) == 2
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment = os.environ | {"PATH": path, "TMPDIR": str(tmp_path)}
    with (tmp_path / "output").open("w") as output:
        shell = subprocess.Popen(["bash", "-c", script], cwd=ROOT, env=environment, stdout=output, process_group=0)
    try:
        shell.wait(LIMIT)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    assert re.findall(r"(?m)^\[.*\]$", (tmp_path / "output").read_text()) == expected
