"""`lab mistakes`: put known mistakes into copies of the reference solution, and check which graded tests notice them.

* `mistakes_command`: The command `lab mistakes`. It measures all mistakes and shows the results.
* `freedoms_command`: The command `lab freedoms`. Changes that the rules allow must keep all points.
* `demo`: The command `lab demo`. It shows one mistake that the tests of 2015 miss.
* `mutation_testing`: The command `lab mutants`. `mutations` generates its changes, and `mutant_trials` tests them.
  `mutated_solution` finds and copies the solution that they change.
* `trial`: Puts one mistake into a copy, and runs tests on it. The project's own wrong solutions use it, too.
* `detection_rates`: Counts how often tests notice a mistake, in a pool of processes.
* `prioritize_tests`: `--order` finds the quick tests that notice the most mistakes. The simulation then runs them
  first.
* `confidence_bounds`: Computes how certain a measured rate is.
* `detection_matrix`: The results, as JSON. `matrix_table`, `heatmap` and `markdown_report` show them.

Each lab can have tables of mistakes (`labs/course/mistakes.py`). Language models wrote our tables. Each
mistake is a small change of the code, with a list of the tests that must notice it.

* Some mistakes appear only with some seeds. Students are asked to run a certain number of seeds, so what counts is the
  probability that these seeds show the mistake.
* Each test starts with a few seeds. It gets more seeds only if it is still unclear how often the test notices the
  mistake.
* The same tests also run on the unchanged solution, where none may fail.
* Points come from one run in the sandbox. So with `--sandbox`, a mistake counts as noticed only if a test notices it in
  every run.
"""

from labs import legacy_imports

__getattr__ = legacy_imports.fallback(__name__, "labs.course.mistakes")
