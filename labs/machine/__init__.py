"""The machine on which tests run: its limits, its load, and how many tests fit on it.

* `available_resources`: The processors, memory and processes that the harness may use, and what a test needs of them.
  In a container, `control_groups` set these limits.
* `machine_limits`: Decides whether a limit of the machine, such as `ulimit -u`, has made a test fail, and names it.
* `load_monitor`: Decides whether the machine was so busy that a failed test does not count.
* `load_throttle`: Delays the start of a test while too many tasks wait for a processor.
* `spare_capacity`: Admits more tests than usual while cores are idle.
* `resource_usage`: Measures the memory and the CPU time of processes.
* `tcp_table`: Reads the kernel's table of TCP sockets.
"""
