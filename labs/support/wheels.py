"""Write a wheel of pure Python (PEP 427).

The same files give the same bytes on every machine. So the archive has no times, and is not compressed: versions of
zlib differ. Git compresses it anyway, and can then store the next version as a small difference.
"""

import base64
import hashlib
import stat
import zipfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

DISTRIBUTION: Final = "distributed_systems_labs"
_TAG: Final = "py3-none-any"


def file_name(version: str) -> str:
    """Return the name under which pip accepts the wheel of this version."""
    return f"{DISTRIBUTION}-{version}-{_TAG}.whl"


def write(file: Path, version: str, files: Mapping[str, bytes], metadata: Mapping[str, bytes]) -> None:
    """Write a wheel with these `files`. `metadata` has the files for its folder `.dist-info`, such as METADATA."""
    info = f"{DISTRIBUTION}-{version}.dist-info"
    members = dict(sorted(files.items())) | {f"{info}/{name}": metadata[name] for name in sorted(metadata)}
    members[f"{info}/WHEEL"] = f"Wheel-Version: 1.0\nGenerator: lab\nRoot-Is-Purelib: true\nTag: {_TAG}\n".encode()
    record = [f"{name},sha256={_digest(content)},{len(content)}\n" for name, content in members.items()]
    members[f"{info}/RECORD"] = "".join([*record, f"{info}/RECORD,,\n"]).encode()
    with zipfile.ZipFile(file, "w") as archive:
        for name, content in members.items():
            member = zipfile.ZipInfo(name)
            member.external_attr = (stat.S_IFREG | 0o644) << 16
            archive.writestr(member, content)


def is_installed(file: Path, packages: Path) -> bool:
    """Whether this version of the wheel has been installed into the folder `packages`."""
    with zipfile.ZipFile(file) as archive:
        return (packages / archive.namelist()[-1]).is_file()


def read(file: Path) -> tuple[str, dict[str, bytes], dict[str, bytes]]:
    """Return the arguments with which `write` has made a wheel: its version, its files and its metadata."""
    with zipfile.ZipFile(file) as archive:
        info = archive.namelist()[-1].partition("/")[0]
        files = {name: archive.read(name) for name in archive.namelist()}
    names = [name for name in files if name.startswith(f"{info}/")]
    metadata = {name.removeprefix(f"{info}/"): files.pop(name) for name in names}
    del metadata["WHEEL"], metadata["RECORD"]
    return info.removeprefix(f"{DISTRIBUTION}-").removesuffix(".dist-info"), files, metadata


def _digest(content: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
