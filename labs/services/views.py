"""Check that a view server only tells others the current view, for the tests of the primary/backup service.

These tests never kill the view server. So a solution could keep all its data there, and replicate nothing. But the
data would have to come out again in the view server's replies. So each reply must be the current view.

This does not stop a view server that hides data in the timing or the encoding of its replies. For that reason, the
tests also pause it and cut it off for a moment, see `labs.services.pbservice`.
"""

from typing import Final

import msgspec

from common.protocol import GetView, View
from common.wire import decode_result
from labs.cluster import Cluster, ForbiddenReply
from labs.support.text import shown

MOST_VIEWS: Final = 1000
"""The highest number that a view may have. No test needs even a hundred views."""


class Views:
    """The views that the view server vs has reported in one test."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._by_number: dict[int, View] = {}
        self._newest: dict[str, int] = {}
        """For each caller, the number of the last view that it got."""

    def check(self, view: View) -> None:
        """Raise `ForbiddenReply` if a view is impossible, or contradicts an earlier one."""
        for name in view.primary, view.backup:
            if name and name not in self._cluster.names:
                raise ForbiddenReply(f"a view of vs names {shown(name)}, but no server has this name")
        if not 0 <= view.viewnum <= MOST_VIEWS:
            raise ForbiddenReply(f"vs gave {view}. View numbers must start at 0, and grow by one with each change.")
        earlier = self._by_number.setdefault(view.viewnum, view)
        if view != earlier:
            raise ForbiddenReply(f"vs gave {earlier}, and later {view}. A different view needs a new number.")

    def check_reply(self, caller: str, error: str | None, result: bytes | msgspec.Raw) -> None:
        """Raise `ForbiddenReply` unless a reply of vs can be the current view."""
        if error is not None:
            raise ForbiddenReply(f"vs refused a request of {caller}: {error[:300]}")
        try:
            view = decode_result(GetView, result)
        except ValueError:
            raise ForbiddenReply(
                f"vs sent {caller} a reply that is not a view. The view service may only answer with the current view."
            ) from None
        self.check(view)
        if view.viewnum < self._newest.get(caller, 0):
            raise ForbiddenReply(f"vs sent {caller} {view} after view {self._newest[caller]}. Views never go back.")
        self._newest[caller] = view.viewnum
