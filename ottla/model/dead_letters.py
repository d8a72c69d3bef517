"""The headers by which a dead letter identifies its record (KIP-1191). All values are text."""

from collections.abc import Iterable, Mapping
from typing import Final

TOPIC_PREFIX: Final = "dlq."
"""The name of every dead-letter topic of a share group starts with this."""

TOPIC_SETTING: Final = "errors.deadletterqueue.topic.name"
COPY_SETTING: Final = "errors.deadletterqueue.copy.record.enable"

AUTHOR_KEYS: Final = {key: f"{key}.author" for key in (TOPIC_SETTING, COPY_SETTING)}
"""For each of these group settings, a hidden one with the user who set it, as ``HOST;PRINCIPAL``.
It is absent for a super user."""

HEADER_PREFIX: Final = "__dlq.errors."

TOPIC: Final = HEADER_PREFIX + "topic"
TOPIC_ID: Final = HEADER_PREFIX + "topic.id"
"""Not in KIP-1191: in hex. It tells the topic from another one of the same name."""
PARTITION: Final = HEADER_PREFIX + "partition"
OFFSET: Final = HEADER_PREFIX + "offset"
TIMESTAMP: Final = HEADER_PREFIX + "timestamp"
"""Not in KIP-1191, and only present with a copy. An erasure of a range of times goes by it."""
GROUP: Final = HEADER_PREFIX + "group"
DELIVERY_COUNT: Final = HEADER_PREFIX + "delivery.count"
MESSAGE: Final = HEADER_PREFIX + "message"
TRACEBACK: Final = HEADER_PREFIX + "traceback"
"""Not in KIP-1191, and only present if the worker sent one."""
SOURCE_LOG: Final = HEADER_PREFIX + "source.log"
"""Not in KIP-1191, and only present without a copy: ``TOPIC_ID:LEADER_EPOCH``, the id in hex.
Whichever record gets the offset later has another topic id or a later leader epoch."""
ORIGIN: Final = HEADER_PREFIX + "origin"
"""Not in KIP-1191, and not text. Without a copy, it lets an erasure find a worker's error."""

RESENT_FOR: Final = "ottla.resent.for"
"""``TOPIC/GROUP``, in a record that is sent again because of a consumer group's letter."""


def is_resent_for_other(headers: Mapping[str, bytes | None], topic: str, group: str) -> bool:
    """Return whether a record repeats one that a group has had, for the sake of another."""
    resent_to, _, target = (headers.get(RESENT_FOR) or b"").partition(b"/")
    return resent_to == topic.encode() and target != group.encode()


def own_headers(headers: Iterable[tuple[str, bytes | None]]) -> list[tuple[str, bytes | None]]:
    """Return the headers of the original record."""
    return [header for header in headers if not header[0].startswith(HEADER_PREFIX)]


def resend_target(headers: Iterable[tuple[str, bytes | None]]) -> str | None:
    """Return the topic that a record with these headers may be resent to, if any.

    Brokers check the writer's right to that topic. A consumer needs no such right to put aside a
    record that it cannot decode, so its copy, which has a cause but no attempts, is never resent.
    """
    stated = dict(headers)
    if TOPIC not in stated or (stated.keys() >= {GROUP, MESSAGE} and DELIVERY_COUNT not in stated):
        return None
    return (stated[TOPIC] or b"").decode(errors="replace")
