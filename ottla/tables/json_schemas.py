"""The columns that a JSON Schema declares.

Readers do not validate, and most schemas allow further fields. So records can still widen these
columns, and whatever the schema leaves open is learned from them.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

import pyarrow as pa
from referencing.exceptions import Unresolvable

from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.json_schema import JsonSchema
from ottla.common.schemas.model import ResolvedSchema
from ottla.tables.column_types import DEPTH_MAX, FIELDS_MAX, NULL
from ottla.tables.evidence import TEXT_OR_TIME
from ottla.tables.evolution import TYPES_MAX
from ottla.tables.formats import Json
from ottla.tables.leaves import Path

type _Part = tuple[Any, Any, tuple[int, ...]]
"""A schema, the resolver of its references, and the ids of the schemas that led to it."""

_SCALARS: Final = {
    "boolean": pa.bool_(),
    "integer": pa.int64(),
    "number": pa.float64(),
    "string": pa.string(),
}
_FORMATS: Final = {"date": "date", "decimal": "decimal", "duration": "interval", "uuid": "uuid"}


class DescribedJson(Json):
    """The format of JSON with a schema. It also has the fields of the newer ``versions``.

    Unless ``is_typed``, a ``number`` is an integer until a value is not, as without a schema.
    """

    def __init__(self, versions: Sequence[ResolvedSchema], *, is_typed: bool) -> None:
        self._scalars = _SCALARS if is_typed else _SCALARS | {"number": pa.int64()}
        self._declared: dict[Path, str] = {}
        self._parts_left = TYPES_MAX
        roots: list[_Part] = []
        with suppress(InvalidSchemaError, RecursionError):  # the values are JSON all the same
            roots += ((each.documents[0], each.resolver, ()) for each in map(JsonSchema, versions))
            if pa.types.is_struct(kind := self._type(roots, ())):
                self.kind = kind
            titles = (each["title"] for each, _, _ in self._branches(*roots[0]) if "title" in each)
            self.name = next(titles, None)

    def declared(self, path: Path) -> str | None:
        return self._declared.get(path)

    def _type(self, parts: list[_Part], path: Path) -> pa.DataType:
        names: set[str] = set()
        formats: set[str] = set()
        fields: dict[str, list[_Part]] = defaultdict(list)
        items: list[_Part] = []
        for node, resolver, above in (each for part in parts for each in self._branches(*part)):
            named = node.get("type", "object" if "properties" in node else [])
            names.update(own := [named] if isinstance(named, str) else named)
            if "string" in own:
                formats.add(_FORMATS.get(node.get("format"), TEXT_OR_TIME))
            for name, inner in node.get("properties", {}).items():
                fields[name].append((inner, resolver, above))
            items.append((node.get("items"), resolver, above))
        names -= {"null", "integer"} if "number" in names else {"null"}
        if names == {"string"} and len(formats) == 1:
            self._declared[path] = formats.pop()
        if names == {"number", "string"}:  # pydantic describes a decimal so
            self._declared[path] = "decimal"
        if len(names) != 1 or len(path) >= DEPTH_MAX:
            return NULL
        if names == {"object"} and 0 < len(fields) <= FIELDS_MAX:
            return pa.struct({n: self._type(each, (*path, n)) for n, each in fields.items()})
        if names == {"array"}:
            return pa.list_(self._type(items, path))
        return self._scalars.get(names.pop(), NULL)

    def _branches(self, node: Any, resolver: Any, above: tuple[int, ...]) -> Iterator[_Part]:
        """Yield a schema and all others that describe the same value, without recursion."""
        self._parts_left -= 1
        if not isinstance(node, dict) or id(node) in above or self._parts_left < 0:
            return
        above = (*above, id(node))
        yield node, resolver, above
        if "$ref" in node:
            with suppress(Unresolvable):
                found = resolver.lookup(node["$ref"])
                yield from self._branches(found.contents, found.resolver, above)
        listed = (each for word in ("allOf", "anyOf", "oneOf") for each in node.get(word, ()))
        for each in (*listed, node.get("then"), node.get("else")):
            if each:
                yield from self._branches(each, resolver, above)
