"""Run a submission's servers as another user if the harness is root.

Then they cannot change root's files, even if no other layer of the sandbox works.
"""

import os
import secrets
from typing import NamedTuple

from labs.processes.leftovers import group_of, sandbox_id_range


class User(NamedTuple):
    """The user of one server. Each server has its own user, so it cannot read files of other servers or signal them."""

    number: int
    group: int
    """The group of all servers of a run. A server cannot leave its group, so the harness can find its processes."""


def new_user(run: str) -> User:
    """Return a new user for a server of this run."""
    first, count = sandbox_id_range()
    return User(first + secrets.randbelow(count), group_of(run))


def become(user: User) -> None:
    """Make this process run as another user. This cannot be undone."""
    os.setgroups([])
    os.setresgid(user.group, user.group, user.group)
    os.setresuid(user.number, user.number, user.number)
