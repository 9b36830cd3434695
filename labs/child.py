"""`python -m labs.child PARENT WORD…`: run `lab WORD…`, and end it when the process PARENT ends."""

import sys

from labs.processes import system

if __name__ == "__main__":
    system.die_with_parent(int(sys.argv.pop(1)))
    from labs.__main__ import main

    main()
