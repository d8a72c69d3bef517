"""Reads and writes the JSON text of Avro schemas and JSON schemas."""

import json
from collections.abc import Hashable
from typing import Any, Final

from ottla.common.schemas.errors import InvalidSchemaError, SchemaLimitError, abbreviated

type Json = Any

JSON_DEPTH_MAX: Final = 100
"""The nesting of objects and arrays in a schema. The libraries recurse for each level."""


def load(text: str, *, allow_nan: bool) -> Json:
    """Parse a schema's text; raises :exc:`InvalidSchemaError`."""
    too_deep = SchemaLimitError(
        f"the schema has more than {JSON_DEPTH_MAX} levels of objects and arrays; define nested "
        "types separately, and refer to them"
    )
    try:
        document = json.loads(text)
        # Python also accepts lone surrogates and infinite numbers, which cannot be sent on.
        json.dumps(document, ensure_ascii=False, allow_nan=allow_nan).encode()
    except RecursionError:
        raise too_deep from None
    except ValueError as error:
        raise InvalidSchemaError(f"the schema is not valid JSON: {error}") from None
    level = [document]
    for _ in range(JSON_DEPTH_MAX + 1):
        containers = [value for value in level if isinstance(value, dict | list)]
        if not containers:
            return document
        level = [
            child
            for value in containers
            for child in (value.values() if isinstance(value, dict) else value)
        ]
    raise too_deep


def compact(document: Json, *, sort_keys: bool = False) -> str:
    """Return JSON without white space."""
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False, sort_keys=sort_keys)


def value_key(value: Json) -> Hashable:
    """Return a key that is equal for the values that JSON Schema equates."""
    if isinstance(value, dict):
        return frozenset((name, value_key(one)) for name, one in value.items())
    if isinstance(value, list):
        return ("array", *map(value_key, value))
    return ("boolean", value) if isinstance(value, bool) else value


def quoted(value: Json) -> str:
    """Return a value as JSON, for an error message."""
    return abbreviated(json.dumps(value, ensure_ascii=False))
