"""Run graded tests in either world, and return their results. The screen learns of the progress from `run_events`.

What to run:

* `options`: The options of `lab test`. No other module declares them.
* `selected_tests`: The tests that these options select.
* `parametrization`: A `Case` is one of these tests in one world, with its seeds.

From a case to its `Attempt`:

* `one_test`: Runs a case, with `in_processes` and `process_run`, or with `in_simulation`, `sim_jobs` and `seed_budget`.
  Both return outcomes (`labs/cluster/outcome.py`).
* `retries`: Decides from its outcomes whether a test in real processes runs again.
* `attempts`: Folds the outcomes of a case into an `Attempt`.
* `failures`: Makes a `Failure` from an outcome, with the commands of `repeat_commands`.
* `failure_artifacts`, `captured_output`, `kept_files`: The files that a test leaves, and their limits.
* `built_programs`: The built servers of a submission.

A whole run:

* `run_suites`: Builds the submission and runs all cases of `lab test`. Its result is a `finished_run`.
* `active_run`: The folder, the sandbox and the runner of a run in progress.
* `dispatcher`: Runs cases side by side, each in a `forked_worker`. `worker_counts` says how many.
* `disk_check`: Stops a run if the disk is full or its files are removed, and prunes `runs`.
* `explanation`: Explains the first failure. `lower_services` finds facts about the services below it.
* `open_failures`: The record of each test's last result, and of the failures that are not fixed yet.
  `code_versions` tells it whether the code has changed, and `passed_seeds` stores the seeds that a search skips.
* `seed_search`: Simulates the tests with new seeds for a given time, for `lab test --for`.

The adapter for pytest. No other module imports pytest:

* `pytest_hooks`: Lets a pytest item run its case.
* `pytest_main`: Starts pytest for `lab test`, with the cases as its items.
* `pytest_plugin`: The plugin for plain pytest, with its `pytest_options` and its `pytest_selection`. `pytest_entry`
  loads it if pytest is run on graded tests, and leaves other projects alone.

How it works, and why:

* Unfinished code fails with almost any seed. So the simulation gives each test one seed before any test gets a second.
  After a failure, a test gets no more seeds.
* A sweep runs once to learn its episodes, and then once for each episode (`labs/cluster/sweep_episode_loop.py`). Only
  the files of its last run are kept.
* Tests with real processes mostly wait, so several of them run at the same time on each core. While cores are idle,
  more are started.
* `labs/machine/blame.py` decides whether a failure counts. After an interruption, the test is simply repeated. After a
  failure on a busy machine, it is repeated while no other test runs.
* Recording all messages needs a proxy (a "tap") on every link, which costs CPU time. So tests first run without
  taps, and a test that failed runs once more with taps. The second run does not change the result. A test that
  hung does not run again: the lines at which its servers wait explain it.
"""
