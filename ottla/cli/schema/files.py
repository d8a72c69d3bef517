"""Reads a schema from a file, as editors save it."""

import json
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

import click

from ottla.cli.failure import CommandError
from ottla.common.config.text import NotTextError, decode_text
from ottla.common.schemas.model import SCHEMA_BYTES_MAX, SchemaType

STANDARD_INPUT: Final = "-"

FILE_BYTES_MAX: Final = 4 * SCHEMA_BYTES_MAX
"""The largest schema in UTF-32."""

_TYPES: Final = {
    ".avsc": SchemaType.AVRO,
    ".avro": SchemaType.AVRO,
    ".proto": SchemaType.PROTOBUF,
    ".json": SchemaType.JSON,
    ".jsonschema": SchemaType.JSON,
}
_NAMED_AVRO_TYPES: Final = ("record", "enum", "fixed", "error")
"""No JSON Schema has one of these as its type."""


class InvalidSchemaFileError(CommandError):
    """A file has no valid schema."""

    exit_code = 4


class SchemaFile(NamedTuple):
    """The arguments that specify a schema."""

    path: str
    type: str | None = None
    references: Sequence[tuple[str, str, int | str]] = ()
    """Name, subject and version, which may be ``latest``."""

    @property
    def name(self) -> str:
        """What messages call it."""
        return "standard input" if self.path == STANDARD_INPUT else self.path

    def read(self, default_type: SchemaType | None = None) -> tuple[SchemaType, str]:
        """Return its type, and its text without a byte order mark and with Unix line ends."""
        try:
            text = decode_text(self._content())
        except NotTextError as error:
            raise InvalidSchemaFileError(f"{self.name} {error}") from None
        if not text.strip():
            raise InvalidSchemaFileError(f"{self.name} is empty; specify a file with a schema")
        return self._type_of(text, default_type), text.replace("\r\n", "\n").replace("\r", "\n")

    def _content(self) -> bytes:
        try:
            if self.path == STANDARD_INPUT:
                content = sys.stdin.buffer.read(FILE_BYTES_MAX + 1)
            else:
                with Path(self.path).open("rb") as file:
                    content = file.read(FILE_BYTES_MAX + 1)
        except OSError as error:
            raise CommandError(f"cannot read {self.name}: {error.strerror}") from None
        if len(content) > FILE_BYTES_MAX:
            raise InvalidSchemaFileError(
                f"{self.name} is larger than a schema may be ({SCHEMA_BYTES_MAX} bytes); split it "
                "into schemas that refer to each other"
            )
        return content

    def _type_of(self, text: str, default: SchemaType | None) -> SchemaType:
        if self.type is not None:
            return SchemaType(self.type.upper())
        found = _TYPES.get(Path(self.path).suffix.lower(), default)
        if found is None:
            raise click.UsageError(
                f"the format of {self.name} is unknown; specify --type, or use a file that ends "
                "in .avsc, .proto or .json",
                click.get_current_context(silent=True),
            )
        return SchemaType.AVRO if found is SchemaType.JSON and _is_avro(text) else found


def _is_avro(text: str) -> bool:
    try:
        document = json.loads(text)
    except ValueError, RecursionError:
        return False
    if isinstance(document, dict):
        return document.get("type") in _NAMED_AVRO_TYPES
    return isinstance(document, str | list)  # a primitive type, or a union
