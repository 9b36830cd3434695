"""`python -m labs.child_command PARENT WORD…`: run `lab WORD…`, and end it when the process PARENT ends."""

import sys

from labs.processes import process_control

if __name__ == "__main__":
    process_control.die_with_parent(int(sys.argv.pop(1)))
    from labs.__main__ import main

    main()
