"""Attributes that the reference of a release has shown keep working, although today's page leaves them out.

The files `names.txt` have only methods and properties, so they do not cover these.
"""

import pytest

from docs.tools.reference import members
from labs.layout import ClusterPicture, Layout
from labs.testing import Cluster, ServerDisk


@pytest.mark.parametrize(
    ("kind", "names"),
    [
        (Cluster, {"not_loaded", "episode_hint", "shapes", "last_answers"}),
        (ClusterPicture, {"table"}),
        (Layout, {"table"}),
        (ServerDisk, {"hangs_until"}),
    ],
)
def test_attributes_that_were_documented_still_exist(kind, names):
    assert names <= members(kind, set()).keys()
