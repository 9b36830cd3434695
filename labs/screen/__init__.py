"""The command `lab test`, and all that it prints. The other modules only show what the runner has given them.

* `run_command`: `lab test`, step by step. `search_command` is `lab test --for`.
* `display`: The terminal while the tests run. It prints the runner's events.
* `animation`: Starts and stops spinners and live tables, also for other commands.
* `last_screen`: The end of a run. It has the figures of `points_summary`, the row of `stage_progress`, the rows of
  `failure_text` and the commands of `next_steps`. `screen_rows` shares the terminal among them.
"""
