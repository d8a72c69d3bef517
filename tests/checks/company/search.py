"""Finds markers in files of any format, without Ottla's own readers.

It searches the bytes, each compressed record batch at any position in them, and base64 in both.
"""

import base64
import os
import re
from contextlib import suppress
from pathlib import Path

from crc32c import crc32c
from kafka import codec

from tests.checks.company.model import markers_in

_DECODERS = {1: codec.gzip_decode, 2: codec.snappy_decode, 3: codec.lz4_decode}
_DECODERS[4] = codec.zstd_decode
_MAGIC_TO_ATTRIBUTES = re.compile(rb"\x02(?=....\x00([\x01-\x7f]))", re.DOTALL)
_MAGIC_AT, _CRC_AT, _ATTRIBUTES_AT, _RECORDS_AT = 16, 17, 21, 61
_BASE64 = re.compile(rb"[A-Za-z0-9+/]{16,}")


def search_bytes(content):
    found = set()
    for text in (content, *_decompressed(content)):
        found |= markers_in(text)
        for run in _BASE64.findall(text):
            for skipped in range(4):  # The bytes before it may look like base64 too.
                found |= markers_in(base64.b64decode(_whole_groups(run[skipped:])))
    return found


def search_files(folder, pattern="**/*"):
    """Yield each file's path with its markers."""
    for path in Path(folder).glob(pattern):
        with suppress(FileNotFoundError, IsADirectoryError):
            yield os.fspath(path), search_bytes(path.read_bytes().rstrip(b"\0") + bytes(64))


def _whole_groups(run):
    return run + b"A" * (-len(run) % 4)


def _decompressed(content):
    for match in _MAGIC_TO_ATTRIBUTES.finditer(content):
        start, decode = match.start() - _MAGIC_AT, _DECODERS.get(match[1][0] & 7)
        if start < 0 or decode is None:
            continue
        size_bytes = 12 + int.from_bytes(content[start + 8 : start + 12])
        if not _RECORDS_AT < size_bytes <= len(content) - start:
            continue
        batch = content[start : start + size_bytes]
        if crc32c(batch[_ATTRIBUTES_AT:]) == int.from_bytes(batch[_CRC_AT:_ATTRIBUTES_AT]):
            yield decode(batch[_RECORDS_AT:])
