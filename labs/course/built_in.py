"""The labs that come with the harness."""

from functools import cache

from labs.course.manifest import MANIFEST_FILE, Lab, read_lab
from labs.support import paths


@cache
def built_in_labs() -> tuple[Lab, ...]:
    """Return the labs that come with the harness: first the main ones, then optional parts, then tutorials."""
    manifests = [folder / MANIFEST_FILE for folder in paths.lab_folders()]
    labs = [read_lab(manifest) for manifest in manifests if manifest.is_file()]
    # Staff may keep their labs among ours. An extra lab gives way to another lab that uses one of its names.
    taken: set[str] = set()
    for lab in labs:
        if not lab.extra:
            taken |= lab.names
    labs = [lab for lab in labs if not lab.extra or taken.isdisjoint(lab.names)]
    return tuple(sorted(labs, key=lambda lab: (lab.tutorial, lab.optional, lab.name)))


def is_built_in(lab: Lab) -> bool:
    """Whether a lab comes with the harness."""
    return lab.edition is not None or lab in built_in_labs()
