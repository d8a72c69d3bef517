"""Recognises input that is not what ``ottla produce`` would read it as, by its name or start."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import PurePath
from typing import Final

from ottla.cli.records.csv_layout import DELIMITERS
from ottla.cli.records.json_records import spans_lines

SIGNATURE_BYTES: Final = 512
SAMPLE_LINES: Final = 20

_NOT_TEXT: Final = {
    rb"\x1f\x8b": "is compressed with gzip twice; decompress it first",
    rb"(?s).{256}\0ustar": "is a tar archive; unpack it first",
    rb"\x28\xb5\x2f\xfd": "is compressed with zstd; decompress it first",
    rb"BZh[1-9]1AY&SY": "is compressed with bzip2; decompress it first",
    rb"\xfd7zXZ\0": "is compressed with xz; decompress it first",
    rb"\x04\x22\x4d\x18": "is compressed with lz4; decompress it first",
    rb"PK\x03\x04": "is a spreadsheet or a ZIP archive; save it as CSV, or unpack it first",
    rb"7z\xbc\xaf|Rar!\x1a": "is an archive; unpack it first",
    rb"\xd0\xcf\x11\xe0": "is an Excel workbook; save it as CSV first",
    rb"PAR1\x15": "is a Parquet file; read it with --parquet",
    rb"ARROW1\0": "is an Arrow file; convert it to CSV or JSON lines first",
    rb"Obj\x01": "is an Avro container; convert it to JSON lines first",
    rb"SQLite format 3\0": "is an SQLite database; export a table as CSV first",
    rb"%PDF-\d|\x89PNG|\xff\xd8\xff|GIF8[79]a|\{\\rtf1": "is a document or a picture, not lines",
}
_UNMARKED_UTF_16: Final = re.compile(rb"([\t\r\n -~]\0){8}|(\0[\t\r\n -~]){8}")
_MARKUP: Final = re.compile(rb"\s*<(\?xml|!doctype|html)\b", re.IGNORECASE)
_OPEN_MARKUP: Final = re.compile(rb"(\s*<[?!A-Za-z][^<>]*(?<!/)>)+\s*")
_JSON_OBJECT: Final = re.compile(rb'\s*(\[\s*)?\{\s*"[^"]*"\s*:')
_COLUMN_NAME: Final = re.compile(r'"?[^\W\d][\w .]*"?')
_DOCUMENT_SUFFIXES: Final = {".yaml": "YAML", ".yml": "YAML", ".toml": "TOML"}
_AS_LINES: Final = "or send each line as a record with --input-format lines"


def suffix_of(name: str) -> str:
    """Return the suffix that tells a file's format, such as ``.csv`` for ``a.CSV.gz``."""
    return PurePath(re.sub(r"\.gz(ip)?$", "", name.lower())).suffix


def why_not_text(head: bytes) -> str | None:
    """Return what a file with these first bytes is; the text continues its name."""
    return next((problem for sign, problem in _NOT_TEXT.items() if re.match(sign, head)), None)


def is_unmarked_utf16(head: bytes) -> bool:
    """Return whether a file with these first bytes is UTF-16 without a byte order mark."""
    return _UNMARKED_UTF_16.match(head) is not None


def why_not_lines(lines: Sequence[bytes], suffix: str) -> str | None:
    """Return why these first lines are parts of one document; the text continues "line 1"."""
    if spans_lines(lines):
        return (
            "begins a JSON value that spans several lines; read it with --input-format json, "
            f"{_AS_LINES}"
        )
    kind = _DOCUMENT_SUFFIXES.get(suffix)
    first, *others = [line for line in lines if line.strip()] or [b""]
    # Some logs have one whole document per line.
    if others and _OPEN_MARKUP.fullmatch(first) and others[0].lstrip().startswith(b"<"):
        kind = "XML or HTML"
    return kind and f"begins a document in {kind}; convert it to JSON or CSV, {_AS_LINES}"


def why_not_csv(lines: Sequence[bytes]) -> str | None:
    """Return why these first lines are not a table; the text continues "line 1"."""
    start = b"".join(lines[:3])
    if _JSON_OBJECT.match(start):
        return "is JSON, not CSV; read it with --input-format json"
    return "is XML or HTML, not CSV; save it as CSV first" if _MARKUP.match(start) else None


def looks_like_a_table(lines: Sequence[bytes]) -> bool:
    """Return whether the first line could name the columns of those that follow."""
    header, *rows = [line.decode(errors="replace") for line in lines] or [""]
    return any(
        delimiter in header
        and all(map(_COLUMN_NAME.fullmatch, header.split(delimiter)))
        and all(row.count(delimiter) >= header.count(delimiter) for row in rows if row)
        for delimiter in DELIMITERS * any(rows)
    )
