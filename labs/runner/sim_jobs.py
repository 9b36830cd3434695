"""Describe the simulation of a graded test as a job for a worker."""

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from labs.catalogue.graded_item import GradedItem
from labs.course.submission import module_path
from labs.runner.options import TestOptions
from labs.simulation.job import SimJob


def job_for(item: GradedItem, options: TestOptions, seeds: Iterable[int], **fields: Any) -> SimJob:
    """Return the job that simulates a test with these seeds. `fields` are other fields of the job."""
    path = [] if fields.get("go") else module_path(options.course, options.submission, item.suite.package)
    job = SimJob(item.suite.package, str(item.file), item.name, list(seeds), list(map(str, path)), options.patience)
    defaults = {"limit": item.grade.within * options.patience, "episode": item.episode}
    return replace(job, **(defaults | fields))
