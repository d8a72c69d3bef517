"""Turns ``order=7,line=2`` into the key of a captured row, ``{"line":2,"order":7}``.

Keys are compared byte for byte. Another key of the topic shows the order of the fields, and which
of them are text.
"""

import csv
import json

import msgspec

from ottla.cli.failure import CommandError


def fields_of(key: bytes | None) -> dict[str, object]:
    """Return the fields of a key that is a JSON object without spaces; otherwise none."""
    try:
        fields = msgspec.json.decode(key or b"", type=dict[str, object])
    except ValueError, RecursionError:
        return {}
    return fields if key and msgspec.json.format(key, indent=-1) == key else {}


def key_like(example: bytes | None, text: str) -> bytes:
    """Return the key with the fields in ``text``, which is a row of CSV."""
    if not (fields := fields_of(example)):
        raise CommandError(
            "--fields needs a topic that already has keys like those of a captured table; "
            "specify the whole key instead"
        )
    try:
        (row,) = csv.reader([text], skipinitialspace=True, strict=True)
    except csv.Error:
        row = []
    given = dict(each.split("=", 1) for each in row if "=" in each)
    if given.keys() != fields.keys() or len(given) < len(row):
        wanted = ",".join(f"{name}=VALUE" for name in fields)
        raise CommandError(
            f"{text!r} does not have the fields of the topic's keys; specify {wanted!r}, with "
            "double quotes around a NAME=VALUE that contains a comma"
        )
    pairs = (f"{_string(name)}:{_value(name, given[name], like)}" for name, like in fields.items())
    return f"{{{','.join(pairs)}}}".encode(errors="surrogateescape")


def _value(name: str, text: str, like: object) -> str:
    if isinstance(like, str):
        return _string(text)
    try:
        if type(json.loads(text)) is type(like):
            return text.strip()
    except ValueError, RecursionError:
        pass
    raise CommandError(
        f"{text!r} is not valid for the field {name!r}; specify a value like {json.dumps(like)}"
    )


def _string(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)
