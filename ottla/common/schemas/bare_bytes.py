"""Separates the two ways in which records with the Avro schema ``"bytes"`` were written.

Confluent's serializers write the bytes bare, and so does Ottla. Release 0.3.0 wrote their length
first, and later ones did so for bytes that seem to begin with their length. No reader can tell
those apart. So the schema now gets a marked fingerprint when it is registered, and with that
another id than an earlier release gave it. Only records with an unmarked id get the old reading.
"""

import json
from contextlib import suppress
from typing import Final

from ottla.common.schemas.model import SchemaType
from ottla.model.registry import SchemaContent
from ottla.model.replacing import replace

MARK: Final = b"\xba\x2e\xb7\x7e\x5b\xa2\xeb\x17"
"""Replaces the beginning of a fingerprint."""

TEXT_BYTES_MAX: Final = 4_096
"""A longer schema is not examined."""


def is_marked(content: SchemaContent) -> bool:
    """Return whether all records of a schema have bare bytes."""
    return content.fingerprint.startswith(MARK)


def marked(content: SchemaContent) -> SchemaContent:
    """Return the schema ``"bytes"`` with the mark, and any other schema unchanged."""
    if content.schema_type != SchemaType.AVRO or content.size_bytes > TEXT_BYTES_MAX:
        return content
    kind = None
    with suppress(ValueError, RecursionError):  # Avro may have comments.
        kind = json.loads(content.text)
    if isinstance(kind, dict) and "logicalType" not in kind:
        kind = kind.get("type")
    if kind != "bytes":
        return content
    return replace(content, fingerprint=MARK + without_mark(content.fingerprint))


def without_mark(fingerprint: bytes) -> bytes:
    """Return the part of a fingerprint that is the same with and without the mark."""
    return fingerprint[len(MARK) :]
