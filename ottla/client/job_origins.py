"""The origins of jobs, by which an erasure of a job also reaches its result.

See :mod:`ottla.common.erasing.origins`. Here an origin is the value of its header.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ottla.common.erasing.fields import plain_content
from ottla.common.erasing.origins import HEADER, Origin, fingerprints_of
from ottla.model.replacing import replace

if TYPE_CHECKING:
    from ottla.client.worker.delivery import Delivery


def origin_of(place: Origin, value: bytes | None) -> bytes:
    """Return the origin of a task, given what is known of its record apart from its value."""
    fingerprints = fingerprints_of(plain_content(value))
    return replace(place, value_fingerprints=fingerprints).header()[1]


def origin_of_delivery(delivery: Delivery) -> bytes:
    """Return the origin of a task that a worker has."""
    record, (topic_id, leader_epoch, _) = delivery.record, delivery.origin
    place = Origin(
        topic=record.topic,
        topic_id=topic_id or None,
        partition=record.partition,
        offset=record.offset,
        leader_epoch=max(0, leader_epoch),
        timestamp_ms=record.timestamp_ms,
        key=record.key,
    )
    return origin_of(place, record.value)


def origin_headers(origins: Iterable[bytes]) -> list[tuple[str, bytes]]:
    """Return the headers of a record that has content of these jobs. Empty origins are omitted."""
    return [(HEADER, each) for each in dict.fromkeys(origins) if each]


def stated_origins(headers: Iterable[tuple[str, bytes | None]]) -> list[bytes]:
    """Return the origins of a record."""
    return [content for name, content in headers if name == HEADER and content]
