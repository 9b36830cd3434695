"""The layers of the sandbox: what each prevents, and whether this machine supports it.

No layer is required. The sandbox uses those that work.
"""

import os
import subprocess
import sys
from collections.abc import Collection
from functools import cache
from pathlib import Path
from typing import Final, Literal

import msgspec

from common import platforms
from labs.machine import machine_limits
from labs.support import awake_clock
from labs.support.exit_status import BadUsage
from labs.support.paths import python_path

LayerName = Literal["limits", "privileges", "landlock", "calls", "links", "processes", "network", "user"]

PROBE_RESULT_ENV_VAR: Final = "LAB_LAYERS"
"""The environment variable that holds the result of `probe` as JSON, from before any submission ran.

A running submission could use up something that a layer needs, so that a later probe would miss this layer. So the
layers are probed only once. If one of them fails later, no server is started without it, and the test is repeated.
"""
PROBE_TIMEOUT: Final = 60.0
"""The time limit for testing all layers, in seconds. Normally it takes less than one."""

LAYER_DESCRIPTIONS: Final[dict[LayerName, str]] = {
    "limits": "limits for memory and open files",
    "privileges": "servers without root privileges",
    "landlock": "Landlock, which restricts file access",
    "calls": "a system call filter",
    "links": "a check of each connection",
    "processes": "servers that cannot see other processes",
    "network": "a separate network namespace",
    "user": "a separate user for each server",
}
"""A short description of each layer of the sandbox."""
FILE_ISOLATION_LAYERS: Final[frozenset[LayerName]] = frozenset({"landlock", "processes"})
"""If both of these layers are missing, servers can share files, and so talk to each other when their link is cut."""
PARALLEL_GRADING_LAYERS: Final[frozenset[LayerName]] = frozenset({"landlock", "network", "processes"})
"""If one of these layers is missing, submissions that run at the same time can disturb each other."""


class NoSandbox(BadUsage):
    """The sandbox cannot be used on this machine at all."""

    def __init__(self, why: str) -> None:
        super().__init__(why)
        self.why = why

    def __str__(self) -> str:
        advice = "If you trust the code, run it without the sandbox (for grading: --no-sandbox)."
        return f"The sandbox does not work here: {self.why}. {advice}"


class Layer(msgspec.Struct, frozen=True):
    """One layer, and whether it works on this machine."""

    name: LayerName
    works: bool
    found: str
    """Details of the layer on this machine, or the reason why it does not work."""


class ProbeResult(msgspec.Struct, frozen=True):
    """The layers of the sandbox on one machine."""

    layers: list[Layer]
    exposed: bool
    """Whether a confined process could still change results."""


def explain_missing_layers(missing: Collection[LayerName], exposed: bool = False) -> str:
    """Explain how missing layers of the sandbox affect the grades. `exposed` is as in `ProbeResult`."""
    if exposed:
        return "submissions could change their grades. Use another machine to grade, or --no-sandbox if you trust them"
    if "links" in missing or FILE_ISOLATION_LAYERS.issubset(missing):
        return "submissions can ignore cut links, so tests with partitions may pass although they should fail"
    if not PARALLEL_GRADING_LAYERS.isdisjoint(missing):
        return "other layers protect the grades, but by default lab grade runs one submission at a time"
    return "you need not do anything, because other layers protect the grades"


@cache
def probe(results: Path) -> ProbeResult:
    """Test all layers, in a separate process. `results` is a folder that servers must not be able to write to.

    Raises `NoSandbox` and `LimitReached`.
    """
    if not platforms.LINUX:
        raise NoSandbox("it needs Linux")
    if PROBE_RESULT_ENV_VAR in os.environ:
        return msgspec.json.decode(os.environ[PROBE_RESULT_ENV_VAR], type=ProbeResult)
    try:
        command = [sys.executable, "-P", "-m", "labs.sandbox.feature_detection", str(results)]
        output = awake_clock.check_output(command, PROBE_TIMEOUT, env=dict(os.environ, PYTHONPATH=python_path()))
    except subprocess.TimeoutExpired:
        raise NoSandbox(f"its check took more than {PROBE_TIMEOUT:g} s") from None
    except subprocess.CalledProcessError as error:
        machine_limits.raise_if_reached(error)
        last_line = error.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise NoSandbox(f"its check failed ({last_line or error.returncode})") from None
    result = msgspec.json.decode(output, type=ProbeResult)
    # A layer that has failed because of a limit is not missing, and no server should run without it.
    machine_limits.raise_if_reached("\n".join(layer.found for layer in result.layers if not layer.works))
    return result
