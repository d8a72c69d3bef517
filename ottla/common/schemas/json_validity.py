"""Checks a JSON schema against the meta-schema of its draft.

The library takes up to a millisecond per subschema. A meta-schema looks only at the forms of most
values, so subschemas that differ in names and texts are checked once. If one fails, the library
checks the whole document, and its verdict counts.
"""

from collections.abc import Iterator
from copy import deepcopy
from functools import lru_cache
from json import loads
from typing import Any, Final

import jsonschema
from jsonschema.exceptions import best_match

from ottla.common.schemas.errors import abbreviated
from ottla.common.schemas.json_text import Json, compact, value_key

DRAFTS: Final[dict[str, Any]] = {
    "draft-04": jsonschema.Draft4Validator,
    "draft-06": jsonschema.Draft6Validator,
    "draft-07": jsonschema.Draft7Validator,
    "2019-09": jsonschema.Draft201909Validator,
    "2020-12": jsonschema.Draft202012Validator,
}

ONE_SCHEMA: Final = frozenset(
    {"additionalProperties", "propertyNames", "items", "contains", "not", "if", "then", "else"}
    | {"unevaluatedProperties", "unevaluatedItems"}
)
LIST_OF_SCHEMAS: Final = frozenset({"allOf", "anyOf", "oneOf", "prefixItems"})
SCHEMAS_BY_NAME: Final = frozenset({"properties", "patternProperties", "dependentSchemas"})

_FORM_CHARACTERS_MAX: Final = 2_000
_FORMS_MAX: Final = 1_000
"""Bound the forms whose verdicts are remembered."""

_FREE_TEXT: Final = ("title", "description", "$comment", "$ref", "pattern", "format")
_ANNOTATIONS: Final = frozenset(
    {"title", "description", "$comment", "examples", "deprecated", "readOnly", "writeOnly"}
)
_TYPES_OF_KEYWORD: Final = {
    keyword: types
    for types, keywords in (
        (("integer", "number"), "minimum maximum exclusiveMinimum exclusiveMaximum multipleOf"),
        (("string",), "minLength maxLength pattern format"),
        (("array",), "items minItems maxItems uniqueItems"),
        (("object",), "properties required additionalProperties minProperties maxProperties"),
    )
    for keyword in keywords.split()
}


def problem_in(document: Json, draft: str) -> str | None:
    """Return why a document is not a schema of this draft."""
    if isinstance(document, dict) and all(_has_valid_form(s, draft) for s in _schemas(document)):
        return None
    error = best_match(_errors(document, draft))
    if error is None:
        return None
    place = abbreviated("/".join(["#", *map(str, error.absolute_path)]))
    return f"the schema is not valid JSON Schema ({draft}): {place}: {abbreviated(error.message)}"


def without_harmless_faults(document: Json, draft: str) -> Json:
    """Return a copy without the faults that affect no value, which Java's parsers overlook."""
    repaired = deepcopy(document)
    for schema in _schemas(repaired):
        for keyword in ("type", "required", "enum"):
            if isinstance(values := schema.get(keyword), list):
                schema[keyword] = list({value_key(one): one for one in values}.values())
        if draft in ("draft-06", "draft-07") and str(schema.get("id")).startswith("#"):
            schema.setdefault("$id", schema["id"])  # Kafka Connect names recursive types so.
        for keyword in list(schema):
            if _is_ineffective(schema, keyword) and (
                not _has_valid_form({keyword: schema[keyword]}, draft)
            ):
                del schema[keyword]
    return repaired


def _is_ineffective(schema: dict[str, Json], keyword: str) -> bool:
    value, declared = schema[keyword], schema.get("type")
    if keyword in _TYPES_OF_KEYWORD and isinstance(declared, str | list):
        types = declared if isinstance(declared, list) else [declared]
        if not any(name in types for name in _TYPES_OF_KEYWORD[keyword]):
            return True
    is_pointer = keyword == "$id" and isinstance(value, str) and value.startswith("#/")
    may_be_empty = keyword in ("required", "allOf", "items") and "additionalItems" not in schema
    return keyword in _ANNOTATIONS or is_pointer or (may_be_empty and value == [])


def _errors(document: Json, draft: str) -> Iterator[jsonschema.ValidationError]:
    # Without a format checker: a pattern need not be in the dialect of Python's re.
    validator = DRAFTS[draft]
    yield from validator(validator.META_SCHEMA).iter_errors(document)


def _schemas(document: Json) -> Iterator[dict[str, Json]]:
    pending = [document] if isinstance(document, dict) else []
    for schema in pending:
        yield schema
        for keyword, value in schema.items():
            pending += [one for one in _children(keyword, value) if isinstance(one, dict)]


def _children(keyword: str, value: Json) -> list[Json]:
    if isinstance(value, list):
        return value if keyword in LIST_OF_SCHEMAS or keyword == "items" else []
    if not isinstance(value, dict):
        return []
    if keyword in SCHEMAS_BY_NAME or keyword in ("$defs", "definitions"):
        return list(value.values())
    return [value] if keyword in ONE_SCHEMA else []


def _has_valid_form(schema: dict[str, Json], draft: str) -> bool:
    form = compact({keyword: _form(keyword, value) for keyword, value in schema.items()})
    return (_is_valid_cached if len(form) <= _FORM_CHARACTERS_MAX else _is_valid)(form, draft)


def _form(keyword: str, value: Json) -> Json:
    """Return a value that is valid for the keyword only if ``value`` is, apart from subschemas."""
    if children := _children(keyword, value):
        others = [one for one in children if not isinstance(one, dict)]
        if isinstance(value, list):
            return [{}, *others]
        return {} if keyword in ONE_SCHEMA else dict(enumerate(others))
    if keyword in ("const", "default") or (keyword in _FREE_TEXT and isinstance(value, str)):
        return ""
    if keyword in ("enum", "required") and isinstance(value, list) and value:
        is_right = keyword == "enum" or all(isinstance(one, str) for one in value)
        return [""] if is_right and len(set(map(value_key, value))) == len(value) else value
    return max(-1, min(value, 1)) if type(value) is int else value


def _is_valid(form: str, draft: str) -> bool:
    return next(_errors(loads(form), draft), None) is None


_is_valid_cached: Final = lru_cache(_FORMS_MAX)(_is_valid)
