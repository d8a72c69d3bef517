"""Parses Avro schemas, and writes them in a form that does not depend on spelling.

Parsing flattens a schema: every record, enum and fixed type goes into one table under its full
name, and is replaced by that name. Writing defines each type again at its first use. Unlike Avro's
Parsing Canonical Form, the result keeps defaults, logical types, documentation and custom
attributes, because a reader can observe them.

An invalid default is accepted, because existing registries hold many; comparison ignores it.
So is what only Avro for Java accepts, such as comments, or a type that is used before its
definition. Such a schema is stored in the canonical form, which every library reads.
"""

import re
import warnings
from typing import Final

import avro.errors
import avro.name
import avro.schema

from ottla.common.schemas.errors import InvalidSchemaError, abbreviated, in_reference
from ottla.common.schemas.json_text import Json, compact, load, quoted
from ottla.common.schemas.model import ResolvedSchema

PRIMITIVES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
ELEMENTS: Final = {"array": "items", "map": "values"}
"""The attribute that holds the type of a container's elements."""

_NAMED: Final = ("record", "error", "enum", "fixed")
_NAME: Final = re.compile(r"[^\W\d]\w*")
_STRING_OR_COMMENT: Final = re.compile(
    r'("(?:[^"\\]|\\.)*+"?)|//[^\n\r]*|/\*.*?(?:\*/|(\Z))', re.DOTALL
)
_ATTRIBUTE_ORDER: Final = ("name", "namespace", "type", "doc")


class AvroSchema:
    """A valid Avro schema."""

    def __init__(self, schema: ResolvedSchema) -> None:
        """Parse it; raises :exc:`InvalidSchemaError`."""
        self.types: dict[str, Json] = {}
        for name, dependency in schema.dependencies:
            with in_reference(name):
                _Flattener(self.types).read(dependency.text)
        self._referenced = frozenset(self.types)
        flattener = _Flattener(self.types)
        self.root = flattener.read(schema.schema.text)
        self.parsed = _parse_with_library(self._expand(self.root, "", set(), normalize=False))
        is_portable = flattener.is_portable
        self.text = schema.schema.text if is_portable else self.canonical_text(normalize=False)

    def serialized(self) -> str:
        """Return the schema with the types of its references written out."""
        return compact(self._expand(self.root, "", set(), normalize=False))

    def canonical_text(self, *, normalize: bool) -> str:
        """Return the schema in one spelling; ``normalize`` also sorts aliases."""
        return compact(self._expand(self.root, "", set(self._referenced), normalize=normalize))

    def definition(self, node: Json) -> Json:
        """Return a flattened type as an object, or as a list if it is a union."""
        if isinstance(node, str):
            return {"type": node} if node in PRIMITIVES else self.types[node]
        return node

    def _expand(self, node: Json, namespace: str, defined: set[str], *, normalize: bool) -> Json:
        if isinstance(node, list):
            return [self._expand(one, namespace, defined, normalize=normalize) for one in node]
        if isinstance(node, str):
            if node in PRIMITIVES or node in defined:
                return node
            defined.add(node)
            own_namespace, _, name = node.rpartition(".")
            node = {**self.types[node], "name": name}
            if own_namespace != namespace:
                node["namespace"] = namespace = own_namespace
        result = _ordered(node, normalize=normalize)
        if key := ELEMENTS.get(node["type"]):
            result[key] = self._expand(node[key], namespace, defined, normalize=normalize)
        elif node["type"] == "record":
            result["fields"] = [_ordered(field, normalize=normalize) for field in node["fields"]]
            for field in result["fields"]:
                field["type"] = self._expand(field["type"], namespace, defined, normalize=normalize)
                if field.get("order") == "ascending":
                    del field["order"]
        return result


def _ordered(attributes: dict[str, Json], *, normalize: bool) -> dict[str, Json]:
    """Return a copy with the attributes in a fixed order."""
    result: dict[str, Json] = {
        key: attributes[key] for key in _ATTRIBUTE_ORDER if key in attributes
    }
    result |= {key: _with_sorted_keys(attributes[key]) for key in sorted(attributes)}
    if normalize and _is_list_of_strings(result.get("aliases")):
        result["aliases"] = sorted(set(result["aliases"]))
    return result


def _with_sorted_keys(value: Json) -> Json:
    if isinstance(value, dict):
        return {key: _with_sorted_keys(value[key]) for key in sorted(value)}
    return [_with_sorted_keys(one) for one in value] if isinstance(value, list) else value


def _is_list_of_strings(value: Json) -> bool:
    return isinstance(value, list) and all(isinstance(one, str) for one in value)


def _invalid(path: str, problem: str) -> InvalidSchemaError:
    return InvalidSchemaError(f"{abbreviated(path)}: {problem}" if path else problem)


def _checked_name(name: Json, path: str) -> str:
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise _invalid(
            path,
            f"{quoted(name)} is not a valid Avro name; use letters, digits and underscores, and "
            "do not start with a digit",
        )
    return name


def _checked_aliases(node: Json, path: str) -> list[str]:
    aliases: list[str] = node.get("aliases", [])
    if not _is_list_of_strings(aliases):
        raise _invalid(path, f'"aliases" is {quoted(aliases)}; specify a list of names')
    return aliases


def _without_comment(match: re.Match[str]) -> str:
    is_comment = match[1] is None and match[2] is None  # One without an end remains an error.
    return re.sub(r"\S", " ", match[0]) if is_comment else match[0]


def _full_name(name: str, namespace: str) -> str:
    return name.removeprefix(".") if "." in name or not namespace else f"{namespace}.{name}"


class _Flattener:
    """Checks one schema's structure, and adds its named types to a table."""

    def __init__(self, types: dict[str, Json]) -> None:
        self._types = types
        self._defined_here: set[str] = set()
        self._used_early: dict[str, tuple[str, str]] = {}
        self.is_portable = True

    def read(self, text: str) -> Json:
        """Return the flattened schema of a text."""
        plain = _STRING_OR_COMMENT.sub(_without_comment, text)
        root = self.flatten(load(plain, allow_nan=True), "", "")
        for full_name, (name, path) in self._used_early.items():
            if full_name not in self._types:
                raise _invalid(
                    path,
                    f"the type {quoted(name)} is not defined; define it, add a reference to its "
                    f"schema, or use one of {', '.join(PRIMITIVES)}",
                )
        self.is_portable &= plain == text and not self._used_early
        return root

    def flatten(self, node: Json, namespace: str, path: str) -> Json:
        if isinstance(node, str):
            return self._known_type(node, namespace, path)
        if isinstance(node, list):
            return self._union(node, namespace, path)
        if not isinstance(node, dict) or not isinstance(kind := node.get("type"), str):
            raise _invalid(
                path,
                f"{quoted(node)} is not an Avro type; specify a type's name, a list for a union, "
                'or an object whose "type" is a string',
            )
        nullable = ("logicalType", "default") if kind == "enum" else ("logicalType",)
        if unset := [key for key in nullable if node.get(key, "") is None]:
            node, self.is_portable = {key: node[key] for key in node if key not in unset}, False
        if not isinstance(node.get("logicalType", ""), str):
            raise _invalid(path, f'"logicalType" is {quoted(node["logicalType"])}; use a string')
        if kind in _NAMED:
            return self._named(node, namespace, path)
        if key := ELEMENTS.get(kind):
            if key not in node:
                raise _invalid(path, f'the {kind} has no "{key}"; specify the type of its {key}')
            return {**node, key: self.flatten(node[key], namespace, f"{path}[]")}
        name = self._known_type(kind, namespace, path)
        # Avro ignores attributes beside the name of a type that is defined elsewhere.
        return node if name in PRIMITIVES and len(node) > 1 else name

    def _known_type(self, name: str, namespace: str, path: str) -> str:
        if name in PRIMITIVES:
            return name
        for candidate in (_full_name(name, namespace), name):
            if candidate in self._types:
                return candidate
        self._used_early.setdefault(_full_name(name, namespace), (name, path))
        return _full_name(name, namespace)

    def _union(self, branches: list[Json], namespace: str, path: str) -> list[Json]:
        result = [self.flatten(branch, namespace, path) for branch in branches]
        seen: set[str] = set()
        for branch in result:
            if isinstance(branch, list):
                raise _invalid(path, "a union contains a union; merge them into one list")
            kind = branch if isinstance(branch, str) else branch["type"]
            if kind in seen:
                raise _invalid(path, f"a union contains {quoted(kind)} twice; remove one of them")
            seen.add(kind)
        return result

    def _named(self, node: dict[str, Json], namespace: str, path: str) -> str:
        name, declared = node.get("name"), node.get("namespace")
        if not isinstance(name, str) or not isinstance(declared, str | None):
            raise _invalid(
                path, f'the {node["type"]} has no valid "name" or "namespace"; specify strings'
            )
        full_name = _full_name(name, namespace if declared is None else declared)
        namespace, _, name = full_name.rpartition(".")
        path = path or name
        _checked_name(name, path)
        is_repeated = full_name in self._defined_here
        self.is_portable &= not is_repeated
        if name in PRIMITIVES or (is_repeated and node["type"] not in ("enum", "fixed")):
            raise _invalid(
                path,
                f"the type {quoted(full_name)} is already defined; refer to it by its name, or "
                "rename this one",
            )
        self._defined_here.add(full_name)
        definition = {**node, "name": full_name}
        definition.pop("namespace", None)
        if aliases := _checked_aliases(node, path):
            definition["aliases"] = [
                alias if "." in alias else _full_name(alias, namespace) for alias in aliases
            ]
        referenced = self._types.get(full_name)
        self._types[full_name] = definition
        self._complete(definition, namespace, path)
        if referenced is not None and (
            compact(referenced, sort_keys=True) != compact(definition, sort_keys=True)
        ):
            raise _invalid(
                path,
                f"the type {quoted(full_name)} has a different definition earlier or in a "
                "referenced schema; refer to it by its name, or rename this one",
            )
        return full_name

    def _complete(self, definition: dict[str, Json], namespace: str, path: str) -> None:
        if definition["type"] == "fixed":
            size = definition.get("size")
            if type(size) is not int or size < 0:
                raise _invalid(path, f'"size" is {quoted(size)}; specify a number of bytes')
        elif definition["type"] == "enum":
            symbols = definition.get("symbols")
            if not _is_list_of_strings(symbols):
                raise _invalid(path, f'"symbols" is {quoted(symbols)}; specify a list of names')
            for symbol in definition["symbols"]:
                _checked_name(symbol, path)
        else:
            definition["type"] = "record"
            definition["fields"] = self._fields(definition.get("fields"), namespace, path)

    def _fields(self, fields: Json, namespace: str, path: str) -> list[Json]:
        if not isinstance(fields, list) or not all(isinstance(one, dict) for one in fields):
            raise _invalid(path, f'"fields" is {quoted(fields)}; specify a list of objects')
        result: dict[str, Json] = {}
        for field in fields:
            name = _checked_name(field.get("name"), path)
            place = f"{path}.{name}"
            if name in result:
                raise _invalid(place, "the record has two fields with this name; rename one")
            if "type" not in field:
                raise _invalid(place, 'the field has no "type"; specify one')
            _checked_aliases(field, place)
            result[name] = {**field, "type": self.flatten(field["type"], namespace, place)}
            if isinstance(order := field.get("order"), str) and not order.islower():
                result[name]["order"], self.is_portable = order.lower(), False
        return list(result.values())


class _Names(avro.name.Names):
    """Also finds a type without a namespace from inside a namespace, as Avro for Java does."""

    def has_name(self, name_attr: str, space_attr: str | None = None) -> bool:
        return self.get_name(name_attr, space_attr) is not None

    def get_name(
        self, name_attr: str, space_attr: str | None = None
    ) -> avro.schema.NamedSchema | None:
        return super().get_name(name_attr, space_attr) or self.names.get(name_attr)


def _parse_with_library(document: Json) -> avro.schema.Schema:
    # Names are checked above. The library would also reject hyphens in a namespace, which
    # connectors produce. The specification says to ignore unknown logical types.
    try:
        with warnings.catch_warnings(action="ignore", category=avro.errors.IgnoredLogicalType):
            names = _Names(validate_names=False)
            return avro.schema.make_avsc_object(document, names, validate_names=False)
    except (avro.errors.AvroException, TypeError, ValueError, OverflowError) as error:
        cause: BaseException = error
        while cause.__context__ is not None:  # Each level of nesting wraps the error again.
            cause = cause.__context__
        if isinstance(cause, RecursionError):
            raise cause from None
        raise InvalidSchemaError(
            f"the schema is not valid Avro: {abbreviated(str(cause))}"
        ) from None
