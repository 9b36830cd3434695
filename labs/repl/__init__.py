"""The prompt of `lab debug` and `lab up`.

* `grammar`: The table of commands: how a command is written, found, completed and explained.
* `loop`: Reads commands, from a terminal or from standard input, until the user leaves.

`lab debug` and `lab up` each have their own list of commands, and decide how to run them. They share the rest.
"""
