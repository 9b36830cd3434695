"""Scoring: turn the runs of a test into a verdict and points.

* `results`: The results of one run, of one test, and of a whole `lab test`, as they are written to JSON files.
* `failure_headlines`: Says in one line how a test has failed.
* `server_errors`: Classifies the error that a server has printed, such as that of code that is not written yet.
* `points`: Adds up the points of tests. A failed essential test limits the points of its suite.
* `pass_rate`: Estimates how often a test passes and how certain that is, and decides how many points it gets.

How it works, and why:

* Each finished test adds one line to `attempts.jsonl`. So if a run is interrupted, the results so far are not lost.
* A test can run several times (`--repeat`). The policy then decides whether one run, most runs, or all runs have to
  pass. In the simulation, all seeds have to pass, because one failed seed proves a mistake.
* Some runs give no verdict, for example because the machine was too busy. Such a run never counts as passed. If it
  could have changed the result, the test is "inconclusive".
* A run that failed on a busy machine is repeated, but it is still recorded, as a "starved" run. If only the second
  run counted, a submission that sometimes fails could seem to pass always. So a test is called "reliable" only if it
  passes often enough even when starved runs count as failures. It is called "unreliable" only if it fails too often
  even when starved runs are ignored.
"""
