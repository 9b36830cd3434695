"""The runner: `lab test` finds the graded tests, runs them in either world, and shows the results.

* `options`: The options of `lab test`. No other module declares them.
* `selected_tests`: The tests that these options select.
* `run_suites`: Starts pytest on the selected tests, and writes the results.
* `dispatcher`: Runs tests side by side, each in a `forked_worker`.
* `built_programs`: The built servers of a submission. `prebuild_plugin` builds them before the first test.
* `disk_plugin`: Stops a run if the disk is full, and prunes `runs` afterwards.
* `parametrization`: The runs of a test in each world.
* `pytest_plugin`: Makes pytest run a graded test in real processes, in the simulation, or in both.
* `pytest_options`, `pytest_selection`: The options of that plugin, and the tests that it lets plain `pytest` collect.
* `pytest_entry`: Loads that plugin if plain `pytest` is run on graded tests, and leaves other projects alone.
* `attempts`: The result of a test. `repeat_commands` repeat its run, and `sim_jobs` simulate it.
* `one_test`: Runs one test, with `in_processes` and `process_run`, or with `in_simulation` and `seed_budget`.
* `failure_artifacts`: Describes a failed run, and saves its logs, trace and history.
* `display`: The terminal while the tests run. `progress_file` supplies the state of running tests.
* `last_screen`: The end of a run. It has the figures of `points_summary`, the row of `stage_progress`, the rows of
  `failure_text` and the commands of `next_steps`. `screen_rows` shares the terminal among them.
* `open_failures`: The record of each test's last result, and of the failures that are not fixed yet.
* `code_versions`: Tells that record whether the code has changed.
* `lower_services`: After a failure, checks the services that the failing one uses.
* `captured_output`: What the servers wrote, for `lab test -s`.
* `seed_search`: `lab test --for` simulates the tests with new seeds for a given time, to find rare failures.

How it works, and why:

* Unfinished code fails with almost any seed. So the simulation gives each test one seed before any test gets a second.
  After a failure, a test gets no more seeds.
* A sweep runs once to learn its episodes, and then once for each episode (`labs/cluster/sweep_episode_loop.py`). Only
  the files of its last run are kept.
* Tests with real processes mostly wait, so several of them run at the same time on each core. While cores are idle,
  more are started.
* If a test fails on a busy machine, it is repeated while no other test runs. Some failures count at once, because a
  busy machine cannot cause them: a history that is not linearizable, or a server that stopped by itself.
* Recording all messages needs a proxy (a "tap") on every link, which costs CPU time. So tests first run without
  taps, and a test that failed runs once more with taps. The second run does not change the result. A test that
  hung does not run again: the lines at which its servers wait explain it.
"""
