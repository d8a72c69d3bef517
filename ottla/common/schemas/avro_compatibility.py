"""Whether one Avro schema can read the data of another, by Avro's rules of schema resolution.

``avro.compatibility`` cannot name a field inside a union, where most nested records are, so the
rules are applied here; tests compare the verdicts. Two rules are stricter than the library's: an
invalid default does not count, and a logical type must not change the meaning of a stored value.
"""

from collections import deque
from collections.abc import Iterator
from typing import Final

from ottla.common.schemas.avro_schema import ELEMENTS, AvroSchema
from ottla.common.schemas.direction import Direction
from ottla.common.schemas.errors import abbreviated
from ottla.common.schemas.json_text import Json, quoted
from ottla.common.schemas.model import Incompatibility

_PROMOTIONS: Final = {
    "int": ("long", "float", "double"),
    "long": ("float", "double"),
    "float": ("double",),
    "string": ("bytes",),
    "bytes": ("string",),
}
_NAMED: Final = ("record", "enum", "fixed")
_INTEGER_BITS: Final = {"int": 32, "long": 64}
_DEFAULT_TYPES: Final[dict[str, tuple[type, ...]]] = {
    "null": (type(None),),
    "boolean": (bool,),
    "int": (int,),
    "long": (int,),
    "float": (int, float),
    "double": (int, float),
    "array": (list,),
    "map": (dict,),
    "record": (dict,),
}
"""The JSON types of a default; for all other Avro types, it is a string."""


def incompatibilities(
    reader: AvroSchema, writer: AvroSchema, direction: Direction
) -> Iterator[Incompatibility]:
    """Yield the reasons why ``reader`` cannot read everything that ``writer`` allows."""
    return _Comparison(reader, writer, direction).run()


def added_logical_types(new: AvroSchema, old: AvroSchema) -> list[str]:
    """Describe each logical type that gives old values a meaning, which Avro's rules accept."""
    comparison = _Comparison(new, old, Direction.BACKWARD)
    deque(comparison.run(), maxlen=0)
    return comparison.added_logical_types


def _short_name(node: Json) -> str:
    name: str = node["name"]
    return name.rpartition(".")[2]


def _described(node: Json) -> str:
    kind: str = node["type"]
    return abbreviated(f"{kind} {node['name']}") if kind in _NAMED else kind


class _Union:
    """The branches of a reader's type, by what they read."""

    def __init__(self, branches: list[Json]) -> None:
        self.branches = branches
        self._exact: dict[tuple[str, str | None], int] = {}
        self._by_alias: dict[tuple[str, str], int] = {}
        self._by_short_name: dict[tuple[str, str], int] = {}
        for index, branch in enumerate(branches):
            kind = branch["type"]
            self._exact[kind, branch["name"] if kind in _NAMED else None] = index
            if kind in _NAMED:
                self._by_short_name.setdefault((kind, _short_name(branch)), index)
                for alias in branch.get("aliases", ()):
                    self._by_alias.setdefault((kind, alias.removeprefix(".")), index)

    def reader_of(self, writer: Json) -> Json:
        """Return the writer's own type, or else the first that matches; ``None`` if none does."""
        kind = writer["type"]
        if (
            exact := self._exact.get((kind, writer["name"] if kind in _NAMED else None))
        ) is not None:
            return self.branches[exact]
        found = [self._exact.get((wider, None)) for wider in _PROMOTIONS.get(kind, ())]
        if kind in _NAMED:
            found.append(self._by_alias.get((kind, writer["name"])))
            found.append(self._by_short_name.get((kind, _short_name(writer))))
        first = min((index for index in found if index is not None), default=None)
        return None if first is None else self.branches[first]


def _is_valid_default(schema: AvroSchema, node: Json, value: Json) -> bool:
    node = schema.definition(node)
    if isinstance(node, list):
        return any(_is_valid_default(schema, branch, value) for branch in node)
    kind = node["type"]
    if type(value) not in _DEFAULT_TYPES.get(kind, (str,)):
        return kind in ("float", "double") and value in ("NaN", "Infinity", "-Infinity")
    if kind == "record":
        return all(
            _is_valid_default(schema, field["type"], value[field["name"]])
            if field["name"] in value
            else "default" in field and _is_valid_default(schema, field["type"], field["default"])
            for field in node["fields"]
        )
    if key := ELEMENTS.get(kind):
        elements = value.values() if kind == "map" else value
        return all(_is_valid_default(schema, node[key], element) for element in elements)
    if bits := _INTEGER_BITS.get(kind):
        return bool(-(2 ** (bits - 1)) <= value < 2 ** (bits - 1))
    return value in node["symbols"] if kind == "enum" else True


class _Comparison:
    """Visits each pair of types once, so recursive types terminate."""

    def __init__(self, reader: AvroSchema, writer: AvroSchema, direction: Direction) -> None:
        self._reader = reader
        self._writer = writer
        self._direction = direction
        self._pending: deque[tuple[Json, Json, str]] = deque([(reader.root, writer.root, "")])
        self._visited: set[tuple[str, str]] = set()
        self.added_logical_types: list[str] = []

    def run(self) -> Iterator[Incompatibility]:
        while self._pending:
            read, written, path = self._pending.popleft()
            union = _Union([self._reader.definition(one) for one in _branches(read)])
            for one in _branches(written):
                writer = self._writer.definition(one)
                place = path or (_short_name(writer) if writer["type"] in _NAMED else "(root)")
                if (reader := union.reader_of(writer)) is not None:
                    yield from self._compare(reader, writer, place)
                else:
                    yield self._mismatch(union.branches, writer, place)

    def _mismatch(self, branches: list[Json], writer: Json, path: str) -> Incompatibility:
        direction, written = self._direction, _described(writer)
        expected = abbreviated(" or ".join(map(_described, branches))) or "an empty union"
        remedy = f"keep {written} as the type or as a branch of a union"
        if promotions := _PROMOTIONS.get(writer["type"]):
            remedy += f", or use {' or '.join(promotions)}"
        elif writer["type"] in _NAMED and any(one["type"] == writer["type"] for one in branches):
            remedy += f', or add {quoted(writer["name"])} to the "aliases" of the renamed type'
        return direction.problem(
            path,
            f"{direction.writer} writes {written}, but {direction.reader} reads only {expected}",
            remedy,
            f"keep the type {expected}, and add a new field for {written}",
        )

    def _compare(self, reader: Json, writer: Json, path: str) -> Iterator[Incompatibility]:
        kind = reader["type"]
        if kind in _NAMED:
            if (pair := (reader["name"], writer["name"])) in self._visited:
                return
            self._visited.add(pair)
        yield from self._logical_types(reader, writer, path)
        if key := ELEMENTS.get(kind):
            self._pending.append((reader[key], writer[key], f"{path}[]"))
        elif kind == "record":
            yield from self._fields(reader, writer, path)
        elif kind == "enum" and "default" not in reader:
            yield from self._symbols(reader, writer, path)
        elif kind == "fixed" and reader["size"] != writer["size"]:
            old, new = self._direction.old_and_new(reader["size"], writer["size"])
            yield self._direction.problem(
                path, f"the size changed from {old} to {new} bytes", f"keep the size {old}"
            )

    def _logical_types(self, reader: Json, writer: Json, path: str) -> Iterator[Incompatibility]:
        if "logicalType" not in reader:
            return
        if "logicalType" not in writer:
            self.added_logical_types.append(
                f"{abbreviated(path)}: old values of the type {_described(writer)} are read as "
                f"{_logical_type(reader)}, which they may not be; unless all are, add a new field"
            )
            return
        read, written = _logical_type(reader), _logical_type(writer)
        is_wider_decimal = (
            reader["logicalType"] == writer["logicalType"] == "decimal"
            and reader.get("scale", 0) == writer.get("scale", 0)
            and type(reader.get("precision")) is type(writer.get("precision")) is int
            and reader["precision"] > writer["precision"]
        )
        if read != written and not is_wider_decimal:
            old, new = self._direction.old_and_new(read, written)
            yield self._direction.problem(
                path,
                f"the logical type changed from {old} to {new}, so values would be misread",
                f"keep {old}, and add a new field for {new}",
            )

    def _symbols(self, reader: Json, writer: Json, path: str) -> Iterator[Incompatibility]:
        direction = self._direction
        if missing := sorted(set(writer["symbols"]) - set(reader["symbols"])):
            yield direction.problem(
                path,
                f"{_described(reader)} lacks the symbols {quoted(missing)} in {direction.reader}",
                'keep these symbols, or give the enum a "default"',
                'first register a version in which the enum has a "default", then add symbols',
            )

    def _fields(self, reader: Json, writer: Json, path: str) -> Iterator[Incompatibility]:
        direction = self._direction
        written = {field["name"]: field for field in writer["fields"]}
        for field in reader["fields"]:
            place = abbreviated(f"{path}.{field['name']}")
            names = [name for name in (field["name"], *field.get("aliases", ())) if name in written]
            if names:
                # Libraries differ in whether the name or an alias takes precedence.
                self._pending.extend((field["type"], written[one]["type"], place) for one in names)
            elif "default" not in field:
                yield direction.problem(
                    place,
                    f"the field is missing in {direction.writer}, and has no default in "
                    f"{direction.reader}",
                    'give it a "default" or, if it was renamed, list its old name in "aliases"',
                    'keep the field, or first register a version in which it has a "default"',
                )
            elif not _is_valid_default(self._reader, field["type"], field["default"]):
                yield direction.problem(
                    place,
                    f"the field is missing in {direction.writer}, and its default "
                    f"{quoted(field['default'])} in {direction.reader} does not match its type",
                    'use a default of that type; null needs a union such as ["null", "string"]',
                    "keep the field, or first register a version in which its default is valid",
                )


def _branches(node: Json) -> list[Json]:
    return node if isinstance(node, list) else [node]


def _logical_type(node: Json) -> str:
    if node["logicalType"] == "decimal":
        return abbreviated(f"decimal({node.get('precision')}, {node.get('scale', 0)})")
    return abbreviated(node["logicalType"])
