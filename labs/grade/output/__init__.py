"""The files, pages and lines that show the grades.

* `publishing`: Writes the `result_files`, and prints the `summary`.
* `classpage`, `studentpage`: The HTML pages. `look` has what they share.
* `provenance`: The lines that tell a student which files were graded, and with which versions.
* `gradescope`, `classroom`: The results of an autograder, for Gradescope and for GitHub.
"""
