"""Computes the fingerprints of a record's fields quickly, since most records need them.

The result is that of :func:`ottla.common.erasing.origins.fingerprints_of`. Most records are small
and flat JSON objects, and most of their values recur.
"""

from functools import lru_cache
from itertools import starmap
from typing import Final

import msgspec

from ottla.common.erasing.fields import fingerprint, plain_content, text_of
from ottla.common.erasing.origins import fingerprints_of

_FIELDS_MAX: Final = 16_384
_SMALL_BYTES_MAX: Final = 2_048
"""Together, these limit the cache to 32 MiB."""


def fingerprints_in(content: bytes | None, deserialized: object) -> bytes:
    """Return those of a key or value. ``deserialized`` is used if it is not JSON."""
    if content is None or (content[:1].isalnum() and isinstance(deserialized, bytes)):
        return b""
    if content.startswith(b"{") and len(content) <= _SMALL_BYTES_MAX:
        try:
            fields = msgspec.json.decode(content)
            if "payload" not in fields and "body" not in fields:  # which envelopes have
                return b"".join(starmap(_of_field, fields.items()))
        except TypeError:  # a nested value has no hash
            return fingerprints_of(fields)
        except ValueError, RecursionError:
            pass
    return fingerprints_of(plain_content(content) or deserialized)


@lru_cache(_FIELDS_MAX, typed=True)
def _of_field(name: str, value: object) -> bytes:
    return fingerprint(name, text_of(value)) if name and value is not None else b""
