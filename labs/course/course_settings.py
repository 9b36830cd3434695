"""The settings of a course, as its `course.toml` has them."""

from typing import Annotated, Final, Literal

import msgspec

from labs.course.given_files import GivenFiles
from labs.course.manifest import ParameterValue

COURSE_FILE: Final = "course.toml"


class CourseSettings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of `course.toml`. `labs.catalogue.course_overrides` applies the settings about tests."""

    labs: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)] = ()
    """Names of labs that come with the harness, and folders of others. By default, all that come with the harness."""
    leave_out: tuple[str, ...] = ()
    essential: bool = True
    points: dict[str, Annotated[float, msgspec.Meta(ge=0, le=1e6)]] = {}
    checkpoints: dict[str, Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]] = {}
    language: Literal["python", "go"] = "python"
    """The language of the skeletons and autograders."""
    hints: bool = True
    """Whether students get the folded hints of the assignments, and the hints of failures."""
    edition: str = ""
    without_rules: tuple[str, ...] = ()
    """Rules that the course does not have. The assignment, the choice of tests and their parameters adapt."""
    parameters: dict[str, ParameterValue] = {}
    """Values that tests read as `cluster.parameters`. The manifests declare them."""
    given: dict[str, GivenFiles] = {}
