"""The codec of JSON Schema: the body is JSON.

Only encoding validates. A schema's patterns can take exponential time, and a reader that is shown
invalid data is better off than one that is shown nothing.
"""

import json
import re
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Any, Final

import msgspec

from ottla.common.schemas import parsing
from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import (
    VALUE_BYTES,
    Budget,
    Codec,
    DecodingLimitError,
    Read,
    SchemaMismatchError,
    Write,
)
from ottla.common.schemas.codec.json_values import json_reader, write_json
from ottla.common.schemas.codec.reviewing import write_tolerant_json
from ottla.common.schemas.errors import VALIDATION_ERRORS, InvalidSchemaError, abbreviated
from ottla.common.schemas.model import ResolvedSchema, SchemaType
from ottla.model.wording import why_invalid

REASON_CHARACTERS_MAX: Final = 300
"""The validator's messages quote the whole value."""


class JsonCodec:
    """See :class:`~ottla.common.schemas.codec.base.Codec`."""

    type: Final = SchemaType.JSON

    def __init__(self, schema: ResolvedSchema) -> None:
        self._schema = schema

    def decode(self, body: bytes) -> object:
        return parse_json(body)

    def to_json(self, body: bytes, size_max_bytes: int | None = None) -> bytes:
        Budget(body, size_max_bytes).spend(VALUE_BYTES * sum(map(body.count, (b",", b"[", b"{"))))
        parse_json(body)
        return msgspec.json.format(body, indent=-1)  # numbers keep their spelling

    def encode(self, value: object) -> bytes:
        try:
            return self.from_json(write_json(value))
        except SchemaMismatchError:
            raise
        except (TypeError, ValueError, RecursionError) as error:
            raise _not_json(error) from None

    def writer(self, cls: Any, *, is_key: bool = False) -> Write:  # noqa: ARG002
        return lambda value: self.from_json(write_json(value, is_key=is_key))

    def tolerant_writer(self, cls: Any, *, is_key: bool = False) -> Write:
        if cls is None:
            return self.from_json
        return lambda value: self.from_json(write_tolerant_json(value, is_key=is_key))

    def reader(self, kind: object, versions: Sequence[Codec] | None = ()) -> Read:  # noqa: ARG002
        """Of a union, the class that has the schema's title is read."""
        members = shapes.members_of(shapes.shape_of(kind))
        if len(members) > 1 and isinstance(document := json.loads(self._schema.schema.text), dict):
            title = document.get("title")
            named = [each for each in members if each.cls and each.cls.__name__ == title]
            kind = named[0].annotation if len(named) == 1 else kind
        return json_reader(kind)

    def from_json(self, text: bytes) -> bytes:
        value = parse_json(text)
        try:
            errors = list(self._validator.iter_errors(value))
        except RecursionError:
            raise DecodingLimitError("the value is nested too deeply to be validated") from None
        except VALIDATION_ERRORS as error:
            what = "a pattern or number"
            if isinstance(error, re.error):
                what = f"the pattern {abbreviated(str(error.pattern))}"
            raise InvalidSchemaError(
                f"values cannot be validated, because Python cannot evaluate {what} of the schema "
                f"({error}); register a version without it"
            ) from None
        if not errors:
            return text.strip()
        from jsonschema.exceptions import best_match  # noqa: PLC0415 -- decoding does not need it

        best = best_match(errors)
        mismatch = SchemaMismatchError(best.message[:REASON_CHARACTERS_MAX])
        for step in reversed(best.absolute_path):
            mismatch.inside(step)
        raise mismatch

    @cached_property
    def _validator(self) -> Any:
        return parsing.parse_json(self._schema)


def parse_json(text: bytes, parse_float: Callable[[str], object] | None = None) -> object:
    """Return the value of JSON text; raises :exc:`SchemaMismatchError`."""
    try:
        if parse_float is None:
            return msgspec.json.decode(text)
        return json.loads(text.decode(), parse_float=parse_float)
    except RecursionError:
        raise DecodingLimitError("the JSON is nested too deeply") from None
    except (ValueError, ArithmeticError) as error:
        raise SchemaMismatchError(f"the data is not valid JSON ({error})") from None


def json_of(value: object) -> bytes:
    """Return a value as JSON text; raises :exc:`SchemaMismatchError`."""
    try:
        return msgspec.json.encode(value)
    except (TypeError, ValueError, RecursionError) as error:
        raise _not_json(error) from None


def _not_json(error: Exception) -> SchemaMismatchError:
    return SchemaMismatchError(f"the value cannot be written as JSON ({why_invalid(error)})")
