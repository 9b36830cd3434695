"""Make a repository for students: each lab's starting point, the harness, the graded tests, guides and the tutorial.

It has neither the solution nor anything that only staff need. The students' code is in the folder `mine`.

* `student_repository`: Writes the repository. `course_files` adds the labs, and `guides` the guides.
* `harness_wheel`: Packs the harness.
* `given_solutions`: Chooses the files for `--reference`. `stray_solutions` finds those that would leave without it.
* `publishing`: Makes these files the next release of a folder. `saved_options` remembers its options.
* `autograders`: Makes the files with which Gradescope and GitHub Actions run `lab grade`.
* `gradescope_settings`: Chooses the container and the timeout.
* `new_lab`: Writes a small lab from which staff can start their own.
* `templates`: Fills in the blanks of a template.
* `handout_command`: The command `lab handout`.
"""

from labs.handout.student_repository import build, given_code, handout, project_folder

__all__ = ["build", "given_code", "handout", "project_folder"]
