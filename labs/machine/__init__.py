"""The machine on which tests run: its limits, its load, and how many tests fit on it.

* `available_resources`: The processors, memory and processes that the harness may use, and what a test needs of them.
  In a container, `control_groups` set these limits.
* `blame`: Decides whether a failed test counts. It gets its evidence from the next three modules.
* `machine_limits`: Finds a limit of the machine that was reached, such as `ulimit -u`, and names it.
* `interruptions`: Notices that the machine has slept, or that the command was paused.
* `load_monitor`: Measures whether the machine was too busy for a correct solution.
* `load_throttle`: Delays the start of a test while too many tasks wait for a processor.
* `spare_capacity`: Admits more tests than usual while cores are idle.
* `resource_usage`: Measures the memory and the CPU time of processes.
* `tcp_table`: Reads the kernel's table of TCP sockets.
"""
