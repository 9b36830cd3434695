"""The runner's way into the sandbox."""

from functools import partial

from labs.course import Course
from labs.processes.launcher import Launcher
from labs.processes.servers import Keepers
from labs.sandbox.confined_cluster import ConfinedCluster
from labs.sandbox.confined_starter import ConfinedStarter
from labs.sandbox.plan import Sandbox, original_paths


class ConfinedLauncher(Launcher):
    """Starts servers in the sandbox."""

    cluster = ConfinedCluster
    most_kept = 512 * 1024**2
    """Each file has a limit, but all together could fill the disk. The reference solution needs about 120 MiB."""

    def __init__(self, course: Course, run: str, sandbox: Sandbox) -> None:
        self.keepers = Keepers(run, partial(ConfinedStarter, course=course, sandbox=sandbox))
        self.sandbox = sandbox
        self.shares_ports = not sandbox.has("network")
        self.shares_disk = sandbox.disk is None

    def original_paths(self, text: str) -> str:
        return original_paths(text)
