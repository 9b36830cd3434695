"""`python -m labs.update REPOSITORY [HANDOUT]`: how `./lab` starts an update without `.venv`."""

import sys
from pathlib import Path

from labs.support.exit_status import EXIT_BAD_USAGE, EXIT_INTERRUPTED, BadUsage
from labs.update.update_command import update


def main(repository: str, source: str = "") -> int:
    """Run the command, and return its exit status."""
    try:
        return update(source, Path(repository))
    except (BadUsage, OSError) as error:
        print(f"lab: {error}", file=sys.stderr)
        return EXIT_BAD_USAGE
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
