"""Read the user's settings for pip and uv, which ignore each other's, and translate the common ones.

The tool that the user has configured is preferred. If the other one has to install, it gets those of the common
settings that it does not have itself. Settings are passed in environment variables, because an address can contain a
password, and every user of a machine can see the arguments of its processes.

This module needs only the standard library, because ./lab uses it before .venv exists. Its functions raise
`BadUsage` if a file of settings is not valid.
"""

import configparser
import os
import re
import sys
import tomllib
from pathlib import Path
from typing import Any, Final

from labs.support.exit_status import BadUsage

Settings = dict[str, list[str]]
"""The values of each setting, by the name of pip's option. A switch is `ON` or `OFF`."""

ON: Final = ["1"]
OFF: Final = ["0"]
ETC: Final = Path("/etc")
UV_VARIABLES: Final = {
    "index-url": ("UV_INDEX_URL", " "),
    "extra-index-url": ("UV_EXTRA_INDEX_URL", " "),
    "find-links": ("UV_FIND_LINKS", ","),
    "trusted-host": ("UV_INSECURE_HOST", " "),
    "constraint": ("UV_CONSTRAINT", " "),
    "keyring-provider": ("UV_KEYRING_PROVIDER", ""),
    "timeout": ("UV_HTTP_TIMEOUT", ""),
    "cert": ("SSL_CERT_FILE", ""),
    "client-cert": ("SSL_CLIENT_CERT", ""),
}
"""For pip's options: uv's variable, and the separator of its values. The separator is "" if there is only one value."""
LISTS: Final = ("extra-index-url", "find-links", "trusted-host", "constraint")
"""The options of pip that take several values."""
SOURCES: Final = ("index-url", "extra-index-url", "find-links", "no-index")
"""The options of pip that say where packages come from."""
CONNECTION: Final = ("proxy", "trusted-host", "client-cert", "keyring-provider")
"""The options of pip that say how to reach an index. `cert` is left out, because it may be meant for any program."""
UV_CONNECTION: Final = ("http-proxy", "https-proxy", "no-proxy", "native-tls", "system-certs")
"""The settings of uv that say how to reach an index, and that are not translated."""
UV_ONLY: Final = (*UV_CONNECTION, "offline", "cache-dir", "target", "prefix")
"""The settings of uv that are read, but not passed to pip."""


def prefers_pip(root: Path) -> bool:
    """Whether the user's settings say more to pip than to uv about where packages come from."""
    return _specificity(pip_settings(root)) > _specificity(uv_settings(root))


def _specificity(settings: Settings) -> int:
    names = {name for name, values in settings.items() if values != OFF}
    if names.intersection(SOURCES):
        return 2
    return 1 if names.intersection(CONNECTION + UV_CONNECTION) else 0


def lost_for_pip(root: Path) -> list[str]:
    """Return the names of the user's settings for uv's connections that pip does not get."""
    settings = uv_settings(root)
    logins = sorted(name for name in os.environ if re.fullmatch(r"UV_INDEX_\w+_(USERNAME|PASSWORD)", name))
    return [name for name in UV_CONNECTION if settings.get(name, OFF) != OFF] + logins


def for_uv(root: Path) -> tuple[list[str], dict[str, str]]:
    """Return the options and the environment variables that give uv the settings of pip, in the checkout `root`."""
    borrowed = _borrow(pip_settings(root), own=uv_settings(root))
    variables = {}
    for name, (variable, separator) in UV_VARIABLES.items():
        if name in borrowed:
            variables[variable] = separator.join(borrowed[name])
    if "extra-index-url" in borrowed:  # pip searches all indexes, but uv would stop at the first that knows the name
        variables["UV_INDEX_STRATEGY"] = os.environ.get("UV_INDEX_STRATEGY", "unsafe-best-match")
    if "proxy" in borrowed:
        (proxy,) = borrowed["proxy"]
        variables |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"), proxy)
    return ["--no-index"] if "no-index" in borrowed else [], variables


def for_pip(root: Path) -> dict[str, str]:
    """Return the environment variables that give pip the settings of uv, in the checkout `root`."""
    others = {name: values for name, values in uv_settings(root).items() if name not in UV_ONLY}
    if others.keys().isdisjoint(SOURCES):
        others.pop("cert", None)  # many programs read SSL_CERT_FILE, so it may be meant for another server than PyPI
    borrowed = _borrow(others, own=pip_settings(root))
    return {"PIP_" + name.upper().replace("-", "_"): " ".join(values) for name, values in borrowed.items()}


def _borrow(others: Settings, own: Settings) -> Settings:
    """Return the settings of the other tool that a tool lacks. An index brings its certificates with it."""
    borrowed = {name: values for name, values in others.items() if name not in own and values != OFF}
    if "index-url" in borrowed:
        borrowed |= {name: others[name] for name in ("cert", "client-cert") if name in others}
    return borrowed


# --- pip: https://pip.pypa.io/en/stable/topics/configuration/ --------------------------------------------------------


def pip_settings(root: Path) -> Settings:
    """Return the settings that `pip install` would use in the .venv of `root`."""
    files = [_read_ini(file) for file in _pip_files(root)]
    sections = [
        [entry for file in files if name in file for entry in file.items(name)] for name in ("global", "install")
    ]
    variables = [(name.removeprefix("PIP_"), text) for name, text in os.environ.items() if name.startswith("PIP_")]
    texts: dict[str, str] = {}
    for entries in (*sections, variables):
        latest = {_option_name(name): text.strip() for name, text in entries}
        texts |= {name: text for name, text in latest.items() if text}  # an empty value only clears its own section
    if bundle := os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE"):
        texts.setdefault("cert", bundle)
    if "no-index" in texts:
        (texts["no-index"],) = _switch(_is_on(texts["no-index"]))
    if "timeout" in texts:
        texts["timeout"] = texts["timeout"].partition(".")[0]  # uv takes only whole seconds
    if texts.get("keyring-provider") != "subprocess":  # uv has no other
        texts.pop("keyring-provider", None)
    settings = {}
    for name, text in texts.items():
        values = text.split() if name in LISTS else [text]
        settings[name] = [os.path.expanduser(value) for value in values]
    return settings


def _read_ini(file: Path) -> configparser.RawConfigParser:
    parser = configparser.RawConfigParser()
    try:
        parser.read(file)
    except configparser.Error, UnicodeError:  # their messages quote lines, which may contain a password
        raise BadUsage(f"pip's settings in {file} are not valid. Correct that file") from None
    return parser


def _option_name(key: str) -> str:
    name = key.lower().replace("_", "-").removeprefix("--")
    return {"default-timeout": "timeout", "pypi-url": "index-url"}.get(name, name)


def _pip_files(root: Path) -> list[Path]:
    """Return the places of pip.conf. A later file overrides an earlier one."""
    chosen = os.environ.get("PIP_CONFIG_FILE")
    if chosen == os.devnull:
        return []
    system = [folder / "pip" for folder in _system_folders()] + [ETC]
    user = [_home() / ".pip", _user_folder() / "pip"]
    if sys.platform == "darwin":
        system.append(Path("/Library/Application Support/pip"))
        user.append(_home() / "Library/Application Support/pip")
    if chosen and os.path.exists(chosen):
        user = []
    files = [folder / "pip.conf" for folder in (*system, *user, root / ".venv")]
    return [*files, Path(chosen)] if chosen else files


# --- uv: https://docs.astral.sh/uv/concepts/configuration-files/ -----------------------------------------------------


def uv_settings(root: Path) -> Settings:
    """Return the settings that `uv pip install` would use in `root`."""
    general, for_uv_pip = [], []
    for file in _uv_files(root):
        table = _read_uv_table(file)
        try:
            general.append(_with_urls(_from_uv_table(table), file.parent))
            for_uv_pip.append(_with_urls(_from_uv_table(table.get("pip", {})), file.parent))
        except AttributeError, TypeError:  # such as [index] in place of [[index]]
            raise BadUsage(f"uv's settings in {file} are not valid. Correct that file") from None
    settings: Settings = {}
    for layer in (*general, *for_uv_pip, _with_urls(_from_uv_variables(), Path())):
        for name, values in layer.items():  # uv joins lists, and begins with the entries that take precedence
            settings[name] = values + settings.get(name, []) if name in LISTS else values
    if settings.get("offline") == ON:
        settings["no-index"] = ON
    return settings


def _from_uv_table(table: dict[str, Any]) -> Settings:
    settings = {}
    for key in (*SOURCES, "allow-insecure-host", "keyring-provider", *UV_ONLY):
        name, value = "trusted-host" if key == "allow-insecure-host" else key, table.get(key)
        if isinstance(value, bool):
            settings[name] = _switch(value)
        elif value:
            settings[name] = [str(each) for each in value] if isinstance(value, list) else [str(value)]
    for index in table.get("index", []):
        if index.get("explicit") or "url" not in index:
            continue  # it is only for packages that name it
        if index.get("format") == "flat":
            settings.setdefault("find-links", []).append(index["url"])
            if index.get("default"):
                settings["no-index"] = ON
        elif index.get("default"):
            settings["index-url"] = [index["url"]]
        else:
            settings.setdefault("extra-index-url", []).append(index["url"])
    return settings


def _from_uv_variables() -> Settings:
    settings = {}
    for name, (variable, separator) in UV_VARIABLES.items():
        if text := os.environ.get(variable):
            settings[name] = text.split(separator) if separator else [text]
    if urls := _urls_in("UV_DEFAULT_INDEX"):
        settings["index-url"] = urls
    if urls := _urls_in("UV_INDEX"):
        settings["extra-index-url"] = urls + settings.get("extra-index-url", [])
    for name in ("offline", "native-tls", "system-certs"):
        if text := os.environ.get("UV_" + name.upper().replace("-", "_")):
            settings[name] = _switch(_is_on(text))
    if folder := os.environ.get("UV_CACHE_DIR"):
        settings["cache-dir"] = [folder]
    return settings


def _urls_in(variable: str) -> list[str]:
    return [re.sub(r"^[\w.-]+=", "", each) for each in os.environ.get(variable, "").split()]  # it may be NAME=URL


def _with_urls(settings: Settings, folder: Path) -> Settings:
    """Replace the paths of sources, which are relative to `folder`, by URLs. Pip would split a path at its spaces."""
    for name in settings.keys() & {"index-url", "extra-index-url", "find-links"}:
        settings[name] = [each if "://" in each else (folder / each).absolute().as_uri() for each in settings[name]]
    return settings


def _uv_files(root: Path) -> list[Path]:
    """Return the files with settings of uv. A later file overrides an earlier one."""
    if chosen := os.environ.get("UV_CONFIG_FILE"):
        return [Path(chosen)]
    if _is_on(os.environ.get("UV_NO_CONFIG", "")):
        return []
    system = [folder / "uv/uv.toml" for folder in (*_system_folders(), ETC)]
    user = [_user_folder() / "uv/uv.toml"]
    project = [folder / name for folder in (root, *root.parents) for name in ("uv.toml", "pyproject.toml")]
    nearest = [next(filter(_read_uv_table, level), None) for level in (system, user, project)]
    return [file for file in nearest if file]


def _read_uv_table(file: Path) -> dict[str, Any]:
    try:
        table = tomllib.loads(file.read_text(encoding="utf-8-sig"))
    except OSError:
        return {}
    except ValueError as error:
        if file.name == "pyproject.toml":
            return {}  # uv skips it, too
        raise BadUsage(f"uv's settings in {file} are not valid: {error}. Correct that file") from None
    return dict(table.get("tool", {}).get("uv", {})) if file.name == "pyproject.toml" else table


# --- both ------------------------------------------------------------------------------------------------------------


def _is_on(text: str) -> bool:
    return text.lower() in ("1", "true", "yes", "on", "y", "t")


def _switch(is_on: bool) -> list[str]:
    return ON if is_on else OFF


def _home() -> Path:
    return Path(os.path.expanduser("~"))  # `Path.home` fails for a user without an entry in /etc/passwd


def _user_folder() -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or _home() / ".config")


def _system_folders() -> list[Path]:
    return [Path(each) for each in (os.environ.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(os.pathsep)]
