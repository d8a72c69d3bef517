"""How events and tracking positions are stored. Stored data depends on this format.

An event's key is its aggregate's id, and its value is the library's state, JSON by default. Its
notification id is its offset plus one. The headers are:

``topic``        the event's class
``version``      its position in the aggregate
``id_type``      ``uuid`` or ``text``
``max_version``  the highest version of the key so far, if that is not this one. Snapshots can be
                 taken in any order, and this tells a reader how far back to look.

A tracking position has the key ``$tracking/APPLICATION``, and a decimal notification id as its
value. An aggregate's id that begins with ``$`` gets a second one.
"""

from typing import Final
from uuid import UUID

from eventsourcing.persistence import DataError, Notification, StoredEvent, Tracking

from ottla.client import KeyRecord
from ottla.common.record.records import Record

NewRecord = tuple[bytes, bytes, list[tuple[str, bytes]]]

_TRACKING: Final = b"$tracking/"


def event_key(originator_id: UUID | str) -> bytes:
    """Return the key of an aggregate's events."""
    key = str(originator_id).encode()
    return b"$" + key if key.startswith(b"$") else key


def tracking_key(application_name: str) -> bytes:
    """Return the key of the position in an upstream application."""
    return _TRACKING + application_name.encode()


def is_event(record: Record) -> bool:
    """Return whether a record is not a tracking position."""
    return not (record.key or b"").startswith(_TRACKING)


def encode_tracking(tracking: Tracking) -> NewRecord:
    """Return the record of a position."""
    return tracking_key(tracking.application_name), b"%d" % tracking.notification_id, []


def encode_event(event: StoredEvent, max_version: int) -> NewRecord:
    """Return the record of an event."""
    headers = [
        ("topic", event.topic.encode()),
        ("version", b"%d" % event.originator_version),
        ("id_type", b"uuid" if isinstance(event.originator_id, UUID) else b"text"),
    ]
    if max_version != event.originator_version:
        headers.append(("max_version", b"%d" % max_version))
    return event_key(event.originator_id), event.state, headers


def decode_event(record: Record | KeyRecord) -> tuple[StoredEvent, int]:
    """Return an event and its ``max_version``. Raises :exc:`DataError` for a foreign record."""
    headers = {name: value for name, value in record.headers if value is not None}
    try:
        text = (record.key or b"").removeprefix(b"$").decode()
        event = StoredEvent(
            originator_id=UUID(text) if headers["id_type"] == b"uuid" else text,
            originator_version=int(headers["version"]),
            topic=headers["topic"].decode(),
            state=record.value or b"",
        )
        return event, int(headers.get("max_version", event.originator_version))
    except (KeyError, ValueError) as error:
        raise DataError(
            f"the record with key {record.key!r} at offset {record.offset} is not an event "
            f"({error!r}); only ottla.eventsourcing may write to an application's topics"
        ) from error


def decode_notification(record: Record) -> Notification:
    """Return an event with its position in the application."""
    event, _ = decode_event(record)
    return Notification(id=record.offset + 1, **vars(event))
