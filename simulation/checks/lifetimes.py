"""``NothingGoesEarly``: what a replica deletes is due, by the true time and the topic's settings.

The settings are those that the scenario has requested, and Kafka's defaults; a broker's own count
for nothing. A record is as old as the latest of its timestamps and the start of the run.
:mod:`.archives` applies the same to archived records, :mod:`.lifetime_clients` to offsets and
transactions, and :mod:`.backlogs` to jobs.
"""

from collections.abc import Mapping, Sequence
from math import inf
from typing import Final

from ottla.common.record.batch import RecordBatch, TimestampType
from ottla.common.record.reader import iterate_records
from ottla.model.ids import BrokerId, Offset
from ottla.model.image import ClusterImage
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.topic_names import INTERNAL_TOPICS
from simulation.checks.ledger import Ledger
from simulation.checks.true_time import deletion_tolerance_ms, true_ms
from simulation.world import Violation, World

DAY_MS: Final = 86_400_000


def retention_ms(configs: Mapping[str, str]) -> float:
    """Return how long a topic with these settings keeps a record at least."""
    ttl_ms = int(configs.get("key.ttl.ms", -1))
    return min(inf if ttl_ms < 0 else ttl_ms, _without_ttl_ms(configs))


def _without_ttl_ms(configs: Mapping[str, str]) -> float:
    if "delete" not in configs.get("cleanup.policy", "delete"):
        return inf
    if configs.get("retention.bytes", "-1") != "-1":
        return -inf
    default_ms = -1 if configs.get("key.index") == "true" else 7 * DAY_MS
    kept_ms = int(configs.get("retention.ms", default_ms))
    return inf if kept_ms < 0 else kept_ms


def check_expired(world: World, batches: Sequence[RecordBatch], kept_ms: float, where: str) -> None:
    """Raise :exc:`Violation` if one of the deleted ``batches`` is younger than ``kept_ms``.

    A transaction's marker may go at any age, because the records before it go too.
    """
    for batch in batches:
        header = batch.header
        if header.is_control:
            continue
        is_stamped = header.timestamp_type is TimestampType.LOG_APPEND_TIME
        age_ms = true_ms(world) - max(
            0 if is_stamped else header.base_timestamp, header.max_timestamp
        )
        age_ms = min(age_ms, world.now_ms)  # It has not arrived before the run began.
        if age_ms + deletion_tolerance_ms(world) < kept_ms:
            raise Violation(
                "NothingGoesEarly",
                f"{where} loses offset {batch.header.base_offset} at an age of {age_ms} ms, "
                f"and its retention is {kept_ms} ms",
            )


class Lifetimes:
    """See the module."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._configs: dict[str, Mapping[str, str]] = {}
        self._group_configs: Mapping[str, Mapping[str, str]] = {}
        self._retention_ms: dict[str, float] = {}
        """The shortest that each topic has had, because a broker may apply a change late."""
        self._tombstone_ms: dict[str, float] = {}
        """The shortest too, because a longer time brings no tombstone back."""

    def image_changed(self, image: ClusterImage) -> None:
        """Learn the settings of the topics."""
        self._group_configs = image.group_configs
        for name, topic in image.topics.items():
            if name not in INTERNAL_TOPICS and self._configs.get(name) is not topic.configs:
                self._configs[name] = topic.configs
                earlier_ms = self._retention_ms.get(name, inf)
                self._retention_ms[name] = min(earlier_ms, retention_ms(topic.configs))
                tombstone_ms = int(topic.configs.get("delete.retention.ms", DAY_MS))
                self._tombstone_ms[name] = min(self._tombstone_ms.get(name, inf), tombstone_ms)

    def check_start(self, ledger: Ledger, start_offset: Offset, where: str) -> None:
        """Check the records before a replica's start, except those that a client has deleted."""
        name = ledger.topic_partition.topic
        if self._is_plain_queue(name):
            return  # Its finished jobs make room; its workload knows which those are.
        kept_ms = self._retention_ms.get(name)
        gone_to = max(ledger.deleted_to, ledger.archived_to)
        if kept_ms is not None and start_offset > gone_to:
            batches = ledger.committed_batches
            lost = [each for each in batches if gone_to < each.header.next_offset <= start_offset]
            if ledger.is_compacted:  # The others may be gone at any age.
                current = [each.offset for each in ledger.table.values.values()]
                lost = [
                    b
                    for b in lost
                    if any(b.header.base_offset <= at < b.header.next_offset for at in current)
                ]
            check_expired(self._world, lost, kept_ms, where)

    def _is_plain_queue(self, name: str) -> bool:
        keeps_unfinished = self._group_configs.get(name, {}).get(KEEP_UNFINISHED) == "true"
        return keeps_unfinished and "retention.ms" not in self._configs[name]

    def check_compaction(
        self, ledger: Ledger, broker: BrokerId, batches: Sequence[RecordBatch]
    ) -> None:
        """Look for young tombstones and values in the ``batches`` of a complete replica."""
        configs = self._configs.get(ledger.topic_partition.topic)
        if configs is None:
            return
        latest_ms = true_ms(self._world) + deletion_tolerance_ms(self._world)
        tombstone_ms = self._tombstone_ms[ledger.topic_partition.topic]
        needed = [
            it for it in ledger.table.tombstones if it.timestamp_ms + tombstone_ms > latest_ms
        ]
        if lag_ms := int(configs.get("min.compaction.lag.ms", 0)):
            needed += (
                record
                for batch in ledger.committed_batches
                if not batch.header.is_transactional
                for record in iterate_records(batch)
                if record.timestamp_ms + lag_ms > latest_ms
            )
        present = {record.offset for batch in batches for record in iterate_records(batch)}
        for record in needed:
            if record.offset not in present:
                raise Violation(
                    "NothingGoesEarly",
                    f"compaction has removed {record} from {ledger.topic_partition} on broker "
                    f"{broker} at an age of {true_ms(self._world) - record.timestamp_ms} ms",
                )
