"""The command `lab test`, and all that it prints. The other modules only show what the runner has given them.

* `run_command`: `lab test`, step by step. `search_command` is `lab test --for`.
* `display`: The terminal while the tests run. It prints the runner's events.
* `animation`: Starts and stops spinners and live tables, also for other commands.
* `last_screen`: The end of a run. It has the `progress_rows`, which show the figures of `points_summary` and
  `stage_progress`, then the rows of `failure_text`, and the commands of `next_steps`.
"""
