"""Replace the imports of a Go file. The file is untrusted, and need not be valid Go."""

import re
from collections.abc import Callable, Iterator
from typing import Final

_BOM: Final = b"\xef\xbb\xbf"
_TOKEN: Final = re.compile(
    rb"""(?P<skip> [\s;]+ | //[^\n]* | /\*.*?\*/ ) | (?P<path> "[^"\n]*" | `[^`]*` ) | [\w\x80-\xff]+ | [().]""",
    re.VERBOSE | re.DOTALL,
)


def rewrite(source: bytes, replace: Callable[[str], str]) -> bytes:
    """Return the source with `replace(path)` for each import. Every line keeps its number."""
    pieces = []
    copied = 0  # the source up to this position is in `pieces`
    for token in _header(source):
        path = token[0][1:-1].decode(errors="replace")  # without the quotes
        if not token["path"] or not path.isprintable():
            continue
        new = replace(path)
        if new != path:
            pieces += [source[copied : token.start()], f'"{new}"'.encode()]
            copied = token.end()
    return b"".join([*pieces, source[copied:]])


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
