"""Origins: what an erasure needs to know of a record, to decide whether it selects it.

A record that Ottla derives from others, such as the state of a join or the result of a job, has one
header ``ottla.derived.from`` for each record whose content it has. It is erased with any of them,
even if that one has since expired or was compacted away.
"""

from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from itertools import islice, starmap
from typing import Final, Literal

import msgspec
from msgspec import Struct

from ottla.common.erasing.fields import fields_of, fingerprint
from ottla.common.record.builder import Headers
from ottla.model import dead_letters

HEADER_PREFIX: Final = "ottla.derived."
HEADER: Final = f"{HEADER_PREFIX}from"

FINGERPRINTS_MAX: Final = 1_000
"""For each of the key and the value, in a header. The most deeply nested fields are omitted."""

type Decode = Callable[[bytes | None, Headers, Literal["key", "value"]], object]
"""Returns a key or value as objects, arrays and scalars; ``None`` if it cannot be decoded."""


class Origin(Struct, frozen=True, kw_only=True, array_like=True, gc=False):
    """One record of a topic that an erasure may name. What is unknown is ``None``."""

    topic: str
    topic_id: bytes | None = None
    partition: int | None = None
    offset: int | None = None
    leader_epoch: int | None = None
    """It tells the record from a later one that has taken its offset, as after a restore."""
    is_shared: bool = False
    """Whether it is what several records have in common, so that offsets cannot select it."""
    timestamp_ms: int | None = None
    key: bytes | None = None
    """Exactly as the topic stores it."""
    key_fingerprints: bytes = b""
    value_fingerprints: bytes = b""
    """What :func:`fingerprints_of` returns for the decoded key and value."""
    identity: bytes | None = None
    """The :func:`~ottla.common.erasing.fields.identity_of` a key whose stored form is unknown."""

    def header(self) -> tuple[str, bytes]:
        """Return the header for a record that is derived from this one."""
        return HEADER, msgspec.msgpack.encode(self)


_DECODER: Final = msgspec.msgpack.Decoder(Origin)


def fingerprints_of(content: object, paths: Container[str] | None = None) -> bytes:
    """Return the fingerprints of a decoded key or value: of all its fields, or of some paths."""
    fields = fields_of(content)
    if paths is None:
        return b"".join(starmap(fingerprint, islice(fields, FINGERPRINTS_MAX)))
    return b"".join(fingerprint(path, text) for path, text in fields if path in paths)


def origins_in(headers: Iterable[tuple[str, bytes | None]]) -> list[Origin]:
    """Return the origins of a derived record. Malformed ones are ignored."""
    origins = []
    for name, content in headers:
        if name in {HEADER, dead_letters.ORIGIN} and content:
            with suppress(msgspec.DecodeError, UnicodeDecodeError):
                origins.append(_DECODER.decode(content))
    return origins
