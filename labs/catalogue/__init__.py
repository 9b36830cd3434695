"""Which graded tests exist: their names, their order and their points. Nothing here runs a test.

* `graded_item`: A graded test, with its names, hints and rules.
* `discovery`: Decides what a graded test is, and checks the files of tests before anything runs.
* `name_resolution`: The names of tests. `course_overrides` resolves the names in `course.toml`, and `selection` those
  in a command.
* `keyword_expression`: The parser for the expressions of `-k`.
* `order`: The order in which students should pass the tests, and the orders in which they run.

A test has three names. People type its `key`, `SUITE::NAME`, which survives a move to another file. Results are stored
under its `id`, `FILE::NAME` with the file's path inside the course. Its `target` has the file's whole path, so that
another process finds it from any folder.
"""
