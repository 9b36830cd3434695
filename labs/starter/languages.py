"""The language in which students write a lab."""

from pathlib import Path

from labs.course import Course
from labs.course.manifest import Lab
from labs.go import go_submission
from labs.support.page_languages import Language


def default_language(course: Course, folder: Path) -> Language:
    """Return the language for a new skeleton in a submission, which need not exist yet."""
    skeletons = [each.skeleton for each in course.given.values()]
    if go_submission.is_root(folder) or any(go_submission.is_root(skeleton) for skeleton in skeletons):
        return "go"
    return course.settings.language


def language_of(lab: Lab, preferred: Language) -> Language | None:
    """Return the language of a lab in a course whose language is `preferred`, or None if the lab is not offered.

    In a course in Go, a lab without a Go skeleton stays in Python. But an optional part without one is not offered.
    """
    if preferred == "python" or has_go(lab):
        return preferred
    return None if lab.optional and not lab.tutorial else "python"


def has_go(lab: Lab) -> bool:
    """Whether students can write a lab with the Go kit."""
    return (lab.folder / "go/start").is_dir()
