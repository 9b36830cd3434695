"""Imitate an ordinary user on Ubuntu 24.04, whom AppArmor gives no capabilities in a new user namespace.

    python -m tests.sandbox.ubuntu

tests the sandbox's layers as such a user, and prints the result. A command that gets it in `LAB_LAYERS` uses only the
layers that have worked. The errors in it are the kernel's own. The source is the section "Unprivileged user namespace
restrictions" in the release notes of Ubuntu 24.04. Other settings of Ubuntu, such as Yama's, are not imitated.
"""

import os
import sys
import tempfile
from pathlib import Path
from typing import Final

import msgspec

from labs.sandbox import feature_detection, linux_api, namespaces

ORDINARY_USER: Final = 1000
CANNOT_IMITATE: Final = 77
"""The exit status on a machine that has no user namespaces to restrict."""


def become_ordinary_user() -> None:
    """Change the user's number in a namespace, so that the files of the real user stay readable."""
    user, group = os.geteuid(), os.getegid()
    linux_api.unshare(linux_api.CLONE_NEWUSER)
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"{ORDINARY_USER} {user} 1")
    Path("/proc/self/gid_map").write_text(f"{ORDINARY_USER} {group} 1")
    linux_api.drop_capabilities()
    vars(namespaces).update(USER=ORDINARY_USER, GROUP=ORDINARY_USER)


def restricted_unshare(flags: int) -> None:
    linux_api.unshare(flags)
    if flags & linux_api.CLONE_NEWUSER:
        linux_api.drop_capabilities()


def restricted_fork(flags: int) -> int:
    child = linux_api.fork(flags)
    if child == 0 and flags & linux_api.CLONE_NEWUSER:
        linux_api.drop_capabilities()
    return child


def main() -> int:
    try:
        become_ordinary_user()
    except OSError:
        return CANNOT_IMITATE
    vars(namespaces).update(unshare=restricted_unshare, fork=restricted_fork)
    with tempfile.TemporaryDirectory() as results:
        print(msgspec.json.encode(feature_detection.find(Path(results))).decode())
    return 0


if __name__ == "__main__":
    sys.exit(main())
