"""Short ways to write schemas in tests, and to compare two of them."""

import json

from ottla.common.schemas import checks
from ottla.common.schemas.model import (
    CompatibilityLevel,
    Reference,
    Schema,
    SchemaType,
    SchemaVersion,
    resolve,
)


def resolved(kind, text, references=None):
    """Return a schema whose ``references`` are resolved schemas by name."""
    references = references or {}
    registry = {name: one.schema for name, one in references.items()}
    for one in references.values():
        registry = dict(one.dependencies) | registry
    schema = Schema(kind, text, tuple(Reference(name, name, 1) for name in references))
    return resolve(schema, lambda reference: registry[reference.subject])


def avro(document, references=None):
    return resolved(SchemaType.AVRO, json.dumps(document), references)


def json_schema(document, references=None):
    return resolved(SchemaType.JSON, json.dumps(document), references)


def protobuf(text, references=None):
    return resolved(SchemaType.PROTOBUF, text, references)


def proto3(body, references=None):
    return protobuf(f'syntax = "proto3"; {body}', references)


def record(name="Order", /, **fields):
    """Return an Avro record; a field is a type, or a pair of a type and its attributes."""
    pairs = {key: one if isinstance(one, tuple) else (one, {}) for key, one in fields.items()}
    listed = [{"name": key, "type": kind, **more} for key, (kind, more) in pairs.items()]
    return {"type": "record", "name": name, "fields": listed}


def problems(old, new, level="BACKWARD"):
    found = checks.compare(new, [SchemaVersion(1, old)], CompatibilityLevel(level))
    return [str(problem) for problem in found]


def fingerprint(schema, *, normalize=False):
    return checks.identify(schema, normalize=normalize).fingerprint
