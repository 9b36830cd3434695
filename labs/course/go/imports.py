"""Replace the imports of a Go file. The file is untrusted, and need not be valid Go."""

import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

_BOM: Final = b"\xef\xbb\xbf"
_TOKEN: Final = re.compile(
    rb"""(?P<skip> [\s;]+ | //[^\n]* | /\*.*?\*/ ) | (?P<path> "[^"\n]*" | `[^`]*` ) | [\w\x80-\xff]+ | [().]""",
    re.VERBOSE | re.DOTALL,
)


def rewrite(file: Path, source: bytes, replace: Callable[[str], str]) -> bytes:
    """Return the source with `replace(path)` for each import. Every line keeps its number.

    A line directive after the imports makes panics show `file`, and not the path of the copy that was built.
    """
    pieces, copied, end = [], 0, 0
    for token in _header(source):
        end = token.end()
        path = token[0][1:-1].decode(errors="replace")
        if token["path"] and path.isprintable() and (new := replace(path)) != path:
            pieces += [source[copied : token.start()], f'"{new}"'.encode()]
            copied = end
    pieces.append(source[copied:end])
    if end and re.fullmatch(r"[\w./ -]+", file.as_posix()):
        line, column = source.count(b"\n", 0, end) + 1, end - source.rfind(b"\n", 0, end)
        pieces.append(f"/*line {file.as_posix()}:{line}:{column}*/".encode())
    return b"".join([*pieces, source[end:]])


def _header(source: bytes) -> Iterator[re.Match[bytes]]:
    """Yield the tokens of the package clause and of the imports."""
    tokens = _tokens(source)
    for keyword in tokens:
        if keyword[0] not in (b"package", b"import"):
            return
        is_group = False
        for token in tokens:
            yield token
            is_group = is_group or token[0] == b"("
            if keyword[0] == b"package" or (token[0] == b")" if is_group else token["path"]):
                break


def _tokens(source: bytes) -> Iterator[re.Match[bytes]]:
    position = len(_BOM) * source.startswith(_BOM)
    while token := _TOKEN.match(source, position):
        position = token.end()
        if not token["skip"]:
            yield token
