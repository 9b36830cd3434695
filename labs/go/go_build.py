"""The `go build` command that makes the servers of a submission, and its environment."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from labs.go.go_mod import MODULE_NAME

SERVER_COMMAND: Final[tuple[str, ...]] = ("./lab-server",)
BUILD_TAGS: Final = "-tags=netgo,osusergo"
BUILD_ENVIRONMENT: Final = {
    "GO111MODULE": "on",
    "GOENV": "off",
    "GOFLAGS": "-buildvcs=false",
    "GOPROXY": "off",
    "GOSUMDB": "off",
    "GOTOOLCHAIN": "local",
    "GOWORK": "off",
    # Only the race detector uses a C compiler. Without CC, some builds of Go look for the compiler that built them.
    "CGO_ENABLED": "1",
    "CC": "cc",
}
OVERLAY_FOLDER: Final = Path("_changed")
"""The copy's folder for the files of an overlay. Go ignores a folder whose name begins with an underscore."""


def build_command(race: bool) -> tuple[str, ...]:
    """Return the command that builds the servers. It must run in a folder with `go_submission.sources`."""
    options = ("-race", BUILD_TAGS) if race else (BUILD_TAGS,)
    return ("go", "build", *options, "-o", SERVER_COMMAND[0], "./kit/main")


def with_relative_paths(words: Sequence[str], code: Path) -> tuple[str, ...]:
    """Change a `go build` in the folder `code`, so that stacks show "paxos/paxos.go" instead of the copy's path.

    `go build -trimpath` would also shorten the paths of Go's library, and so compile it again.
    """
    quote = "'" if '"' in str(code) else '"'
    trim = f"-trimpath {quote}{code / OVERLAY_FOLDER};{code}{quote}"
    # A package gets only the last -gcflags that matches it, so each of them needs the option.
    arguments = [f"{word} {trim}" if word.startswith("-gcflags=") else word for word in words[2:]]
    return (*words[:2], f"-gcflags={MODULE_NAME}/...={trim}", *arguments)
