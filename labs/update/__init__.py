"""`lab update`: bring a release of the handout into a student's repository, and repair the course's files there.

The invariant: a release never changes or deletes code in `mine/` on which somebody may have worked. Under git, that is
all committed code, because a partner may have begun it in another clone. `lab handout` keeps the same rule, so it holds
for `git pull`, too.

* `git`: Reads the history and the index of a repository. If git fails, it raises an error with git's message.
* `release`: The list of a handout's files with their hashes, which tells our files from the student's work.
* `originals`: Finds the content of a listed file by its hash.
* `ownership`: Decides which files an update must leave alone.
* `install`: Copies the other files. `assignments` keeps each assignment in the language of the student's code.
* `transaction`: Makes such changes, so that an interrupted command can be repeated.
* `backups`: The folder with the edited files that were replaced, and with the release from before the update.
* `conflicts`: Resolves the conflicts that releases have caused in git.
* `update_command`: The command.
* `course_package`: Lets pip build a package from a handout.

This package needs only the standard library, so `./lab` can run it from the wheel, without `.venv`.
"""
