"""The natural types of a topic's fields: numbers and times that JSON holds as text.

A field is *watched* if its values are collected as evidence, which costs time, and *converted* if
its column also gets the natural type. A field with a declared or specified type always is. A path
names a field; the items of a list or a map have the path of that list or map.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import types

from ottla.common.record.declared_types import TYPES_HEADER, Declaration, declared_types
from ottla.common.record.shapes import FORMATTED, TEXT
from ottla.common.record.tabular import HEADERS, OFFSET, PARTITION, RAW_VALUE
from ottla.common.schemas.codec.base import SchemaMismatchError, unexpected
from ottla.tables.batches import header_values
from ottla.tables.column_types import JSON, NULL, inner_types
from ottla.tables.engine import evaluate
from ottla.tables.evidence import TEXT_OR_TIME, Evidence
from ottla.tables.formats import Format
from ottla.tables.latest import has_captured_key
from ottla.tables.leaves import Path, leaves_of, with_leaf_types, with_leaves
from ottla.tables.text_types import UNQUOTED, TextType

type Groups = list[tuple[Format, Any]]
"""Formats, each with the numbers of its rows."""

TEXTS: Final = (pa.string(), JSON)
"""The types of columns that SQL compares as text."""

_LONG_NUMBER: Final = r"\s*-?[0.]*[1-9](\.?\d){14,}\.?[1-9]"


class Records:
    """What a raw table tells about the types of its values."""

    def __init__(self, raw: pa.Table, groups: Groups) -> None:
        self.raw, self._groups = raw, groups

    def place(self, row: int) -> str:
        """Describe where a record is."""
        return f"partition {self.raw[PARTITION][row]}, offset {self.raw[OFFSET][row]}"

    def declarations(self, path: Path) -> Iterator[tuple[str, Any]]:
        """Yield the declared types of a field, each with the numbers of its rows."""
        for kind, rows in self._groups:
            if name := kind.declared(path):
                yield name, rows
        for (fields, is_partial), rows in self._headers:
            found: Any = fields
            for step in path:
                found = found.get(step) if isinstance(found, dict) else None
                while isinstance(found, list):
                    (found,) = found
            if not isinstance(found, dict) and (found or not is_partial):
                yield found or TEXT, rows

    def declares_inside(self, name: str) -> bool:
        """Return whether a header declares a type within the objects of a field."""
        return any(_has_object(fields.get(name)) for (fields, _), _ in self._headers)

    @cached_property
    def _headers(self) -> list[tuple[Declaration, Any]]:
        if self.raw[HEADERS].null_count == len(self.raw):
            return []
        values = header_values(self.raw[HEADERS].combine_chunks(), TYPES_HEADER).dictionary_encode()
        numbers = values.indices.fill_null(-1).to_numpy()
        return [
            (fields, np.flatnonzero(numbers == number))
            for number, content in enumerate(values.dictionary.to_pylist())
            if (fields := declared_types(content)) is not None
        ]

    @cached_property
    def is_captured(self) -> bool:
        """Whether a record has a key like those of change capture."""
        return bool(pc.any(has_captured_key(self.raw)).as_py())

    def has_long_number(self, path: Path) -> bool:
        """Return whether the JSON of a field may have more digits than a float holds."""
        name = f'"{path[-1]}' if re.fullmatch(r"[\w -]+", path[-1], re.ASCII) else ""
        pattern = rf'{name}"\s*:(\s*\[([^"]*[,\[])?)?{_LONG_NUMBER}'
        return bool(pc.any(pc.match_substring_regex(self.raw[RAW_VALUE], pattern)).as_py())


class NaturalTypes:
    """See above. ``told`` has names of types by column, such as ``address.zip``."""

    def __init__(self, topic: str, told: Mapping[str, str], *, is_typed: bool) -> None:
        self._topic, self._told, self.is_typed = topic, told, is_typed
        self.watched: dict[Path, Evidence] = {}
        self.converted: set[Path] = set()
        """The fields that a query needs converted, apart from those that the user has asked for."""
        self.declared_maps: set[str] = set()
        """The fields with a map whose keys have declared types, and no specified one."""
        self._declared: set[Path] = set()
        """The fields for which a record declares another type than text."""
        self._long: set[Path] = set()
        """Decimals that floats would round. They are decoded as JSON text, and converted."""

    def watch(self, path: Path) -> Evidence:
        """Return the evidence of a field, and collect it from now on."""
        if path not in self.watched:
            self.watched[path] = Evidence(self._told_type(path))
        return self.watched[path]

    def forget(self) -> None:
        """Drop the evidence, because the values are decoded in another way from now on."""
        self.watched = {path: Evidence(each.told) for path, each in self.watched.items()}
        self._declared.clear()
        self._long.clear()

    def names_of(self, path: Path) -> tuple[str, str]:
        """Return the names under which the user can specify the type of a field."""
        return ".".join((self._topic, *path)), ".".join(path)

    def _told_type(self, path: Path) -> str | None:
        return next(filter(None, map(self._told.get, self.names_of(path))), None)

    def stored(self, fields: pa.StructType) -> pa.StructType:
        """Return the types in which learned fields are decoded."""
        if not self._long:
            return fields
        return with_leaf_types(fields, lambda path, kind: JSON if path in self._long else kind)

    def shown(self, stored: pa.StructType) -> pa.StructType:
        """Return the types that :meth:`convert` gives."""

        def change(path: Path, kind: pa.DataType) -> pa.DataType:
            return target.arrow if (target := self._target(path, kind)) else kind

        return with_leaf_types(stored, change) if self.watched else stored

    def relevant(self, stored: pa.StructType, records: Records) -> pa.StructType:
        """Note which fields the records declare, and return those that :meth:`observe` needs."""
        for field in stored:
            has_map = any(map(types.is_map, inner_types(field.type)))
            paths = (path for path, _ in leaves_of(field.type, (field.name,)))
            if (
                has_map
                and records.declares_inside(field.name)
                and not any(map(self._told_type, paths))
            ):
                self.declared_maps.add(field.name)
        names = set()
        for path, _ in leaves_of(stored):
            if any(name not in (TEXT, TEXT_OR_TIME) for name, _ in records.declarations(path)):
                self._declared.add(path)
            if self._is_watched(path):
                names.add(path[0])
        return pa.struct(field for field in stored if field.name in names)

    def observe(self, values: pa.StructArray, records: Records) -> None:
        """Collect the evidence in decoded values."""

        def visit(path: Path, leaf: pa.Array, rows: Any) -> pa.Array:
            if leaf.type == pa.float64() and self._is_long(path, records):
                self._long.add(path)
                self.watch(path)
            elif self._is_watched(path):
                self._observe(path, leaf, rows, records)
            return leaf

        with_leaves(values, visit)

    def convert(
        self, values: pa.StructArray, reject: Callable[[int, SchemaMismatchError], None]
    ) -> pa.StructArray:
        """Convert observed values. Only a type that the user has specified can reject a row."""

        def change(path: Path, leaf: pa.Array, rows: Any) -> pa.Array:
            if (target := self._target(path, leaf.type)) is None or target.arrow == leaf.type:
                return leaf
            result = target.convert(texts := _texts(leaf))
            is_absent = pc.or_(texts.is_null(), self.watched[path].is_missing(texts))
            is_lost = pc.and_not(result.is_null(), is_absent)
            for index in pc.indices_nonzero(is_lost).to_pylist():
                error = unexpected(target.name, texts[index].as_py())
                reject(int(rows[index]), error.inside(".".join(path)))
            return result

        return with_leaves(values, change)

    def doubts(self, path: Path) -> list[str]:
        """Return what may make the values of a watched field wrong, if it is converted."""
        name, evidence = ".".join(path), self.watched[path]
        if not self._is_converted(path) or (evidence.type is None and evidence.sorts_as_text):
            return []
        pairs = [evidence.two_spellings] if evidence.is_undeclared_number else []
        merges = [doubt_about_spellings(name, evidence, each) for each in pairs if each]
        return doubts_on_conversion(name, evidence) + (merges or doubts_on_order(name, evidence))

    def _is_converted(self, path: Path) -> bool:
        is_needed = path in self.converted or path in self._declared or path in self._long
        return self.is_typed or is_needed or self._told_type(path) is not None

    def _is_watched(self, path: Path) -> bool:
        return path in self.watched or self._is_converted(path)

    def _target(self, path: Path, kind: pa.DataType) -> TextType | None:
        if path not in self.watched or not self._is_converted(path):
            return None
        evidence = self.watched[path]
        target = evidence.type
        if kind in (*TEXTS, NULL) or evidence.told:
            return target
        is_declared = target and any(target.name[:7] == each[:7] for each in evidence.declared)
        return target if is_declared else None

    def _is_long(self, path: Path, records: Records) -> bool:
        told = self._told_type(path)
        names = [told] if told else [name for name, _ in records.declarations(path)]
        is_exact = told == TEXT or any(each.startswith("decimal") for each in names)
        return is_exact and records.has_long_number(path)

    def _observe(self, path: Path, leaf: pa.Array, rows: Any, records: Records) -> None:
        evidence = self.watch(path)
        for name, declaring in records.declarations(path):
            if name not in evidence.declared:
                # A record from before a column was added or changed does not make it text.
                is_text = name.startswith(TEXT)
                found = np.intersect1d(declaring, rows[_is_string(leaf)]) if is_text else declaring
                if len(found):
                    evidence.declared[name] = records.place(found[0])
        if leaf.type == pa.string():
            evidence.is_captured |= records.is_captured
        if leaf.type in TEXTS or evidence.declared or evidence.told:
            if self._is_converted(path) and evidence.is_undeclared and not evidence.are_integers:
                evidence.watch_spellings()
            evidence.add(_texts(leaf), lambda index: records.place(rows[index]))


def doubts_on_conversion(name: str, evidence: Evidence) -> list[str]:
    """Return the doubts about a column that is used with its natural type."""
    doubts = [
        f"in column {name}, {each}; {_remedy(name, evidence, effect)}"
        for each, effect in evidence.assumptions.items()
    ]
    return [doubt, *doubts] if (doubt := doubt_about(name, evidence)) else doubts


def doubts_on_order(name: str, evidence: Evidence) -> list[str]:
    """Return the doubt about a column of numbers that may be versions, if there is one."""
    if (version := evidence.possible_version) is None:
        return []
    return [
        (
            f"in column {name}, {version} may be a version or a number; "
            f"{_remedy(name, evidence, 'if it is a number')}"
        )
    ]


def doubt_about_spellings(name: str, evidence: Evidence, pair: str) -> str:
    """Return the doubt about two texts that look like one number."""
    return (
        f"in column {name}, {pair} are equal as values, but differ as text; "
        f"{_remedy(name, evidence, 'if they are equal')}"
    )


def _remedy(name: str, evidence: Evidence, effect: str) -> str:
    kind = evidence.type.name if evidence.type else "double"
    return (
        f'specify types={{"{name}": "{kind}"}} {effect}, or types={{"{name}": "text"}} if it is '
        "meant as text"
    )


def doubt_about(name: str, evidence: Evidence) -> str | None:
    """Return the doubt about a column that does not have the type that it seems to have."""
    if evidence.is_rounded:
        return (
            f"a decimal cannot hold all values of column {name}, such as {evidence.example()}; "
            f"{_remedy(name, evidence, 'to round them')}"
        )
    if (obstacle := evidence.obstacle) is None:
        return None
    steps = (each.replace('"', '""') for each in name.split("."))
    quoted = ".".join(each if each.isidentifier() else f'"{each}"' for each in steps)
    # A cast would turn a formatted value into null.
    shape = FORMATTED if evidence.odd_shape == FORMATTED else evidence.usual_shape
    conversion = {
        "local date": f"try_strptime({quoted}, '%d/%m/%Y') or another format",
        FORMATTED: "replace and a cast, or with strptime",
        "date": f"try_cast({quoted} as timestamptz)",
        "time": f"try_cast({quoted} as interval)",
    }.get(shape, f"try_cast({quoted} as double)")
    as_text = f'specify types={{"{name}": "text"}} if it is meant as text'
    if conversion.startswith("try_cast") and evidence.odd_shape == TEXT:
        remedy = f"{as_text}, or convert it in SQL with {conversion}, which makes such values null"
    else:
        remedy = f"convert it in SQL with {conversion}, or {as_text}"
    return f"column {name} is text, because {obstacle}; {remedy}"


def _has_object(declared: object) -> bool:
    return _has_object(declared[0]) if isinstance(declared, list) else isinstance(declared, dict)


def _texts(leaf: pa.Array) -> pa.Array:
    if leaf.type == JSON:
        return evaluate(UNQUOTED, leaf.storage)
    if types.is_binary(leaf.type) or types.is_duration(leaf.type):
        return evaluate("x::varchar", leaf)
    return leaf.cast(pa.string())


def _is_string(leaf: pa.Array) -> Any:
    if leaf.type not in TEXTS:
        return np.zeros(len(leaf), bool)
    found = pc.starts_with(leaf.storage, '"') if leaf.type == JSON else leaf.is_valid()
    return found.fill_null(fill_value=False).to_numpy(zero_copy_only=False)
