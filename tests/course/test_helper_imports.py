"""Which helper modules a file of tests needs."""

import pytest

from labs.course import helper_imports


@pytest.mark.parametrize(
    "source",
    [
        "import ours\n\nx = 1\n",
        "import os\n\n\ndef late():\n    import ours\n\n    return 1\n",
        "from ours import (\n    a,\n\n    b,\n)\n\nx = 1\n",
        "try:\n    import ours\n\nexcept OSError:\n    pass\n",
        "x = 1\r\n\r\nimport ours",
    ],
)
def test_an_import_is_found_anywhere_in_a_file(source, tmp_path):
    (tmp_path / "ours.py").touch()
    (tmp_path / "test_it.py").write_bytes(source.encode())
    assert list(helper_imports.imported_by(tmp_path / "test_it.py", [tmp_path])) == [tmp_path / "ours.py"]
