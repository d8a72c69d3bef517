"""The broker's compaction settings, most of which can be changed at runtime."""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Flag, Fraction, Number
from ottla.common.config.topic_settings import INT32_MAX

COMPACTION_ROWS: Final = (
    BrokerSetting(
        key="log.cleaner.enable",
        section=Section.STORAGE,
        kind=Flag(),
        default="true",
        documentation="Whether this broker compacts its replicas of compacted topics.",
    ),
    BrokerSetting(
        key="log.cleaner.backoff.ms",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="15000",
        documentation="How often the broker checks for logs to compact; more often if a topic's "
        "max.compaction.lag.ms requires it.",
        dynamic=True,
    ),
    BrokerSetting(
        key="log.cleaner.dedupe.buffer.size",
        section=Section.STORAGE,
        kind=Number(minimum=1, unit="bytes"),
        default="134217728",
        documentation="Memory for the keys of uncompacted records during compaction, about 220 "
        "bytes per key. A log with more keys is compacted in several passes. At most an eighth of "
        "the broker's memory limit is used.",
        dynamic=True,
    ),
    BrokerSetting(
        key="log.cleaner.io.max.bytes.per.second",
        section=Section.STORAGE,
        kind=Fraction(),
        default="1.7976931348623157E308",
        documentation="Maximum bytes per second that compaction reads. The default is no limit.",
        dynamic=True,
    ),
)


class CompactorConfig(Struct, frozen=True, kw_only=True):
    """The same as values."""

    is_enabled: bool
    backoff_ms: int
    key_bytes_max: int
    bytes_per_second: float


def compactor_config(values: Mapping[str, str]) -> CompactorConfig:
    """Return how to compact, by the values in force."""
    enable, backoff_ms, key_bytes_max, bytes_per_second = (
        values.get(row.key, row.default) for row in COMPACTION_ROWS
    )
    return CompactorConfig(
        is_enabled=enable == "true",
        backoff_ms=int(backoff_ms),
        key_bytes_max=int(key_bytes_max),
        # Less would never end.
        bytes_per_second=max(1.0, float(bytes_per_second)),
    )
