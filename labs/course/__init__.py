"""The course: its labs, and the settings in its optional `course.toml` (docs/staff/course.md).

* `course_model`: The `Course`, which finds labs and suites by name, and has the rules and parameters of their tests.
* `course_settings`: The keys of `course.toml`.
* `course_loading`: Reads and checks a course, and passes it on to child processes.
* `built_in`: The labs that come with the harness.
* `manifest`: A lab and its suites, as its `manifest.toml` describes them.
* `stages`: The steps in which students solve a lab.
* `editions`: Our labs under the rules of one course, such as EECS 491.
* `conditions`: Expressions such as `not B12`, which limit a passage of an assignment or a freedom to some courses.
* `assignment_pages`, `assignment_passages`: The pages of an assignment, and changes of their text for a course.
* `assignment_hints`: Finds the folded hints in such a page, to remove them or to show those of a stage.
* `rule_statements`: Each rule of an assignment in one line, which failures quote.
* `parameter_validation`: Checks the `[parameters]` of a course against the manifests.
* `file_imports`, `assertion_rewriting`: Import a lab's files. In tests, `assert` shows the values that it has compared.
* `helper_imports`: Finds the modules that lie beside a lab's tests.
* `mistakes`, `freedoms`: Tables of changes to a lab's solution. Its tests must notice mistakes, and accept freedoms.
* `submission`: The labs in a student's folder.
* `lab_files`: The files of a submission that a lab uses, for `lab pack`, hand-ins and `--watch`.
* `lab_switch`: Lets lab 3 use the given lab 2 while the student keeps their own.
* `choices`: The choices of a handout, which an archive records for the grader.
* `given_files`: Combines the staff's own skeleton with the editable files of a submission.
* `tracebacks`: Separates the code of tests and servers from the code of the harness.
* `exception_hints`: Begins a failure's message with the solution's exception, its line of code and a remedy.
* `harness_files`: The files of the harness that students get.
* `version_hash`: The version of the tests, for handouts and grades.

The `Course` is passed as a value. `--course` also puts its path into the environment, where a new process finds it.
Without it, the `course.toml` beside the script `lab` counts. We never search the current folder, which may be a
submission.
"""

from labs.course.built_in import built_in_labs, is_built_in
from labs.course.course_loading import ENVIRONMENT_VARIABLE, activate_course, inherited_course, read_course
from labs.course.course_model import RULE_ID, Course, LabTestSettings
from labs.course.course_settings import COURSE_FILE, CourseSettings

__all__ = [
    "COURSE_FILE",
    "ENVIRONMENT_VARIABLE",
    "RULE_ID",
    "Course",
    "CourseSettings",
    "LabTestSettings",
    "activate_course",
    "built_in_labs",
    "inherited_course",
    "is_built_in",
    "read_course",
]
