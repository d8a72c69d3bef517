"""The library's recorders, on the keys of one partition.

An insert reads the last record of each key, checks that its versions are new, and appends one batch
on the condition that those keys are unchanged. That takes the place of a unique constraint. A
selection reads a key's history from the end, so events before a snapshot cost nothing.
"""

import inspect
import logging
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from traceback import walk_stack
from typing import Any, Final
from uuid import UUID

from eventsourcing.application import Application
from eventsourcing.persistence import (
    AggregateRecorder,
    ApplicationRecorder,
    IntegrityError,
    Notification,
    OperationalError,
    PersistenceError,
    ProcessRecorder,
    StoredEvent,
    Subscription,
    Tracking,
    TrackingRecorder,
)

from ottla.client import ABSENT, ConflictError, KeyRecord
from ottla.common.record.records import Record
from ottla.eventsourcing import records
from ottla.eventsourcing.topic import EventTopic, persistence_errors
from ottla.model.keys import HISTORY_RECORDS_MAX

_log = logging.getLogger("ottla.eventsourcing")

_ATTEMPTS_MAX: Final = 100
"""The most attempts at an insert whose keys keep changing although its versions stay new."""

_PAGE_GROWTH: Final = 8
"""A backward search usually ends at once, so it starts with a small page."""


class OttlaRecorder:
    """What all recorders share."""

    def __init__(self, topic: EventTopic) -> None:
        self._topic = topic

    @persistence_errors()
    def _insert(self, events: Sequence[StoredEvent], tracking: Tracking | None) -> list[int]:
        """Store all or nothing, and return the events' notification ids."""
        keys = list({records.event_key(event.originator_id) for event in events})
        if tracking:
            keys.append(records.tracking_key(tracking.application_name))
        if not keys:
            return []
        for _ in range(_ATTEMPTS_MAX):
            last = dict(zip(keys, self._topic.keys.get_many(keys), strict=True))
            batch = list(self._checked_events(events, last))
            if tracking:
                batch.append(_checked_tracking(tracking, last[keys[-1]]))
            offsets = {key: record.offset if record else ABSENT for key, record in last.items()}
            with suppress(ConflictError):
                first_id = self._topic.keys.append_many(batch, if_offsets=offsets).first_offset + 1
                return list(range(first_id, first_id + len(events)))
        raise OperationalError(
            f"nothing was stored in {self._topic.name}, because other writers changed the same "
            f"keys {_ATTEMPTS_MAX} times; retry"
        )

    def _checked_events(
        self, events: Sequence[StoredEvent], last: Mapping[bytes, KeyRecord | None]
    ) -> Iterator[records.NewRecord]:
        max_versions: dict[bytes, int] = {}
        inserted: set[tuple[bytes, int]] = set()
        for event in events:
            key, version = records.event_key(event.originator_id), event.originator_version
            if key not in max_versions:
                record = last[key]
                max_versions[key] = records.decode_event(record)[1] if record else version - 1
            if (
                version == max_versions[key]
                or (key, version) in inserted
                or (version < max_versions[key] and self._select(key, version - 1, version))
            ):
                raise IntegrityError(
                    f"aggregate {event.originator_id} already has version {version} in "
                    f"{self._topic.name}; get the aggregate again, and retry"
                )
            inserted.add((key, version))
            max_versions[key] = max(max_versions[key], version)
            yield records.encode_event(event, max_versions[key])

    def _select(
        self, key: bytes, gt: int | None, lte: int | None, highest: int | None = None
    ) -> list[StoredEvent]:
        """Return the events in a range by version, or at least the ``highest`` of them."""
        found: dict[int, StoredEvent] = {}
        limit = highest or (HISTORY_RECORDS_MAX if gt is None else _PAGE_GROWTH)
        before = None
        while page := self._topic.keys.history(key, before=before, newest_first=True, limit=limit):
            for record in page:
                event, max_version = records.decode_event(record)
                version = event.originator_version
                if (gt is None or version > gt) and (lte is None or version <= lte):
                    found[version] = event
            # No earlier record has a version above max_version.
            if (
                len(page) < limit
                or (gt is not None and max_version <= gt)
                or (highest and sum(each >= max_version for each in found) >= highest)
            ):
                break
            before, limit = page[-1].offset, min(limit * _PAGE_GROWTH, HISTORY_RECORDS_MAX)
        return [found[version] for version in sorted(found)]


class OttlaAggregateRecorder(OttlaRecorder, AggregateRecorder):
    """Stores the events or the snapshots of aggregates."""

    def insert_events(
        self,
        stored_events: Sequence[StoredEvent],
        **kwargs: Any,  # noqa: ANN401
    ) -> list[int] | None:
        try:
            self._insert(stored_events, kwargs.get("tracking"))
        except PersistenceError as error:
            if not _is_automatic_snapshot():
                raise
            _log.warning(
                "the events of aggregate %s are saved, but its snapshot in topic %s is skipped: %s",
                *(stored_events[0].originator_id, self._topic.name, error),
            )
        return None

    @persistence_errors()
    def select_events(
        self,
        originator_id: UUID | str,
        *,
        gt: int | None = None,
        lte: int | None = None,
        desc: bool = False,
        limit: int | None = None,
    ) -> list[StoredEvent]:
        events = self._select(records.event_key(originator_id), gt, lte, limit if desc else None)
        return (events[::-1] if desc else events)[:limit]


class OttlaApplicationRecorder(OttlaAggregateRecorder, ApplicationRecorder):
    """An aggregate recorder that also presents all events in the order of the log."""

    def insert_events(self, stored_events: Sequence[StoredEvent], **kwargs: Any) -> list[int]:  # noqa: ANN401
        return self._insert(stored_events, kwargs.get("tracking"))

    @persistence_errors()
    def select_notifications(
        self,
        start: int | None,
        limit: int,
        stop: int | None = None,
        topics: Sequence[str] = (),
        *,
        inclusive_of_start: bool = True,
    ) -> list[Notification]:
        offset = max(0, (start or 0) - (1 if inclusive_of_start else 0))
        end_offset = self._topic.end_offset()
        found = self._topic.read(offset, end_offset if stop is None else min(stop, end_offset))
        return list(islice(_notifications(found, topics), limit))

    @persistence_errors()
    def max_notification_id(self) -> int | None:
        end_offset, count = self._topic.end_offset(), _PAGE_GROWTH
        while end_offset:  # the last records may be tracking positions
            offset = max(0, end_offset - count)
            events = filter(records.is_event, self._topic.read(offset, end_offset))
            if found := max((each.offset + 1 for each in events), default=None):
                return found
            end_offset, count = offset, min(count * _PAGE_GROWTH, HISTORY_RECORDS_MAX)
        return None

    @persistence_errors()
    def subscribe(
        self, gt: int | None = None, topics: Sequence[str] = ()
    ) -> Subscription[ApplicationRecorder]:
        return _Subscription(self, self._topic, gt, topics)


class OttlaTrackingRecorder(OttlaRecorder, TrackingRecorder):
    """Stores how far each upstream application has been processed."""

    def insert_tracking(self, tracking: Tracking) -> None:
        self._insert((), tracking)

    @persistence_errors()
    def max_tracking_id(self, application_name: str) -> int | None:
        record = self._topic.keys.get(records.tracking_key(application_name))
        return int(record.value) if record else None


class OttlaProcessRecorder(OttlaTrackingRecorder, OttlaApplicationRecorder, ProcessRecorder):
    """Stores events atomically with a position, which leaves a gap in the notification ids."""


class _Subscription(Subscription[ApplicationRecorder]):
    """Waits at the leader, in the thread that iterates. After a failed fetch it can continue."""

    def __init__(
        self,
        recorder: ApplicationRecorder,
        topic: EventTopic,
        gt: int | None,
        topics: Sequence[str],
    ) -> None:
        super().__init__(recorder, gt, topics)
        self._topic = topic
        self._after_id = max(0, gt or 0)
        self._offset = min(self._after_id, topic.end_offset())
        self._fetched: Iterator[Notification] = iter(())

    def __next__(self) -> Notification:
        while not self._has_been_stopped:
            for notification in self._fetched:
                if notification.id > self._after_id:
                    return notification
            with persistence_errors():
                found, next_offset = self._topic.fetch(self._offset)
                self._fetched = iter(list(_notifications(found, self._topics)))
                self._offset = next_offset
        raise StopIteration


def _is_automatic_snapshot() -> bool:
    """Return whether the caller is a ``save`` whose events are stored, so that it must succeed.

    Only the stack shows that: the library makes the same call for an explicit ``take_snapshot``.
    """
    automatic = Application._take_snapshots.__code__  # noqa: SLF001
    return any(frame.f_code is automatic for frame, _ in walk_stack(inspect.currentframe()))


def _checked_tracking(tracking: Tracking, last: KeyRecord | None) -> records.NewRecord:
    if last and tracking.notification_id <= int(last.value):
        raise IntegrityError(
            f"notification {tracking.notification_id} of {tracking.application_name} is already "
            f"processed; continue after {int(last.value)}"
        )
    return records.encode_tracking(tracking)


def _notifications(found: Iterable[Record], topics: Sequence[str]) -> Iterator[Notification]:
    for notification in map(records.decode_notification, filter(records.is_event, found)):
        if not topics or notification.topic in topics:
            yield notification
