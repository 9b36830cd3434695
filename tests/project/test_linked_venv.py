from labs import make_venv


def test_a_venv_that_is_a_link_is_never_emptied(tmp_path, capsys):
    (tmp_path / "shared/lib").mkdir(parents=True)
    (tmp_path / ".venv").symlink_to("shared")
    assert make_venv.main(tmp_path, "stamp") == 2
    assert "is a link" in capsys.readouterr().err
    assert [each.name for each in (tmp_path / "shared").iterdir()] == ["lib"]
