"""What the targets of scheduled records accept."""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from ottla.common.record import schedule_headers
from ottla.common.record.builder import size_upper_bound
from ottla.common.record.key_placement import key_rejection
from ottla.common.record.scheduled_records import Payload
from ottla.common.record.validation import RecordCheck
from ottla.model.errors import InvalidRecordError, MessageTooLargeError, OttlaError
from ottla.model.ids import TopicId

BARRIER_KEY: Final = b"/"
"""A tombstone with this key changes nothing. Its commit proves that its writer still leads."""


class Target(Struct, frozen=True):
    """A topic as it is now."""

    name: str
    topic_id: TopicId
    has_leader: Sequence[bool]
    """By partition."""
    batch_bytes_max: int
    is_compacted: bool
    schema_check: RecordCheck | None = None
    has_key_index: bool = False
    mirror_source: str = ""
    key_hash: str | None = None

    def rejection(self, stored_key: bytes, payload: Payload) -> OttlaError | None:
        """Return why the topic would not accept the record."""
        if payload.partition is not None and payload.partition >= len(self.has_leader):
            return InvalidRecordError(
                f"topic {self.name!r} has no partition {payload.partition}: it has "
                f"{len(self.has_leader)}, numbered from 0"
            )
        if self.is_compacted and payload.key is None:
            return InvalidRecordError(
                f"topic {self.name!r} is compacted; specify the record's key in the header "
                f"{schedule_headers.KEY}"
            )
        count = len(self.has_leader)
        if self.has_key_index and (error := key_rejection(payload.key, payload.partition, count)):
            return error
        headers = payload.delivered_headers(stored_key)
        if self.schema_check and (error := self.schema_check(payload.key, payload.value, headers)):
            return error
        size_bytes = size_upper_bound(payload.key, payload.value, headers)
        if size_bytes > self.batch_bytes_max:
            return MessageTooLargeError(
                f"the record needs a batch of {size_bytes} bytes, but topic {self.name!r} accepts "
                f"at most {self.batch_bytes_max}; send a smaller record, or raise the topic's "
                "max.message.bytes"
            )
        return None
