"""`lab bench`: measure the services, the simulation, the checker and the report.

Each name in `MEASUREMENTS` is a module, for example `lab bench kvpaxos`. Each runs in its own process. Without a name,
`lab bench` runs them all (`bench_command.py`).

There are two kinds of measurements. Both print a table and can write a page (`html_charts.py`):

* `load_generator`: Measures a key/value service under load, and compares it with other systems. `pbservice`, `kvpaxos`
  and `shardkv` use it.
* `metrics`: For measurements whose results are single numbers, such as the time of a restart. `start`, `sim`,
  `checker`, `suites`, `overload`, `disk`, `grading` and `capacity` use it. `command_cost` measures a whole command.

The other systems, etcd and Redis, are in `baselines.py`. They are optional: a system that is not installed is left out.

A measurement never fails because something is slow, and no test depends on speed. The speed depends too much on the
machine and on the other programs that are running.
"""

from typing import Final

MEASUREMENTS: Final = (
    "start",
    "sim",
    "checker",
    "pbservice",
    "kvpaxos",
    "disk",
    "shardkv",
    "overload",
    "suites",
    "grading",
    "capacity",
)
