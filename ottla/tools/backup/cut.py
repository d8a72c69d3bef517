"""Chooses what a backup contains: a position in the metadata log, and offsets in each partition.

Such a *cut* is consistent if it has no effect without its cause. No clock takes part in it. An
attempt reads these things in this order, and is repeated unless both proofs below hold:

1. The metadata. Every leader must have applied it.
2. Where the logs begin. If a record was deleted here because it moved to another log, its
   replacement was written before, and so lies below the ends of step 4.
3. How many records the compacted logs have. Whatever superseded a missing one is below these ends
   too. A copy with fewer records is not of this cut (:mod:`ottla.tools.backup.copying`).
4. Where the logs end: first ``__consumer_offsets``, then ``__scheduled_records``, then all others.
   A commit, an acknowledgement or a tombstone in the former follows its results in the latter.
5. The metadata again. This is the backup's: it has the schemas and epochs of all records.

**Transactions are whole** if ``__transaction_state`` has the same ends before and after step 4, and
all commits below these ends had their markers before step 4. Then a transaction has a commit marker
in all of its partitions or in none, and no later commit has had any effect. Coordinators hold their
requests meanwhile. That lets an attempt succeed under load, but the proof does not rely on it.

**The offsets are current** if the partitions that were read have the same leader epochs in step 5.
Then no deposed leader has responded.

Topics may come and go meanwhile. One that is *deleted* is not part of the cut, which names it if
its records may have moved beyond the ends. A *new* partition may have results, or part of a
transaction, so the attempt fails. Later attempts then list the partitions again at the end of step
4, and read the ends of the new ones too; only these attempts make transactions wait for that. What
is created after the list cannot be the cause of anything in the cut, and is empty in it.

If attempts fail for the whole request timeout, the cut leaves out the partitions that are
*unavailable*, and the backup is incomplete. If commits cannot get their markers, or a
coordinator is unavailable itself, the first proof is missing too, and the backup records that.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple
from uuid import UUID

from msgspec import Struct

from ottla.client.backoff import Retries
from ottla.client.errors import BrokerUnavailableError
from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.common.config.topic_settings import is_being_restored
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import (
    OttlaError,
    RequestTimedOutError,
    RetriableError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.topic_names import (
    CONSUMER_OFFSETS,
    INTERNAL_TOPICS,
    SCHEDULED_RECORDS,
    TRANSACTION_STATE,
)
from ottla.model.wording import named
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.leaders import PARTITIONS_AT_ONCE, Leaders
from ottla.tools.backup.metadata import decode_metadata
from ottla.v1.backups_pb2 import (
    ExportMetadataRequest,
    SettleTransactionsRequest,
    SettleTransactionsResponse,
)

HOLD_MS: Final = 2_000
"""How long transactions wait at most if the backup hangs or is killed during step 4."""

LONG_HOLD_MS: Final = 5_000
"""The same, after a slow broker or link has outlasted a hold. Brokers accept no more."""

LAG_POLL_MS: Final = 50
"""A leader gets :data:`HOLD_MS` to apply some metadata. A new attempt would ask for newer metadata,
which a busy leader lacks again."""

READ_FIRST: Final = (CONSUMER_OFFSETS, SCHEDULED_RECORDS)
"""The topics whose ends are read before those of the others, in this order."""


LogId = tuple[UUID, int]


class Metadata(NamedTuple):
    """The cluster's metadata at one position of its log."""

    snapshot: bytes
    image: ClusterImage
    compacted: Collection[str]
    unavailable: Mapping[TopicPartition, str]
    """The partitions that are left out, each with the reason."""

    def topics(self) -> list[TopicImage]:
        """Return the topics that can be read: all except those that are being restored."""
        topics = sorted(self.image.topics.items())
        return [topic for _, topic in topics if not is_being_restored(topic.configs)]

    def partitions(self) -> Iterator[TopicPartition]:
        """Yield the partitions of :meth:`topics` that are available."""
        for topic in self.topics():
            partitions = (TopicPartition(topic.name, n) for n in range(len(topic.partitions)))
            yield from (each for each in partitions if each not in self.unavailable)

    def leader_of(self, partition: TopicPartition) -> BrokerId:
        """Return the leader of a partition that exists."""
        return self.image.topics[partition.topic].partitions[partition.partition].leader

    def log_of(self, partition: TopicPartition) -> LogId:
        """Identify a partition that exists, also if its topic is deleted and created again."""
        return self.image.topics[partition.topic].topic_id, partition.partition

    def leader_epochs(self) -> dict[LogId, int]:
        """Return the leader epoch of each partition of :meth:`topics`."""
        return {
            (topic.topic_id, number): partition.leader_epoch
            for topic in self.topics()
            for number, partition in enumerate(topic.partitions)
        }

    def added_since(self, earlier: Metadata) -> list[TopicPartition]:
        """Return the partitions that were created since, or whose restore has completed."""
        known = earlier.leader_epochs()
        return [each for each in self.partitions() if self.log_of(each) not in known]


class Counted(NamedTuple):
    """The records of a log, without markers, from its start to an offset."""

    records: int
    end_offset: int


class ClusterCut(Struct, frozen=True, kw_only=True):
    """A consistent cut."""

    metadata: Metadata
    offsets: Mapping[TopicPartition, range]
    counts: Mapping[TopicPartition, Counted]
    time_ms: int
    """The latest time on a broker's clock just before the cut; only a label."""
    deleted: Collection[str]
    """Topics that were deleted while it was taken. Their records may have moved beyond it."""


class Ends(NamedTuple):
    """The result of step 4."""

    offsets: dict[TopicPartition, int]
    """Of the partitions of step 1, unless they are unknown to their leaders."""
    listed: Metadata
    """The metadata whose partitions were all read."""
    added: dict[TopicPartition, int]
    """The offsets of those that step 1 lacks."""


class _NotConsistentError(RetriableError):
    """An attempt to cut did not meet one of the proofs."""


class _LaggingError(_NotConsistentError):
    """A leader has not applied the metadata yet."""


class _NoCutError(BackupError):
    """Attempts have failed for the request timeout."""


class Cutter:
    """Takes cuts of one cluster."""

    def __init__(self, leaders: Leaders) -> None:
        self._leaders = leaders
        self._session = leaders.session
        self._metadata_offset = 0
        self._image: ClusterImage | None = None
        """The latest that any broker has reported."""
        self._unavailable: dict[TopicPartition, str] = {}
        self._uncountable: set[TopicPartition] = set()
        """Logs with damage. Their copy finds it too."""
        self._awaits_markers = True
        self._hold_ms = HOLD_MS
        self._lists_again = False
        """Whether partitions were created during an attempt."""

    async def export(self) -> Metadata:
        """Return the latest metadata."""
        request = ExportMetadataRequest(
            min_metadata_offset=self._metadata_offset, max_metadata_level=LATEST_LEVEL
        )
        response = await self._session.call_any(lambda b: b.backups.ExportMetadata, request)
        image = self._image = decode_metadata(response.snapshot, self._image).image
        self._metadata_offset = image.metadata_offset
        unavailable = {p: why for p, why in self._unavailable.items() if image.partition(p)}
        return Metadata(response.snapshot, image, frozenset(response.compacted_topics), unavailable)

    async def cut(self, known: Metadata, with_gaps: Collection[TopicPartition]) -> ClusterCut:
        """Return a cut; raise :exc:`BackupError` if attempts fail for the request timeout.

        ``known`` serves as step 1 of the first attempt. Partitions ``with_gaps`` are counted like
        compacted ones.
        """
        self._uncountable.difference_update(with_gaps)
        try:
            return await self._retried(known, with_gaps)
        except _NoCutError:
            if not await self._finds_obstacles(await self.export(), with_gaps):
                raise
        return await self._retried(await self.export(), with_gaps)

    async def _finds_obstacles(
        self, metadata: Metadata, with_gaps: Collection[TopicPartition]
    ) -> bool:
        """Note what further attempts must leave out, and return whether there is anything."""
        leaders = self._leaders
        leaders.learn(metadata.image)
        unreachable: dict[int, str] = {}

        async def probe(partition: TopicPartition) -> None:
            leader, end = metadata.leader_of(partition), None
            if leader in unreachable:
                self._unavailable[partition] = unreachable[leader]
                return
            try:
                end = (await leaders.offsets([partition], LATEST))[partition]
                if partition.topic in metadata.compacted or partition in with_gaps:
                    start = (await leaders.offsets([partition], EARLIEST))[partition]
                    await leaders.count({partition: range(start, end)})
            except UnknownTopicOrPartitionError:
                return  # deleted meanwhile
            except OttlaError as error:
                if not error.retriable:
                    raise
                if end is not None:
                    self._uncountable.add(partition)
                    return
                self._unavailable[partition] = str(error)
                if isinstance(error, RequestTimedOutError | BrokerUnavailableError):
                    unreachable[leader] = str(error)

        await for_each(metadata.partitions(), probe, at_once=PARTITIONS_AT_ONCE)
        if TRANSACTION_STATE in metadata.image.topics:
            await self._probe_commits()
        return bool(self._unavailable or self._uncountable)

    async def _probe_commits(self) -> None:
        try:
            await self._settle(await self.export(), hold_ms=0)
        except RetriableError as error:
            if self._unavailable or isinstance(error, RequestTimedOutError):
                self._awaits_markers = False
                self._unavailable.setdefault(TopicPartition(TRANSACTION_STATE, 0), str(error))

    async def _retried(self, known: Metadata, with_gaps: Collection[TopicPartition]) -> ClusterCut:
        timeout_ms = self._session.settings.request_timeout_ms
        retries = Retries(self._session.connections, timeout_ms, from_first_failure=True)
        while True:
            try:
                return await self._attempt(known, with_gaps)
            except OttlaError as error:
                if not error.retriable:
                    raise
                if not await retries.wait():
                    raise _NoCutError(
                        f"found no consistent state of the cluster in {timeout_ms} ms: {error}"
                    ) from error
            await self._session.metadata.renew()
            known = await self.export()

    async def _attempt(self, before: Metadata, with_gaps: Collection[TopicPartition]) -> ClusterCut:
        partitions = [each for each in before.partitions() if each.topic != TRANSACTION_STATE]
        await self._await_leaders(before, hold_ms=0)
        offsets = partial(self._leaders.offsets, omits_unknown=True)
        starts = await offsets(partitions, EARLIEST)
        counted = [p for p in starts if p.topic in before.compacted or p in with_gaps]
        first_ends = await offsets([p for p in counted if p not in self._uncountable], LATEST)
        ranges = {each: range(starts[each], end) for each, end in first_ends.items()}
        records = await self._leaders.count(ranges, omits_unknown=True)
        try:
            time_ms = await self._settle(before, hold_ms=self._hold_ms)
            ends = await self._ends_between_commits(before, starts)
        finally:
            await self._release(before)
        after = await self._same_leaders_as(before, ends.listed)
        read = {
            **{before.log_of(p): range(starts[p], end) for p, end in ends.offsets.items()},
            **{ends.listed.log_of(p): range(end) for p, end in ends.added.items()},
        }
        remaining = after.image.topic_names
        return ClusterCut(
            metadata=after,
            offsets=await self._offsets_in(after, read, ends.listed),
            counts={
                each: Counted(count, first_ends[each])
                for each, count in records.items()
                if before.log_of(each)[0] in remaining
            },
            time_ms=time_ms,
            deleted={
                each.topic
                for metadata, found in ((before, starts), (ends.listed, ends.added))
                for each in found
                if (log := metadata.log_of(each))[0] not in remaining and read.get(log, True)
            },
        )

    async def _same_leaders_as(self, before: Metadata, listed: Metadata) -> Metadata:
        """Return the metadata of step 5, if it proves that the offsets are current."""
        after = await self.export()
        was, now = listed.leader_epochs() | before.leader_epochs(), after.leader_epochs()
        if elected := [
            each
            for each in after.partitions()
            if (log := after.log_of(each)) in was and was[log] != now[log]
        ]:
            raise _NotConsistentError(
                f"{named(elected)} changed leaders; retry when the cluster changes less often"
            )
        if unread := [
            each
            for each in after.added_since(listed)
            if listed is before or each.topic in INTERNAL_TOPICS or _was_hidden(each, listed)
        ]:
            self._lists_again = True
            raise _were_created(unread)
        return after

    async def _offsets_in(
        self, after: Metadata, read: Mapping[LogId, range], listed: Metadata
    ) -> dict[TopicPartition, range]:
        offsets = dict.fromkeys(after.added_since(listed), range(0))
        for each in after.partitions():
            if (log := after.log_of(each)) in read:
                offsets[each] = read[log]
            elif each not in offsets and each.topic != TRANSACTION_STATE:
                await self._leaders.explain_unknown(each.topic)
                raise _NotConsistentError(f"the leader of {each} lacks it; check that broker")
        return offsets

    async def _ends_between_commits(
        self, metadata: Metadata, partitions: Collection[TopicPartition]
    ) -> Ends:
        if not self._awaits_markers:
            return await self._all_ends(metadata, partitions)
        coordinators = [each for each in metadata.partitions() if each.topic == TRANSACTION_STATE]
        decided = await self._leaders.offsets(coordinators, LATEST)
        await self._settle(metadata, hold_ms=self._hold_ms)
        ends = await self._all_ends(metadata, partitions)
        if await self._leaders.offsets(coordinators, LATEST) != decided:
            self._hold_ms = LONG_HOLD_MS
            raise _NotConsistentError(
                "transactions continued while the ends of the logs were read; "
                "run the command closer to the brokers, or when they have less load"
            )
        return ends

    async def _all_ends(self, before: Metadata, partitions: Collection[TopicPartition]) -> Ends:
        ends = await self._ends(partitions)
        listed = await self.export() if self._lists_again else before
        if listed is before or not (added := listed.added_since(before)):
            return Ends(ends, listed, {})
        if internal := [each for each in added if each.topic in INTERNAL_TOPICS]:
            raise _were_created(internal)  # their ends must be read first
        await self._await_leaders(listed, hold_ms=self._hold_ms)
        return Ends(ends, listed, await self._ends(added))

    async def _ends(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, int]:
        ends: dict[TopicPartition, int] = {}
        groups = [[p for p in partitions if p.topic == topic] for topic in READ_FIRST]
        for group in (*groups, [p for p in partitions if p.topic not in READ_FIRST]):
            ends |= await self._leaders.offsets(group, LATEST, omits_unknown=True)
        return ends

    async def _settle(self, metadata: Metadata, *, hold_ms: int) -> int:
        """Wait until every commit that is decided has its markers; return the brokers' time."""
        request = SettleTransactionsRequest(hold_ms=hold_ms if self._awaits_markers else None)
        responses = await self._ask_leaders(metadata, request)
        time_ms = max((each.now_ms for each in responses), default=0)
        if not self._awaits_markers:
            return time_ms
        left = {each.partition for each in metadata.partitions() if each.topic == TRANSACTION_STATE}
        if left := left.difference(*(each.partitions for each in responses)):
            raise _NotConsistentError(
                f"{TRANSACTION_STATE}-{min(left)} has no coordinator; start a broker that has a "
                "replica of it"
            )
        if any(each.metadata_offset < metadata.image.metadata_offset for each in responses):
            raise _LaggingError(
                "a broker lags behind the controller; check its disk and its network"
            )
        return time_ms

    async def _await_leaders(self, metadata: Metadata, *, hold_ms: int) -> None:
        """Settle until every leader has applied ``metadata``."""
        polls = Retries.polling(self._session.connections, HOLD_MS, interval_ms=LAG_POLL_MS)
        while True:
            try:
                await self._settle(metadata, hold_ms=hold_ms)
            except _LaggingError:
                if not await polls.wait():
                    raise
            else:
                self._leaders.learn(metadata.image)
                return

    async def _release(self, metadata: Metadata) -> None:
        if self._awaits_markers:
            with suppress(OttlaError):  # the hold expires
                await self._ask_leaders(metadata, SettleTransactionsRequest(hold_ms=0))

    async def _ask_leaders(
        self, metadata: Metadata, request: SettleTransactionsRequest
    ) -> list[SettleTransactionsResponse]:
        image = metadata.image
        leaders = set(map(metadata.leader_of, metadata.partitions()))
        serving = [each for each, broker in image.brokers.items() if not broker.fenced]
        responses = await self._leaders.call_brokers(
            sorted(leaders - {NO_BROKER}) or serving[:1],
            lambda broker: broker.backups.SettleTransactions,
            request,
        )
        self._metadata_offset = max(
            [self._metadata_offset, *(r.metadata_offset for r in responses)]
        )
        return responses


def _was_hidden(partition: TopicPartition, metadata: Metadata) -> bool:
    """Whether its topic was being restored. It is then new to a backup, but not empty."""
    topic = metadata.image.topics.get(partition.topic)
    return topic is not None and is_being_restored(topic.configs)


def _were_created(partitions: Collection[TopicPartition]) -> _NotConsistentError:
    return _NotConsistentError(
        f"{named(sorted(partitions))} did not exist yet; retry when the cluster changes less often"
    )
