import os

import pytest

from labs.go import installation


@pytest.fixture(scope="module", params=["installed", "other"])
def go_version(request):
    """Choose the installed Go, or the one in LAB_OTHER_GO. The value is the N of its version 1.N."""
    with pytest.MonkeyPatch.context() as patch:
        if request.param == "other":
            if not (other := os.environ.get("LAB_OTHER_GO")):
                pytest.skip("LAB_OTHER_GO names no other Go")
            patch.setenv("PATH", other, prepend=os.pathsep)
            patch.delenv("GOROOT", raising=False)
        yield installation.find().minor


@pytest.fixture(scope="session")
def simulation_builds(tmp_path_factory):
    return tmp_path_factory.mktemp("builds")
