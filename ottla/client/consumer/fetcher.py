"""Fetches every assigned partition from the right broker, and delivers its records.

There is one task per broker (a :class:`~ottla.client.consumer.stream.FetchStream`), one for
position lookups, and one for metadata. Only :meth:`Fetcher.route` decides where a partition
belongs. It is called whenever the partition's state changes, and leaves the partition:

    * on the stream of its leader, or of a follower in the consumer's rack
      (:mod:`ottla.client.consumer.read_replicas`);
    * waiting for a leader, until new metadata arrives; or backing off, until a timer fires or a
      newer leader replaces the one that failed;
    * being looked up: it has no position yet, or its position is out of range or unverified;
    * paused, or blocked by an error until the application seeks elsewhere.

A transient error never blocks a partition. The partition backs off and is retried,
and the application gets the error through :mod:`ottla.client.consumer.rejections`: at once if
access is denied, and otherwise when it has outlasted a failover. Likewise, a partition waits for a
schema that cannot be loaded, while the others continue.

After an error from a follower, the partition returns to its leader, which decides whether the
offset is out of range or a disk has failed. Each continues where the other ended, so no record is
repeated or skipped.

Credit: ``prefetch_bytes`` is divided evenly between the streams; see
:meth:`~ottla.client.consumer.stream.FetchStream.replenish`. A new stream gets its share at once,
even though idle streams may still hold larger shares that were granted earlier: waiting for those
could take forever.

No task fails silently: if one ends unexpectedly, the next call to the consumer raises.
"""

import asyncio
import logging
import random
from collections import OrderedDict
from collections.abc import Hashable
from typing import Final

from ottla.client.backoff import backoff_delay_ms
from ottla.client.connections import Connections
from ottla.client.consumer.partition_reader import PartitionReader
from ottla.client.consumer.positions import PositionFinder
from ottla.client.consumer.read_replicas import ReadReplicas
from ottla.client.consumer.record import ConsumerRecord
from ottla.client.consumer.rejections import Rejections
from ottla.client.consumer.stream import FetchStream
from ottla.client.errors import ACCESS_REFUSALS, LogTruncatedError
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.client.metadata import MetadataCache, patience_ms
from ottla.client.offset_lookup import OffsetLookup
from ottla.client.rpc import error_from_message
from ottla.client.schemas.reading import TypedRecords
from ottla.client.settings import ConsumerSettings
from ottla.client.tasks import ClientTasks
from ottla.model.errors import (
    CorruptMessageError,
    FencedLeaderEpochError,
    OffsetNotAvailableError,
    OffsetOutOfRangeError,
    OttlaError,
    StorageError,
    UnknownLeaderEpochError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.skipped_records import skipped_in
from ottla.v1 import log_pb2

_log = logging.getLogger(__name__)

FETCH_STREAM_ENDED: Final = "fetch_stream_ended"
"""Log event, with the broker's id and the reason. Its partitions are read on elsewhere or later."""

CORRUPT_FETCHES_MAX: Final = 3
"""How often in a row a batch may arrive damaged. The damage may be on the wire, so it is fetched
again. If it stays, the application gets the error, and retries wait for a sound replica."""

LEADER_BACKOFF_MS: Final = 10
"""Before the first retry after a broker does not lead, or not yet: brokers learn of an
election within a few milliseconds of each other."""

DISK_FAILURES_GAP_MS: Final = 1_000
"""Two failures that lie further apart than this and the back-off are two stories."""

FOLLOWER_BEHIND_MAX: Final = 4
"""How often in a row a follower may say that it does not have an offset yet. The leader, which sent
us there, expected that it did; with the back-off in between this takes less than 100 ms."""

FOLLOWER_LEFT: Final = "read_replica_left"
"""Log event, with partition, broker and reason: a follower did not serve; the leader is asked."""

_MOVED_BACK: Final = OttlaError("a partition was rewound to an earlier offset")


class Fetcher:
    """See above. Belongs to the event loop that runs when it is made."""

    def __init__(
        self,
        connections: Connections,
        metadata: MetadataCache,
        settings: ConsumerSettings,
        lookup: OffsetLookup,
    ) -> None:
        self.failure: OttlaError | None = None
        """Why the consumer can do nothing more."""
        self.readers: dict[TopicPartition, PartitionReader] = {}
        self.refusals = Rejections()
        self.undecodable: dict[PartitionReader, None] = {}
        """Partitions that have stopped at a record that is to be skipped or put aside."""
        self.positions = PositionFinder(
            lookup, metadata, settings, found=self._position_found, failed=self._report
        )
        self._connections = connections
        self._metadata = metadata
        self._settings = settings
        has_types = settings.key_type is not None or settings.value_type is not None
        self._typed = TypedRecords(settings) if has_types else None
        self._awaiting_schemas: set[PartitionReader] = set()
        self._streams: dict[int, FetchStream] = {}
        self._stream_of: dict[PartitionReader, FetchStream] = {}
        self._turns: OrderedDict[PartitionReader, None] = OrderedDict()
        # Only those that may have records to hand out, so that idle partitions cost nothing.
        self._blocked: set[PartitionReader] = set()
        self._failures: dict[PartitionReader, int] = {}
        self._damaged: dict[PartitionReader, int] = {}
        self._disk_failures: dict[PartitionReader, tuple[float, float]] = {}
        # When the leader first reported that, and last, monotonic.
        self._unreachable: set[int] = set()
        """The brokers that only this client cannot reach, once it has warned of that."""
        self._broker_failures: dict[int, int] = {}
        self._timers: dict[PartitionReader, asyncio.TimerHandle] = {}
        self._replicas = ReadReplicas(lease_ms=settings.metadata_max_age_ms)
        self._leases: dict[PartitionReader, asyncio.TimerHandle] = {}
        self.tasks = ClientTasks("consumer", self.fail)
        self._has_freed = False
        self._random = random.SystemRandom()
        self._loop = asyncio.get_running_loop()
        self._updates = asyncio.Event()

    def start(self) -> None:
        """Begin to look up positions and to fetch."""
        self.tasks.spawn(self.positions.run(), name="ottla-consumer-positions")

    async def stop(self) -> None:
        """End all tasks."""
        for timer in (*self._timers.values(), *self._leases.values()):
            timer.cancel()
        await self.tasks.stop()
        if self._typed is not None:
            await self._typed.lookups.stop()

    # --- What is read -----------------------------------------------------------------------

    def add(self, partition: TopicPartition, *, begin: int | None = None) -> PartitionReader:
        """Read a partition, from ``begin`` (earliest or latest) or else by the policy."""
        reader = self.readers[partition] = PartitionReader(partition, self._settings, self._typed)
        self.positions.find(reader, begin=begin)
        return reader

    def withhold(self, reader: PartitionReader) -> None:
        """Hand out nothing of a partition, whatever the application says, and fetch no more."""
        reader.is_withheld = True
        self._turns.pop(reader, None)
        reader.drop_buffer()
        self.route(reader)

    def release(self, reader: PartitionReader) -> None:
        """Hand out a partition that was withheld, if it is still read."""
        if self.readers.get(reader.topic_partition) is reader:
            reader.is_withheld = False
            self.route(reader)
            self._tell()

    def remove(self, partition: TopicPartition) -> None:
        """Read a partition no more."""
        reader = self.readers.pop(partition)
        self._turns.pop(reader, None)
        self.positions.forget(reader)
        self._blocked.discard(reader)
        self._failures.pop(reader, None)
        self._damaged.pop(reader, None)
        self._disk_failures.pop(reader, None)
        self._replicas.forget(partition)
        self.refusals.clear(partition)
        for timers in (self._timers, self._leases):
            timer = timers.pop(reader, None)
            if timer is not None:
                timer.cancel()
        self._detach(reader)

    def seek(
        self,
        reader: PartitionReader,
        offset: int | None,
        epoch: int | None = None,
        *,
        begin: int | None = None,
    ) -> None:
        """Read on at ``offset`` of leader ``epoch``, or wherever a look-up finds (``None``)."""
        self.positions.forget(reader)
        self._blocked.discard(reader)
        self._disk_failures.pop(reader, None)
        self.refusals.clear(reader.topic_partition)
        self._detach(reader)
        reader.seek(offset, epoch)
        if offset is None:
            self.positions.find(reader, begin=begin)
        else:
            self.route(reader)

    def seek_to_commit(self, reader: PartitionReader, committed: OffsetAndMetadata | None) -> None:
        """Read on at a group's committed offset, or by the policy if it has none."""
        if committed is None:
            self.seek(reader, None)
        else:
            reader.skipped = skipped_in(committed.metadata)
            self.seek(reader, committed.offset, committed.leader_epoch)

    def pause(self, reader: PartitionReader) -> None:
        """Hand out nothing of a partition, and fetch no more of it."""
        reader.is_paused = True
        self.refusals.clear(reader.topic_partition)
        self._turns.pop(reader, None)
        paused_bytes = sum(each.buffered_bytes for each in self.readers.values() if each.is_paused)
        if paused_bytes > self._settings.prefetch_bytes // 2:
            reader.drop_buffer()
        self.route(reader)

    def resume(self, reader: PartitionReader) -> None:
        """Go on where the pause began."""
        reader.is_paused = False
        self._give_turn(reader)
        self.route(reader)
        self._tell()

    # --- What comes out -----------------------------------------------------------------------

    def take(
        self, records_max: int, *, partitions_max: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        """Return up to ``records_max`` records that are in memory, partitions taking turns."""
        taken: dict[TopicPartition, list[ConsumerRecord]] = {}
        left = records_max
        for _ in range(len(self._turns)):
            reader = next(iter(self._turns))
            records = self._take_from(reader, left)
            self._end_turn(reader)
            if records:
                taken[reader.topic_partition] = records
                left -= len(records)
                if not left or len(taken) == partitions_max:
                    break
        self._replenish_if_freed()
        return taken

    def take_one(self) -> ConsumerRecord | None:
        """Return one record that is in memory; a partition keeps its turn for a whole batch."""
        for _ in range(len(self._turns)):
            reader = next(iter(self._turns))
            if (record := reader.take_next()) is not None:
                return record
            records = self._take_from(reader, 1)
            if self._has_freed or not records:
                self._end_turn(reader)
            self._replenish_if_freed()
            if records:
                return records[0]
        return None

    def raise_errors(self) -> None:
        """Raise what the application does not know yet; if nothing else can come, what it knows.

        An error of a partition comes after the records before it.
        """
        if self.failure is not None:
            raise self.failure.with_traceback(None)
        if self.refusals.unraised:
            raise self.refusals.take().with_traceback(None)
        if not self._blocked:
            return
        stuck = [each for each in self._blocked if not each.has_buffered and not each.is_silent]
        is_all = len(stuck) == sum(not each.is_silent for each in self.readers.values())
        for reader in stuck:
            if is_all or not reader.is_error_raised:
                reader.is_error_raised = True
                assert reader.blocked_by is not None
                raise reader.blocked_by.with_traceback(None)

    def note_refusal(self, source: Hashable, error: OttlaError) -> None:
        """Report to the application that a partition or a call was refused, and is retried."""
        self.refusals.note(source, error, self._now_ms())
        self._tell()

    def _report(self, reader: PartitionReader, error: OttlaError) -> None:
        """Report why a partition is being retried, once the application wants its next record."""
        reader.hindrance = error
        if not (reader.has_buffered or reader.is_silent) or isinstance(error, ACCESS_REFUSALS):
            self.refusals.note(reader.topic_partition, error, self._now_ms())
        self._tell()

    async def wait_for_updates(self) -> None:
        """Wait until there may be records, positions or errors that were not there before."""
        await self._updates.wait()

    def _give_turn(self, reader: PartitionReader) -> None:
        """Let a partition take turns if it has something to hand out; it keeps a place it has."""
        if reader.has_buffered and not reader.is_silent:
            self._turns[reader] = None

    def _end_turn(self, reader: PartitionReader) -> None:
        self._turns.pop(reader, None)
        self._give_turn(reader)

    def _take_from(self, reader: PartitionReader, records_max: int) -> list[ConsumerRecord]:
        buffered_bytes = reader.buffered_bytes
        records = reader.take(records_max)
        self._has_freed |= reader.buffered_bytes != buffered_bytes
        if reader.undecodable is not None:
            self.undecodable[reader] = None
        if reader.blocked_by is not None and reader not in self._blocked:
            # It could not be decoded: fetching on would only bring what must not be handed out.
            self.route(reader)
        if reader.awaited_schema is not None and reader not in self._awaiting_schemas:
            self._awaiting_schemas.add(reader)
            self.tasks.spawn(self._load_schema(reader), name="ottla-consumer-schema")
        return records

    async def _load_schema(self, reader: PartitionReader) -> None:
        """Retry until the partition has its schema, or no longer needs it."""
        assert self._typed is not None, "only typed records need schemas"
        while (schema_id := reader.awaited_schema) is not None and self.readers.get(
            reader.topic_partition
        ) is reader:
            try:
                await self._typed.lookups.load(schema_id)
            except OttlaError as error:
                self.note_refusal(reader, error)
                await asyncio.sleep(self._settings.retry_backoff_max_ms / 1000)
            else:
                reader.awaited_schema = None
        self._awaiting_schemas.discard(reader)
        self.refusals.clear(reader)
        self._tell()

    # --- Where a partition belongs --------------------------------------------------------------

    def route(self, reader: PartitionReader) -> None:
        """Put a partition where it belongs now."""
        if reader.blocked_by is not None:
            self._blocked.add(reader)
        if (
            self.failure is not None
            or reader.is_silent
            or reader.blocked_by is not None
            or reader.fetch_offset is None
            or self.positions.is_finding(reader)
            or reader in self._timers
        ):
            self._detach(reader)
            return
        leader = self._metadata.snapshot.leader_of(reader.topic_partition)
        if leader is None:
            self._detach(reader)
            self._wait_for_leader(reader)
            return
        if self.positions.must_verify(reader):
            self._detach(reader)
            self.positions.find(reader)
            return
        follower = self._replicas.follower(
            reader.topic_partition, self._metadata.snapshot, self._now_ms()
        )
        broker_id = leader.broker_id if follower is None else follower
        stream = self._streams.get(broker_id) or self._open_stream(broker_id)
        if self._stream_of.get(reader) is stream and reader.follower == follower:
            return
        self._detach(reader)
        if stream.can_serve(reader):
            reader.move_to(leader, follower=follower)
            reader.topic_id = self._metadata.snapshot.topics[reader.topic_partition.topic].topic_id
            if follower is not None:
                self._begin_lease(reader)
            self._stream_of[reader] = stream
            stream.add(reader)
            stream.replenish(self._share_bytes())
        else:
            stream.end(_MOVED_BACK)

    def metadata_updated(self) -> None:
        """Leaders may have moved."""
        for reader in [each for each in self.readers.values() if not each.is_withheld]:
            if reader in self._timers and self._has_newer_leader(reader):
                self._timers.pop(reader).cancel()
            self.route(reader)

    def _has_newer_leader(self, reader: PartitionReader) -> bool:
        """Whether another leader was elected since the partition was last read."""
        snapshot = self._metadata.snapshot
        return snapshot.newer_leader(reader.topic_partition, reader.leader) is not None

    def _detach(self, reader: PartitionReader) -> None:
        stream = self._stream_of.pop(reader, None)
        if stream is not None:
            stream.remove(reader.topic_partition)
            # What it holds, and what was granted for it, is the others' from now on.
            stream.replenish(self._share_bytes())

    def _wait_for_leader(self, reader: PartitionReader) -> None:
        """New metadata will route it again; a look-up shows whether its topic is gone."""
        error = self._metadata.snapshot.why_no_leader(reader.topic_partition)
        if isinstance(error, UnknownTopicOrPartitionError) or not error.retriable:
            self.positions.find(reader)
        else:
            self._metadata.request_refresh()

    def _position_found(self, reader: PartitionReader) -> None:
        self.refusals.clear(reader.topic_partition)
        failures = self._failures.get(reader, 0)
        if failures > 1 and reader.blocked_by is None:
            # Found before, and still the broker refused to read there.
            self._back_off(reader, failures - 1)
        else:
            self.route(reader)
        self._tell()

    def _block(self, reader: PartitionReader, error: OttlaError) -> None:
        reader.block(error)
        self.route(reader)
        self._tell()

    def _back_off(
        self, reader: PartitionReader, failures: int, initial_ms: int | None = None
    ) -> None:
        """Route the partition again after a delay, or now if a newer leader is known."""
        if self._has_newer_leader(reader):
            self._detach(reader)
            self.route(reader)
            return
        delay_ms = backoff_delay_ms(
            failures,
            initial_ms or self._settings.retry_backoff_ms,
            self._settings.retry_backoff_max_ms,
            self._random,
        )
        timer = self._timers.get(reader)
        if timer is not None:
            timer.cancel()
        self._timers[reader] = self._loop.call_later(delay_ms / 1000, self._end_back_off, reader)
        self._detach(reader)

    def _end_back_off(self, reader: PartitionReader) -> None:
        del self._timers[reader]
        self.route(reader)

    # --- Streams ------------------------------------------------------------------------------

    def _open_stream(self, broker_id: int) -> FetchStream:
        stream = FetchStream(
            self._connections.to(self._metadata.snapshot.brokers[broker_id]),
            self._settings,
            received=self._received,
            leader_epoch_of=self._leader_epoch_of,
            doubted=self._metadata.request_refresh,
        )
        self._streams[broker_id] = stream
        self.tasks.spawn(self._run_stream(broker_id, stream), name=f"ottla-fetch-{broker_id}")
        return stream

    async def _run_stream(self, broker_id: int, stream: FetchStream) -> None:
        reason = await stream.run()
        del self._streams[broker_id]
        readers = [reader for reader, its in self._stream_of.items() if its is stream]
        for reader in readers:
            del self._stream_of[reader]
        if reason is _MOVED_BACK:
            self.metadata_updated()
            return
        _log.info(FETCH_STREAM_ENDED, extra={"broker_id": broker_id, "reason": str(reason)})
        if isinstance(reason, ACCESS_REFUSALS):
            for reader in readers:
                self._report(reader, reason)
        elif not reason.retriable:
            # The broker refuses to serve us at all: that is for the application to know.
            self.fail(reason)
            return
        failures = 0 if stream.has_received else self._broker_failures.get(broker_id, 0)
        self._broker_failures[broker_id] = failures + 1
        explained = self._metadata.stream_ended(stream.address, reason)
        if not failures:
            self._unreachable.discard(broker_id)
        if explained is not reason and broker_id not in self._unreachable:
            self._unreachable.add(broker_id)
            _log.warning("cannot read from broker %d: %s", broker_id, explained)
        for reader in readers:
            if reader.follower is None:
                self._back_off(reader, failures)
            else:
                self._leave_follower(reader, reason)

    def _received(self, stream: FetchStream, fetched: log_pb2.PartitionFetched) -> None:
        partition = TopicPartition(fetched.topic, fetched.partition)
        reader = stream.readers.get(partition)
        if reader is None:
            stream.replenish(self._share_bytes())
            return
        if fetched.error.code:
            self._fetch_failed(reader, error_from_message(fetched.error))
            return
        reader.high_watermark = fetched.high_watermark
        if not fetched.batches:
            self.refusals.clear(partition)
            self._take_name(reader, fetched)
            return
        before = reader.fetch_offset
        try:
            reader.receive(fetched.batches)
        except LogTruncatedError as error:
            self.positions.find(reader, lost=error)
            self.route(reader)
        except CorruptMessageError as error:
            self._received_damaged(reader, error, is_new=reader.fetch_offset != before)
        else:
            self.refusals.clear(partition)
            if reader.fetch_offset != before:
                self._failures.pop(reader, None)
                self._damaged.pop(reader, None)
                self._disk_failures.pop(reader, None)
            else:
                stream.replenish(self._share_bytes())
            self._take_name(reader, fetched)
        self._give_turn(reader)
        self._tell()

    def _received_damaged(
        self, reader: PartitionReader, error: CorruptMessageError, *, is_new: bool
    ) -> None:
        failures = 0 if is_new else self._damaged.get(reader, 0)
        self._damaged[reader] = failures + 1
        if failures + 1 < CORRUPT_FETCHES_MAX:
            self._back_off(reader, failures)
        elif reader.follower is not None:
            self._leave_follower(reader, error)
        else:
            self._report(reader, error)
            self._back_off(reader, failures)

    def _fetch_failed(self, reader: PartitionReader, error: OttlaError) -> None:
        """The broker dropped the partition from the stream because of ``error``."""
        failures = self._failures.get(reader, 0)
        self._failures[reader] = failures + 1
        if reader.follower is not None:
            if isinstance(error, OffsetNotAvailableError) and failures + 1 < FOLLOWER_BEHIND_MAX:
                initial_ms = min(LEADER_BACKOFF_MS, self._settings.retry_backoff_ms)
                self._back_off(reader, failures, initial_ms)
            else:
                self._leave_follower(reader, error)
            return
        if isinstance(error, OffsetOutOfRangeError):
            self.positions.find(reader, is_unproven=reader.give_up_proof())
            self.route(reader)
        elif isinstance(error, ACCESS_REFUSALS):
            self._report(reader, error)
            self._back_off(reader, failures)
        elif error.retriable:
            if self._disk_stays_failed(reader, error):
                self._report(reader, error)
            if error.refreshes_metadata:
                self._metadata.request_refresh()
            # A leader that was just elected, or is just to be, is soon ready.
            initial_ms = min(LEADER_BACKOFF_MS, self._settings.retry_backoff_ms)
            self._back_off(reader, failures, initial_ms)
        else:
            self._block(reader, error)

    def _disk_stays_failed(self, reader: PartitionReader, error: OttlaError) -> bool:
        """Whether the leader's disk or the archive has failed for longer than a failover takes."""
        if not isinstance(error, StorageError):
            self._disk_failures.pop(reader, None)
            return False
        now_ms = self._now_ms()
        first_ms, last_ms = self._disk_failures.get(reader, (now_ms, now_ms))
        if now_ms - last_ms > self._settings.retry_backoff_max_ms + DISK_FAILURES_GAP_MS:
            first_ms = now_ms  # it was read in between, although nothing new was there
        self._disk_failures[reader] = (first_ms, now_ms)
        return now_ms - first_ms >= min(patience_ms(error), self._settings.request_timeout_ms)

    # --- Followers ----------------------------------------------------------------------------

    def _take_name(self, reader: PartitionReader, fetched: log_pb2.PartitionFetched) -> None:
        """Read on from the follower that the leader names, if it does."""
        if not self._settings.client_rack or reader.follower is not None:
            return
        assert reader.leader is not None, "it was read from"
        named = fetched.HasField("preferred_read_replica")
        partition, now_ms = reader.topic_partition, self._now_ms()
        self._replicas.named(
            partition, fetched.preferred_read_replica if named else None, reader.leader, now_ms
        )
        self.route(reader)

    def _begin_lease(self, reader: PartitionReader) -> None:
        """Read from a follower until it is time to ask the leader again."""
        lease = self._leases.pop(reader, None)
        if lease is not None:
            lease.cancel()
        left_ms = self._replicas.left_ms(reader.topic_partition, self._now_ms())
        self._leases[reader] = self._loop.call_later(left_ms / 1000, self._end_lease, reader)

    def _end_lease(self, reader: PartitionReader) -> None:
        """Read from the leader, which may name another follower, or none."""
        del self._leases[reader]
        self._replicas.dropped(reader.topic_partition)
        self.route(reader)

    def _leave_follower(self, reader: PartitionReader, error: OttlaError) -> None:
        """Read on from the leader, because the follower failed."""
        partition = reader.topic_partition
        assert reader.follower is not None, "a follower failed"
        _log.info(
            FOLLOWER_LEFT,
            extra={
                "partition": str(partition),
                "broker_id": reader.follower,
                "reason": str(error),
            },
        )
        if isinstance(error, FencedLeaderEpochError | UnknownLeaderEpochError):
            # Nothing is wrong with it: a leader was elected, and one of us does not know yet.
            self._replicas.dropped(partition)
        else:
            self._replicas.failed(partition, reader.follower, self._now_ms())
        if error.refreshes_metadata:
            self._metadata.request_refresh()
        self._failures.pop(reader, None)
        self._damaged.pop(reader, None)
        self._detach(reader)
        self.route(reader)

    def _replenish_if_freed(self) -> None:
        if not self._has_freed:
            return
        self._has_freed = False
        share_bytes = self._share_bytes()
        for stream in self._streams.values():
            stream.replenish(share_bytes)

    def _share_bytes(self) -> int:
        return max(1, self._settings.prefetch_bytes // max(1, len(self._streams)))

    def _now_ms(self) -> float:
        return self._loop.time() * 1000

    def hint_about_leader(self, partition: TopicPartition) -> str:
        """Return what to add to an error, if only this client cannot reach the leader."""
        snapshot = self._metadata.snapshot
        leader = snapshot.leader_of(partition)
        return self._metadata.paths.hint(snapshot.brokers[leader.broker_id]) if leader else ""

    def _leader_epoch_of(self, partition: TopicPartition) -> int | None:
        leader = self._metadata.snapshot.leader_of(partition)
        return None if leader is None else leader.leader_epoch

    # --- Ends ---------------------------------------------------------------------------------

    def fail(self, error: OttlaError) -> None:
        """End the consumer because of ``error``; the next call to it raises."""
        if self.failure is None:
            self.failure = error
            self.tasks.cancel()
            self._tell()

    def _tell(self) -> None:
        """Wake the waiters for changes."""
        self._updates.set()
        self._updates.clear()
