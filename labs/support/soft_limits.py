"""The kernel's limits for each process (`ulimit`): how high the tests need them, and raising them that far.

Each limit has a soft value, which applies, and a hard one, up to which any process may raise the soft one. This
module imports very little, because every command uses it, even if a limit leaves no room for other modules.
"""

import math
import resource
from contextlib import suppress
from typing import Final, NamedTuple

KIB: Final = 2**10
MIB: Final = 2**20
PREFIX: Final = "this machine's limit for "
"""Each message about a limit begins with these words."""


class Need(NamedTuple):
    """How much of a resource the largest tests need with a correct solution, plus a margin."""

    harness: int
    """The need of a process of the harness."""
    server: int
    """The need of a server in Python."""
    unit: str = ""
    unit_size: int = 1
    program: int = 0
    """The need of a server in another language, or of its compiler, if that is more."""

    @property
    def most(self) -> int:
        """The value that is enough for all processes."""
        return max(self.harness, self.server)

    def of_program(self) -> Need:
        """Return the need with a solution that is not in Python."""
        return self._replace(server=max(self.server, self.program))


class Limit(NamedTuple):
    """A limit of this machine, and how much of its resource the tests need."""

    resource: str
    name: str
    """The name by which a user or an administrator knows it, such as "ulimit -n"."""
    value: float
    need: Need
    used: int = 0
    """How much of the resource the user's running programs have. 0 if each process has its own limit."""

    @property
    def free(self) -> float:
        """How much of the resource a test can get."""
        return self.value - self.used

    @property
    def is_too_low(self) -> bool:
        """Whether some tests may fail with a correct solution."""
        return self.free < self.need.most

    def amount(self, number: float) -> str:
        """Format an amount of the resource, in the unit of the limit's setting."""
        return "unlimited" if number == math.inf else f"{number // self.need.unit_size:.0f} {self.need.unit}".strip()

    @property
    def advice(self) -> str:
        """What the user can do about this limit."""
        ask = "ask the administrator to raise the limit"
        fewer = "run fewer tests at once (-n 1, and in grading also --workers 1)"
        if self.resource == "processes":
            return f"{fewer}, end your other programs, or {ask}"
        if self.resource == "memory":
            return f"{fewer}, give the container more memory, or {ask}"
        return f"if you have set {self.name} yourself, use a new shell without it; otherwise {ask}"

    def message(self) -> str:
        """Say in one line that this limit was reached. Its text is the same for all tests."""
        facts = f"{self.name} is {self.amount(self.value)}"
        if self.resource == "processes":
            facts += f" for all processes and threads together, and one test needs up to {self.need.most}"
        elif self.is_too_low:
            facts += f", and the tests need {self.amount(self.need.most)}"
        return f"{PREFIX}{self.resource} is too low: {facts}. {self.advice[0].upper()}{self.advice[1:]}."


NEEDS: Final = {
    resource.RLIMIT_NOFILE: ("open files", "ulimit -n", Need(1024, 128)),
    resource.RLIMIT_AS: ("address space", "ulimit -v", Need(1024 * MIB, 256 * MIB, "KiB", KIB, program=2048 * MIB)),
    resource.RLIMIT_DATA: ("data", "ulimit -d", Need(512 * MIB, 256 * MIB, "KiB", KIB, program=512 * MIB)),
    resource.RLIMIT_FSIZE: ("file size", "ulimit -f", Need(64 * MIB, 8 * MIB, "KiB", KIB, program=16 * MIB)),
    resource.RLIMIT_CPU: ("CPU time", "ulimit -t", Need(300, 20, "s")),
}
"""For each limit: its resource, its name, and the need."""
WANTED_PROCESSES: Final = 4096
"""The soft limit for processes is raised this far, so that many tests can run at once. It still stops a fork bomb."""


def raise_as_needed() -> None:
    """Raise the soft limits that are too low for the tests, as far as the hard limits allow."""
    wanted = {kind: need.of_program().most for kind, (_, _, need) in NEEDS.items()}
    wanted[resource.RLIMIT_NPROC] = WANTED_PROCESSES
    for kind, value in wanted.items():
        soft, hard = resource.getrlimit(kind)
        if soft == resource.RLIM_INFINITY:
            continue
        new = min(max(soft, value), _number(hard))
        if kind == resource.RLIMIT_CPU and new == hard > 1:
            new -= 1  # the hard limit sends SIGKILL, but the soft one sends SIGXCPU, which shows the reason
        with suppress(ValueError, OSError):
            resource.setrlimit(kind, (int(new), hard))


def limit_of(kind: int, language: str = "python") -> Limit:
    """Return a limit of this process, with the needs of a solution in this language."""
    soft, hard = resource.getrlimit(kind)
    value = hard if kind == resource.RLIMIT_CPU and soft == hard - 1 else _number(soft)  # see `raise_as_needed`
    resource_name, name, need = NEEDS[kind]
    return Limit(resource_name, name, value, need if language == "python" else need.of_program())


def finite(language: str = "python") -> list[Limit]:
    """Return the limits that are set for this process, except the one for processes."""
    limits = (limit_of(kind, language) for kind in NEEDS)
    return [limit for limit in limits if limit.value != math.inf]


def lowest_message() -> str:
    """Return the message about the limit that is furthest below the need, or "" if none is too low."""
    low = [limit for limit in finite() if limit.is_too_low]
    return min(low, key=lambda limit: limit.value / limit.need.most).message() if low else ""


def _number(limit: int) -> float:
    return math.inf if limit == resource.RLIM_INFINITY else limit
