"""The topic settings that a partition's log needs, as numbers.

Setting names, text values, defaults and sources are all resolved before they reach this module.
"""

from msgspec import Struct

from ottla.common.record.batch import TimestampType
from ottla.model.limits import GIB, MIB

INT64_MAX = 2**63 - 1

_LEAD_MIN_MS = 60_000


class CompactionConfig(Struct, frozen=True, kw_only=True):
    """When a log is compacted, and what that leaves; the defaults are Kafka's."""

    dirty_ratio_min: float = 0.5
    """How much of the log must be new."""
    lag_min_ms: int = 0
    """Younger records are left alone."""
    lag_max_ms: int = INT64_MAX
    """Older records do not wait until there are enough."""
    delete_retention_ms: int = 24 * 3_600_000
    """How long a deletion can still be read after it was compacted."""

    @property
    def lead_ms(self) -> int:
        """How long before ``lag_max_ms`` compaction becomes due, so that it is done by then."""
        return min(self._slack_ms // 2, max(self.lag_max_ms // 10, _LEAD_MIN_MS))

    @property
    def open_max_ms(self) -> int:
        """How long a record may stay in the active segment, whose newest must age after that."""
        return self._slack_ms - self.lead_ms

    @property
    def _slack_ms(self) -> int:
        # With equal lags, every record would need a segment of its own.
        return max(self.lag_max_ms - self.lag_min_ms, self.lag_max_ms // 10)


class LogConfig(Struct, frozen=True, kw_only=True):
    """The settings of one log; the defaults are Kafka's."""

    segment_bytes: int = GIB
    """A segment is closed before a batch that would make it larger than this."""
    segment_ms: int = 7 * 24 * 3_600_000
    """A segment is closed when it spans more time than this."""
    segment_index_bytes: int = 10 * MIB
    """A segment is closed when one of its indexes is this large."""
    index_interval_bytes: int = 4096
    """Bytes of log between two index entries."""
    retention_ms: int = 7 * 24 * 3_600_000
    """Age above which segments are deleted; -1: any age."""
    retention_bytes: int = -1
    """Size above which the oldest segments are deleted; -1: any size."""
    file_delete_delay_ms: int = 60_000
    """How long the files of a deleted segment stay."""
    flush_messages: int = INT64_MAX
    """A sync is due when this many records wait for it."""
    flush_ms: int = INT64_MAX
    """A sync is due when a record has waited for it this long."""
    write_caching: bool = False
    """Whether an append counts as done before it is synced. The log itself does not care."""
    max_message_bytes: int = MIB + 12
    """Largest batch a client may send; checked before it gets here."""
    is_mirrored: bool = False
    """Whether another log has accepted the batches: they keep their times, and have any size."""
    timestamp_type: TimestampType = TimestampType.CREATE_TIME
    """``LOG_APPEND_TIME``: the leader stamps batches when it appends them."""
    timestamp_before_max_ms: int = INT64_MAX
    timestamp_after_max_ms: int = 3_600_000
    compaction: CompactionConfig | None = None
    """``None``: the log is not compacted."""
    producer_id_expiration_ms: int = 24 * 3_600_000
    """An idempotent producer that wrote nothing for this long is forgotten."""
