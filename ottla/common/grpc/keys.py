"""Converts the messages of ``keys.proto`` that both clients and brokers read and write."""

from ottla.model.errors import InvalidRequestError
from ottla.model.keys import ABSENT, shown_key
from ottla.v1.keys_pb2 import KeyVersion


def version_message(key: bytes, offset: int) -> KeyVersion:
    """Return the message for a key and its offset, or ``ABSENT``."""
    if offset == ABSENT:
        return KeyVersion(key=key, absent=True)
    return KeyVersion(key=key, offset=offset)


def offset_in(version: KeyVersion) -> int:
    """Return the offset or ``ABSENT``; raise :exc:`InvalidRequestError` if it has neither."""
    if version.absent:
        return ABSENT
    if not version.HasField("offset") or version.offset < 0:
        raise InvalidRequestError(
            f"key {shown_key(version.key)} has no valid state; set offset to 0 or more, or absent "
            "to true"
        )
    return version.offset
