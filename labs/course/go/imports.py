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
    pieces = []
    copied = 0  # the source up to this position is in `pieces`
    end = 0  # the position after the last token that was read
    for token in _header(source):
        end = token.end()
        path = token[0][1:-1].decode(errors="replace")  # without the quotes
        if not token["path"] or not path.isprintable():
            continue
        new = replace(path)
        if new != path:
            pieces += [source[copied : token.start()], f'"{new}"'.encode()]
            copied = end
    pieces.append(source[copied:end])
    if end and re.fullmatch(r"[\w./ -]+", file.as_posix()):
        line = source.count(b"\n", 0, end) + 1
        column = end - source.rfind(b"\n", 0, end)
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
            ends_import = token[0] == b")" if is_group else bool(token["path"])
            if keyword[0] == b"package" or ends_import:
                break


def _tokens(source: bytes) -> Iterator[re.Match[bytes]]:
    position = len(_BOM) if source.startswith(_BOM) else 0
    while token := _TOKEN.match(source, position):
        position = token.end()
        if not token["skip"]:
            yield token
