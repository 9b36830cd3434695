"""`--reference`: the solutions that staff give out. A solution is in a handout only if they have named it.

An optional part shares the package of its lab. Its `solution_files` stay behind unless the part is named, too.
"""

from collections.abc import Collection, Sequence
from pathlib import Path

from labs import starter
from labs.course import Course
from labs.course.manifest import Lab
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files


def check(course: Course, references: Sequence[str]) -> None:
    """Raise `BadUsage` unless the handed-out labs can use these solutions, and these give away no other one."""
    bases = {base.name: base for lab in course.labs for base in course.used_labs(lab.package)[1:]}
    lab_of_part = {part.name: base.name for base in bases.values() for part in parts_of(course, base)}
    for name in references:
        if name in lab_of_part and lab_of_part[name] not in references:
            raise BadUsage(f"the solution of {name} includes that of its lab. Add --reference {lab_of_part[name]}")
        if name not in bases | lab_of_part:
            advice = f"For --reference, choose from {', '.join(sorted(bases))}" if bases else "Use --reference none"
            raise BadUsage(f"no other lab builds on {name!r}. {advice}")
    for name in in_handout(course, references):
        if name not in references:
            raise BadUsage(
                f"the solution of {lab_of_part[name]} also solves its optional part {name}. "
                f"To give out both, add --reference {name}"
            )


def parts_of(course: Course, lab: Lab) -> list[Lab]:
    """Return the optional parts that have the package of this lab, also those that the course lacks."""
    return [part for part in course.known.values() if part.package == lab.package and part.optional and part != lab]


def labs_among(course: Course, references: Sequence[str]) -> list[Lab]:
    """Return the named labs without the optional parts."""
    named = [course.known[name] for name in references if name in course.known]
    return [lab for lab in named if lab == course.lab_of(lab.package)]


def withheld_parts(course: Course, references: Sequence[str]) -> list[Lab]:
    """Return the optional parts whose files are left out of the named labs."""
    parts = [part for lab in labs_among(course, references) for part in parts_of(course, lab)]
    return [part for part in parts if part.solution_files and part.name not in references]


def missing_for(course: Course, labs: Collection[Lab], references: Sequence[str]) -> list[Lab]:
    """Return the withheld parts on which the optional parts among `labs` build, as lab 3 with disks does."""
    parts = [lab for lab in labs if lab != course.lab_of(lab.package)]
    borrowed = {package for part in parts for package in course.borrows(part.package)}
    return [part for part in withheld_parts(course, references) if part.package in borrowed]


def in_handout(course: Course, references: Sequence[str]) -> list[str]:
    """Return the names of the labs and parts whose solutions a handout with these `references` has."""
    withheld = withheld_parts(course, references)
    labs = labs_among(course, references)
    return [each.name for lab in labs for each in (lab, *parts_of(course, lab)) if each not in withheld]


def solved_by(course: Course, lab: Lab, name: Path) -> Lab:
    """Return the optional part that a file of a lab's package solves, or else the lab."""
    return next((part for part in parts_of(course, lab) if any(map(name.full_match, part.solution_files))), lab)


def files_of(course: Course, lab: Lab, references: Collection[str]) -> dict[Path, Path]:
    """Return the files of a lab's given package. For a withheld part, these are the skeleton's. Raises `BadUsage`."""
    solution = glob_files(lab.solution / lab.package)
    if not solution:
        raise BadUsage(f"--reference {lab.name} needs a solution in {lab.solution / lab.package}")
    start = starter.starting_files(course, lab)
    files = {name: file for name, file in start.items() if solved_by(course, lab, name).name not in references}
    return files | {name: file for name, file in solution.items() if solved_by(course, lab, name).name in references}
