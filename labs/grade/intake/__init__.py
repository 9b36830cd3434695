"""Read downloads and rosters, and decide which work belongs to which student.

* `platforms`: All that is particular to each gradebook platform.
* `find_submissions`: Finds the submissions, also in the `downloads` of platforms. Each becomes a `student_entry`.
* `roster`: Reads a roster, with `spreadsheet` and `workbook` for its file and `column_headings` for its columns.
* `joined_tables`: Joins several tables to one roster. `roster_age` says whether a roster may be out of date.
* `kept_columns`: Gives a fresh roster the columns that staff had added to an earlier one.
* `adjustment_table`: Reads a table of extensions or corrections like a roster. `dates` reads all their times.
* `matching`: Combines the roster with the submissions. `submission_owners` finds the students of one submission,
  with the help of `name_comparison`.
* `gradebook_export`: Writes the points back into the roster. `points_column` chooses their column, `export_cells`
  decides about each cell, and `manual_grades` protects the numbers that staff have entered there.
"""
