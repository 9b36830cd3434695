"""A lab for tests, whose servers echo, crash, hang and leave processes behind."""
