"""Recognise an archive by its first bytes. Platforms rename files, and students leave out endings."""

import bz2
import lzma
import re
import zlib
from typing import IO, Final

ZIP_SIGNATURE: Final = b"PK\3\4"
HEAD_BYTES: Final = 2**20
"""How much of a compressed file is read. bzip2 needs a whole block, of up to 900 kB, before it gives any output."""
MAX_DECOMPRESSOR_BYTES: Final = 2**27
_TAR_HEADER_BYTES: Final = 512
_TAR_SIGNATURE: Final = b"ustar"
_TAR_SIGNATURE_OFFSET: Final = 257
_ZIP_NAME_OFFSET: Final = 30
"""Where the name of the first file begins in a zip archive."""
_GZIP_WINDOW_BITS: Final = zlib.MAX_WBITS | 16

_DOCUMENT_NAME: Final = re.compile(
    r"\.((doc|xls|ppt)[xm]|od[tspg]|pages|numbers|key|epub|jar|war|whl|egg|npz|originals)$", re.IGNORECASE
)
"""The endings of documents and programs that are zip archives inside. Handouts until 0.9.0 have the last."""
_DOCUMENT_MEMBERS: Final = (
    b"[Content_Types].xml",
    b"_rels/",
    b"docProps/",
    b"word/",
    b"xl/",
    b"mimetype",
    b"META-INF/",
)
"""The names with which such files begin."""


def has_archive(name: str, content: IO[bytes]) -> bool:
    """Whether a file is a zip or tar archive, and no document. This takes little time and memory for any content."""
    head = content.read(_TAR_HEADER_BYTES)
    if head.startswith(ZIP_SIGNATURE):
        return not _DOCUMENT_NAME.search(name) and not head.startswith(_DOCUMENT_MEMBERS, _ZIP_NAME_OFFSET)
    try:
        return _tar_header(head, content).startswith(_TAR_SIGNATURE, _TAR_SIGNATURE_OFFSET)
    except OSError, zlib.error, lzma.LZMAError:
        return False


def _tar_header(head: bytes, rest: IO[bytes]) -> bytes:
    """Return the first bytes of a file, after decompressing it if it is compressed."""
    if head.startswith(b"\x1f\x8b"):
        return zlib.decompressobj(_GZIP_WINDOW_BITS).decompress(head + rest.read(HEAD_BYTES), _TAR_HEADER_BYTES)
    if head.startswith(b"BZh"):
        return bz2.BZ2Decompressor().decompress(head + rest.read(HEAD_BYTES), _TAR_HEADER_BYTES)
    if head.startswith(b"\xfd7zXZ\0"):
        decompressor = lzma.LZMADecompressor(memlimit=MAX_DECOMPRESSOR_BYTES)
        return decompressor.decompress(head + rest.read(HEAD_BYTES), _TAR_HEADER_BYTES)
    return head
