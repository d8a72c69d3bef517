"""The fields of a decoded key or value, as a user names them to select records.

A *path* joins the names of nested objects with dots, such as ``customer.id``. Arrays add nothing to
it, so one path can have several values. Values are compared as text, so 7, 7.0 and "7" are equal.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from hashlib import blake2b
from typing import Final

from ottla.common.erasing.celery_tasks import task_content

FINGERPRINT_BYTES: Final = 8

_JSON_STARTS: Final = ("{", "[", '"')
"""Anything else is taken for plain text, so that the key ``1.10`` is not read as a number."""
_ENVELOPE: Final = {"schema", "payload"}
"""How Kafka Connect's JSON converter wraps a key or value if it includes schemas."""


def plain_content(content: bytes | None) -> object:
    """Return a key or value that is JSON; ``None`` if it is not."""
    with suppress(ValueError, RecursionError):
        text = (content or b"").decode("utf-8-sig").lstrip()
        if text.startswith(_JSON_STARTS):
            value = json.loads(text, strict=False)  # Unlike msgspec, it accepts NaN.
            if not isinstance(value, dict):
                return value
            return value["payload"] if value.keys() == _ENVELOPE else task_content(value)
    return None


def fields_of(content: object) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of each value that is not null, the least nested ones first."""
    pending = [("", content)]
    for path, value in pending:
        if isinstance(value, dict):
            prefix = f"{path}." if path else ""
            pending += ((f"{prefix}{name}", each) for name, each in value.items())
        elif isinstance(value, list | tuple):
            pending += ((path, each) for each in value)
        elif path and value is not None:
            yield path, text_of(value)


def text_of(value: object) -> str:
    """Return the text by which a value is compared."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float) and value.is_integer():
        return str(int(value))
    return str(value)


def fingerprint(path: str, text: str) -> bytes:
    """Return a short hash of a field with one value."""
    content = f"{path}\0{text}".encode(errors="surrogatepass")
    return blake2b(content, digest_size=FINGERPRINT_BYTES).digest()


def identity_of(key: object) -> bytes:
    """Return what a table's row keeps of a decoded key: its values, in the order of their names."""
    values = [key[name] for name in sorted(key)] if isinstance(key, dict) else [key]
    texts = list(map(text_of, values))
    return (texts[0] if len(texts) == 1 else json.dumps(texts)).encode(errors="surrogatepass")
