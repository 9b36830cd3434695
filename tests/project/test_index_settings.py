"""Test the translation of settings between pip and uv. `test_make_venv.py` gives them to the real tools."""

import pytest

from labs.support import index_settings
from labs.support.exit_status import BadUsage
from tests.project.small_checkout import use_only

MIRROR, OTHER = "https://ann:secret@mirror.example/simple", "https://other.example/simple"


@pytest.fixture
def user(tmp_path, monkeypatch):
    """Give the user these files and variables, and nothing else. Return the checkout."""

    def configure(files=None, **variables):
        use_only({"HOME": str(tmp_path), "XDG_CONFIG_DIRS": str(tmp_path / "xdg"), **variables}, monkeypatch)
        monkeypatch.setattr(index_settings, "ETC", tmp_path / "etc")
        monkeypatch.chdir(tmp_path)
        for name, text in (files or {}).items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        return tmp_path / "checkout"

    return configure


def test_uv_gets_the_settings_of_pip_and_no_password_is_an_argument(user, tmp_path):
    text = f"[global]\nindex_url = {MIRROR}\ncert = ~/ca.pem\ntimeout = 7.5\ntrusted-host =\n a\n b\nno-index = off"
    root = user({"etc/pip.conf": text}, PIP_FIND_LINKS="/one /two", PIP_CLIENT_CERT="/my key.pem")
    assert index_settings.for_uv(root) == (
        [],
        {
            "UV_INDEX_URL": MIRROR,
            "UV_FIND_LINKS": "/one,/two",
            "UV_INSECURE_HOST": "a b",
            "UV_HTTP_TIMEOUT": "7",
            "SSL_CERT_FILE": f"{tmp_path}/ca.pem",
            "SSL_CLIENT_CERT": "/my key.pem",
        },
    )


@pytest.mark.parametrize(
    ("variables", "option", "expected"),
    [
        ({"PIP_EXTRA_INDEX_URL": OTHER}, [], {"UV_EXTRA_INDEX_URL": OTHER, "UV_INDEX_STRATEGY": "unsafe-best-match"}),
        ({"PIP_PROXY": OTHER}, [], {"HTTPS_PROXY": OTHER}),
        ({"REQUESTS_CA_BUNDLE": "/ca.pem"}, [], {"SSL_CERT_FILE": "/ca.pem"}),
        ({"PIP_NO_INDEX": "True"}, ["--no-index"], {}),
    ],
)
def test_uv_gets_settings_that_it_spells_differently(user, variables, option, expected):
    options, given = index_settings.for_uv(user(**variables))
    assert options == option
    assert given.items() >= expected.items()


@pytest.mark.parametrize(
    ("variables", "winner"),
    [
        ({}, "user"),
        ({"PIP_INDEX_URL": "variable"}, "variable"),
        ({"PIP_CONFIG_FILE": "chosen.conf"}, "chosen"),
        ({"PIP_CONFIG_FILE": "empty.conf"}, "system"),
        ({"PIP_CONFIG_FILE": "/dev/null"}, None),
    ],
)
def test_pips_files_have_pips_order(user, variables, winner):
    names = {"xdg/pip/pip.conf": "system", ".config/pip/pip.conf": "user", "chosen.conf": "chosen"}
    files = {file: f"[global]\nindex-url = {name}" for file, name in names.items()}
    _, given = index_settings.for_uv(user(files | {"empty.conf": ""}, **variables))
    assert given.get("UV_INDEX_URL") == winner


@pytest.mark.parametrize(
    ("files", "variables", "expected"),
    [
        ({}, {"UV_INDEX_URL": MIRROR, "SSL_CERT_FILE": "/ca.pem"}, {"PIP_INDEX_URL": MIRROR, "PIP_CERT": "/ca.pem"}),
        ({}, {"UV_INDEX": f"ours={MIRROR} {OTHER}"}, {"PIP_EXTRA_INDEX_URL": f"{MIRROR} {OTHER}"}),
        ({}, {"UV_FIND_LINKS": "/a b,/c"}, {"PIP_FIND_LINKS": "file:///a%20b file:///c"}),
        ({}, {"UV_OFFLINE": "1"}, {"PIP_NO_INDEX": "1"}),
        ({}, {"SSL_CERT_FILE": "/ca.pem", "UV_CACHE_DIR": "/cache"}, {}),
        ({"etc/uv/uv.toml": f"[[index]]\nurl = '{MIRROR}'"}, {}, {"PIP_EXTRA_INDEX_URL": MIRROR}),
        ({"etc/uv/uv.toml": f"[[index]]\nurl = '{MIRROR}'\nexplicit = true"}, {}, {}),
        ({"pyproject.toml": f"[tool.uv.pip]\nindex-url = '{MIRROR}'"}, {}, {"PIP_INDEX_URL": MIRROR}),
        ({"uv.toml": f"index-url = '{MIRROR}'"}, {"UV_NO_CONFIG": "1"}, {}),
    ],
)
def test_pip_gets_the_settings_of_uv(user, files, variables, expected):
    assert index_settings.for_pip(user(files, **variables)) == expected


USER, PROJECT = ".config/uv/uv.toml", "checkout/uv.toml"


@pytest.mark.parametrize(
    ("files", "variables", "is_offline"),
    [
        ({USER: "offline = true", PROJECT: "offline = false"}, {}, False),
        ({USER: "offline = false", PROJECT: "offline = true"}, {}, True),
        ({USER: "no-index = true", PROJECT: "no-index = false"}, {}, False),
        ({USER: "[pip]\nno-index = true", PROJECT: "no-index = false"}, {}, True),
        ({USER: "offline = true"}, {"UV_OFFLINE": "0"}, False),
        ({USER: "offline = true"}, {"PIP_NO_INDEX": "false"}, False),
    ],
)
def test_a_switch_can_be_turned_off_again(user, files, variables, is_offline):
    assert index_settings.for_pip(user(files, **variables)) == ({"PIP_NO_INDEX": "1"} if is_offline else {})


def test_the_lists_of_uv_are_joined(user):
    files = {USER: "[[index]]\nurl = 'file:///user'", PROJECT: "extra-index-url = ['file:///project']"}
    root = user(files, UV_INDEX="file:///first", UV_EXTRA_INDEX_URL="file:///second")
    urls = index_settings.for_pip(root)["PIP_EXTRA_INDEX_URL"].split()
    assert urls == ["file:///first", "file:///second", "file:///project", "file:///user"]


def test_an_empty_value_clears_a_setting_of_pip(user):
    files = {"etc/pip.conf": f"[global]\nindex-url = {MIRROR}", ".pip/pip.conf": "[global]\nindex-url ="}
    assert index_settings.for_uv(user(files)) == ([], {})


@pytest.mark.parametrize(
    ("files", "variables", "prefers_pip"),
    [
        ({}, {}, False),
        ({}, {"PIP_USER": "1", "PIP_NO_INDEX": "0", "REQUESTS_CA_BUNDLE": "/ca.pem"}, False),
        ({}, {"PIP_INDEX_URL": MIRROR, "UV_CACHE_DIR": "/cache"}, True),
        ({}, {"PIP_PROXY": OTHER}, True),
        ({}, {"PIP_INDEX_URL": MIRROR, "UV_INDEX": OTHER}, False),
        ({USER: f"https-proxy = '{OTHER}'"}, {"PIP_PROXY": OTHER}, False),
    ],
)
def test_the_configured_tool_is_preferred(user, files, variables, prefers_pip):
    assert index_settings.prefers_pip(user(files, **variables)) == prefers_pip


def test_settings_that_pip_does_not_get_are_listed(user):
    root = user({USER: f"https-proxy = '{OTHER}'\nnative-tls = false"}, UV_INDEX_OURS_USERNAME="ann")
    assert index_settings.lost_for_pip(root) == ["https-proxy", "UV_INDEX_OURS_USERNAME"]
    assert index_settings.for_pip(root) == {}


def test_an_index_brings_its_certificate(user):
    certificates = {"PIP_CERT": "/pip.pem", "SSL_CERT_FILE": "/uv.pem"}
    assert index_settings.for_pip(user(UV_INDEX_URL=MIRROR, **certificates))["PIP_CERT"] == "/uv.pem"
    assert index_settings.for_uv(user(PIP_INDEX_URL=MIRROR, **certificates))[1]["SSL_CERT_FILE"] == "/pip.pem"
    assert "SSL_CERT_FILE" not in index_settings.for_uv(user(PIP_FIND_LINKS="/wheels", **certificates))[1]


def test_each_tool_keeps_its_own_setting(user):
    root = user({".config/uv/uv.toml": f"[[index]]\nurl = '{MIRROR}'\ndefault = true"}, PIP_INDEX_URL=OTHER)
    assert index_settings.for_uv(root) == ([], {})
    assert index_settings.for_pip(root) == {}


@pytest.mark.parametrize(
    ("file", "text"),
    [
        (".pip/pip.conf", f"index-url = {MIRROR}"),
        (".config/uv/uv.toml", f"index-url = {MIRROR}"),
        (".config/uv/uv.toml", f"index = '{MIRROR}'"),
        (".config/uv/uv.toml", f"[index]\nurl = '{MIRROR}'"),
    ],
)
def test_invalid_settings_are_named_instead_of_ignored(user, file, text):
    with pytest.raises(BadUsage, match=file) as raised:
        index_settings.for_pip(user({file: text}))
    assert "secret" not in str(raised.value)
