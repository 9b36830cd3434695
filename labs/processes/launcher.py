"""The interface through which the runner starts servers. `labs.sandbox` has the other implementation."""

import math
from collections.abc import Mapping, Sequence
from pathlib import Path

from labs.course import Course
from labs.course.submission import SubmissionCommand, lent_labs
from labs.processes.building import execute_plainly
from labs.processes.process_cluster import ProcessCluster
from labs.processes.servers import Keepers, ServerStarter


class Launcher:
    """Starts servers as plain processes, with all rights of the user."""

    cluster: type[ProcessCluster] = ProcessCluster
    """Makes the cluster for a test, with one of `keepers`."""
    most_kept = math.inf
    """A process keeps this many bytes of its tests' logs, traces and histories. It deletes further ones."""
    shares_ports = False
    """Whether other submissions use the same ports. An earlier one could have occupied all of them."""
    shares_disk = True
    """Whether the folders of the servers are on a disk that other programs can fill."""

    def __init__(self, course: Course, run: str, lends: tuple[str, ...] | None = None) -> None:
        """`lends` are the labs whose reference solutions a submission may build on. None means all."""

        def starter(
            package: str, run: str, folders: Sequence[Path], command: SubmissionCommand | None
        ) -> ServerStarter:
            lent = (
                course.packages
                if lends is None
                else [lab.package for lab in lent_labs(course, package, folders, lends)]
            )
            return ServerStarter(package, run, folders, command=command, withheld=set(course.packages) - set(lent))

        self.keepers = Keepers(run, starter)

    def execute_build(self, words: Sequence[str], folder: Path, environment: Mapping[str, str]) -> tuple[int, str]:
        """Run the build of a submission, as `building.Execute` describes."""
        return execute_plainly(words, folder, environment)

    def original_paths(self, text: str) -> str:
        """If servers run copies of the user's files, replace the paths of these copies in `text`."""
        return text
