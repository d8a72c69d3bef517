"""The rules for what a topic keeps or guarantees less after a change of its settings."""

from collections.abc import Iterator
from math import inf
from typing import Final, Literal, NamedTuple

from ottla.common.config.effective_settings import DISCARD_ARCHIVE, Settings
from ottla.common.config.topic_settings import KEY_TTL
from ottla.model.wording import as_size, counted, duration

MIN_INSYNC: Final = "min.insync.replicas"

KEYS: Final = (
    "cleanup.policy",
    "delete.retention.ms",
    "key.index",
    KEY_TTL.key,
    "min.compaction.lag.ms",
    MIN_INSYNC,
    DISCARD_ARCHIVE,
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "unclean.leader.election.enable",
    "write.caching",
)
"""The topic settings that the rules read."""


class Risk(NamedTuple):
    """A sentence that holds for a topic if it has records of some kind."""

    text: str
    """It has ``{}`` in the place of those records."""
    records: Literal["all", "older", "beyond size", "archived"] = "all"
    limit: int = 0
    """The age in milliseconds, or the size of a partition."""


def risks_of(before: Settings, after: Settings, *, replicas: int) -> list[Risk]:
    """Return the risks of a change for a topic with so many replicas."""
    return [
        *_of_retention(before, after),
        *_of_compaction(before, after),
        *_of_durability(before, after, replicas),
    ]


def _of_retention(before: Settings, after: Settings) -> Iterator[Risk]:
    ages = ("retention.ms", KEY_TTL.key)
    if after.limit(key := min(ages, key=after.limit)) < min(map(before.limit, ages)):
        age_ms = int(after.limit(key))
        setting = f"{key}={age_ms} ({duration(age_ms)})"
        yield Risk(f"{setting} permanently deletes {{}} within minutes", "older", age_ms)
        if min(map(before.limit, ages)) == inf:
            yield Risk(f"{setting} lets {{}} expire, even the latest record of a key")
    if after.limit(key := "retention.bytes") < before.limit(key):
        size_bytes = int(after.limit(key))
        setting = f"{key}={size_bytes} ({as_size(size_bytes)} per partition)"
        yield Risk(f"{setting} permanently deletes {{}} within minutes", "beyond size", size_bytes)
    if after.discards_archive and not before.discards_archive:
        text = f"disabling the archive with {DISCARD_ARCHIVE}=true permanently deletes {{}}"
        yield Risk(text, "archived")


def _of_compaction(before: Settings, after: Settings) -> Iterator[Risk]:
    if not after.has_policy("compact"):
        return
    if not before.has_policy("compact"):
        yield Risk(
            "compacting {} permanently deletes every record without a key, and all but the latest "
            "record of each key. New records without a key are rejected"
        )
        return
    for key, effect in (
        ("min.compaction.lag.ms", "lets compaction delete the earlier values among {} sooner"),
        ("delete.retention.ms", "removes the tombstones among {} sooner, so readers may miss them"),
    ):
        if (time_ms := int(after.value(key))) < int(before.value(key)):
            yield Risk(f"{key}={time_ms} ({duration(time_ms)}) {effect}")


def _of_durability(before: Settings, after: Settings, replicas: int) -> Iterator[Risk]:
    def is_enabled(key: str) -> bool:
        return (before.value(key), after.value(key)) == ("false", "true")

    if is_enabled(key := "unclean.leader.election.enable") and replicas > 1:
        yield Risk(f"{key}=true lets a replica lead although it lacks some of {{}}, which are lost")
    if is_enabled(key := "write.caching"):
        yield Risk(f"with {key}=true, a power failure can lose what is acknowledged after {{}}")
    if (count := int(after.value(MIN_INSYNC))) < min(replicas, int(before.value(MIN_INSYNC))):
        yield Risk(
            f"with {MIN_INSYNC}={count}, losing {counted(count, 'broker')} can lose what is "
            "acknowledged after {}"
        )
