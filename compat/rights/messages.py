"""Builds any request from values by field name, and reduces a response to what rights decide."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from ottla.common.wire.schema import Message

_LEFT_OUT: Final = {"replica_state", "forgotten_topics_data", "cursor", "assignments", "configs"}
_NOT_REQUESTED: Final = -(2**31)


def filled(kind: type[Message], version: int, values: Mapping[str, Any]) -> Any:
    """Return a message; other fields keep their defaults, and a list gets one element."""
    fields = {}
    for field in kind.FIELDS:
        first, _, last = field.versions.rstrip("+").partition("-")
        newest = version if field.versions.endswith("+") else int(last or first)
        if field.name in _LEFT_OUT or not int(first) <= version <= newest:
            continue
        if isinstance(field.kind, type):
            is_given = values.get(field.name, 0) in (None, [])
            value = values[field.name] if is_given else filled(field.kind, version, values)
        elif field.name in values:
            value = values[field.name]
        else:
            continue
        is_element = field.array and value is not None and not isinstance(value, list)
        fields[field.name] = [value] if is_element else value
    return kind(**fields)


def joined(first: Any, second: Any) -> Any:
    """Return one request for the resources of two; ``None`` if it can name only one."""
    fields = {}
    for field in first.FIELDS:
        one, other = getattr(first, field.name), getattr(second, field.name)
        if one == other:
            fields[field.name] = one
        elif not isinstance(one, list):
            return None
        else:
            inner = joined(one[0], other[0]) if isinstance(one[0], Message) else None
            fields[field.name] = one + other if inner is None else [inner]
    return type(first)(**fields)


def leaves(message: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the path and the value of every field that is not a structure."""
    for field in message.FIELDS:
        value = getattr(message, field.name)
        for each in value if isinstance(value, list) else [value]:
            if isinstance(each, Message):
                yield from leaves(each, f"{path}{field.name}.")
            else:
                yield path + field.name, each


def outcome(request: Any, response: Any, secrets: Collection[str]) -> frozenset[str]:
    """Return the error codes, the authorized operations, and the secrets that are revealed."""
    found = []
    for path, value in leaves(response):
        if path.endswith("error_code") and value:
            found.append(f"{path.removesuffix('error_code').rstrip('._') or 'error'}={value}")
        elif path.endswith("authorized_operations") and value != _NOT_REQUESTED:
            found.append(f"operations={value:#x}")
    revealed = _mentioned(response, secrets)
    if revealed:
        revealed -= _mentioned(request, secrets)
    return frozenset([*found, *(f"shows:{each}" for each in revealed)])


def _mentioned(message: Any, secrets: Collection[str]) -> set[str]:
    found = set()
    for path, value in leaves(message):
        if isinstance(value, str) and not path.endswith("error_message"):
            found.add(value)
        elif path.endswith("records") and value:
            found.update(each for each in secrets if each.encode() in bytes(value))
    return found.intersection(secrets)
