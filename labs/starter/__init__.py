"""Make the starting point of a lab: `lab new`.

The lab's manifest names its parts: the skeleton, the assignment, and the given files of the solution.

* `skeleton_files`: Lists these files, and makes sure that none of them reveals the solution.
* `languages`: Chooses between Python and Go.
* `submission_skeleton`: Adds the files to a submission, and finds out whether the student has changed them.
* `adapt_assignments`: Adapts the assignment to the course and to the language.
* `official_files`: Finds changed files in a student's repository.
* `handout_notices`: Says what needs attention in such a repository.
"""

from labs.starter.languages import default_language, language_of
from labs.starter.skeleton_files import (
    assignment,
    files_for,
    given,
    given_code,
    has_code,
    place_of_given,
    starting_files,
)
from labs.starter.submission_skeleton import is_skeleton, new, restore_given
from labs.support.page_languages import Language

__all__ = [
    "Language",
    "assignment",
    "default_language",
    "files_for",
    "given",
    "given_code",
    "has_code",
    "is_skeleton",
    "language_of",
    "new",
    "place_of_given",
    "restore_given",
    "starting_files",
]
