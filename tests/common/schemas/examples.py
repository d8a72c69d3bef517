"""Small Avro schemas for the tests of tools."""

import json

from ottla.common.schemas.model import Schema, SchemaType


def record(name="Order", /, *, references=(), **fields):
    """A field is its type, or a dictionary with its type and more."""
    listed = [
        {"name": key, **(each if isinstance(each, dict) else {"type": each})}
        for key, each in fields.items()
    ]
    text = json.dumps({"type": "record", "name": name, "fields": listed})
    return Schema(SchemaType.AVRO, text, tuple(references))


OPTIONAL = {"type": "string", "default": ""}
