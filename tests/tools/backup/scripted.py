"""A cluster in memory that responds to a backup or a restore, and that a test changes meanwhile."""

from types import SimpleNamespace
from uuid import UUID

from ottla.common.config.topic_settings import effective_value
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.controller.recent_responses import RecentResponses
from ottla.controller.snapshot import encode_snapshot
from ottla.controller.state import MetadataState
from ottla.model.archive import ClusterArchive
from ottla.model.errors import (
    OffsetOutOfRangeError,
    RequestTimedOutError,
    StorageError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.metadata_levels import ARCHIVE, LATEST_LEVEL, METADATA_FEATURE
from ottla.model.replacing import replace
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.storage.chunks.batches import batches_in
from ottla.tools.backup.capture import create_backup
from ottla.tools.backup.selection import Selection
from ottla.tools.backup.store import BackupStore
from ottla.v1 import backups_pb2, erasures_pb2, log_pb2
from simulation.loop import now_ms
from simulation.machines.store import SimulatedStore
from tests.cluster.world import ME, OTHER, broker, partition
from tests.support.virtual_time import Threads
from tests.tools.backup.test_batches import data, placed

WEB = TopicPartition("web", 0)
TIMEOUT_MS = 3_000
BACKOFF_MS = 500


class Scripted:
    """Is the admin client, its session, and both brokers. A fetch returns one batch."""

    def __init__(self, *, chunk_bytes=1, level=LATEST_LEVEL):
        brokers = {each: broker(each) for each in (ME, OTHER)}
        self.image = ClusterImage(
            cluster_id="shop",
            metadata_offset=9,
            brokers=brokers,
            metadata_level=level,
            archive=ClusterArchive(prefix="old") if level >= ARCHIVE else None,
        )
        self.logs_by_partition, self.starts, self.compacted, self.defaults = {}, {}, set(), {}
        self.calls, self.progress, self.time_ms = [], [], 1_000
        self.before = lambda _kind, _request: None
        self.settled = {}
        """Fields that replace those of a response to SettleTransactions."""
        self.unreadable, self.hangs = {}, False
        """Offsets by partition, and whether they are still downloading instead of failing."""
        self.holders = ()
        """Of every erasure."""
        self.hidden = set()
        """Topics whose offsets the user may not see."""
        self.bucket = SimulatedStore()
        self.store = BackupStore(self.bucket, threads=Threads, chunk_bytes=chunk_bytes)
        self.erasures = self.backups = self.log = self.connections = self.metadata = (
            self.snapshot
        ) = self
        self.settings = SimpleNamespace(request_timeout_ms=TIMEOUT_MS)
        self.brokers = {ME: ME, OTHER: OTHER}
        self.create("web")

    # --- For tests ---

    def create(self, name, count=1, configs=None, **fields):
        topic_id = UUID(int=self.image.metadata_offset)
        partitions = (replace(partition(), **fields),) * count
        self.delete(name)
        self._put(
            TopicImage(topic_id=topic_id, name=name, partitions=partitions, configs=configs or {})
        )
        for number in range(count):
            self.logs_by_partition[name, number], self.starts[name, number] = [], 0

    def delete(self, name):
        self._use({key: each for key, each in self.image.topics.items() if key != name})

    def change(self, name="web", **fields):
        topic = self.image.topics[name]
        self._put(replace(topic, partitions=tuple(replace(p, **fields) for p in topic.partitions)))

    def _put(self, topic):
        self._use({**self.image.topics, topic.name: topic})

    def _use(self, topics):
        names = {each.topic_id: name for name, each in topics.items()}
        offset = self.image.metadata_offset + 1
        self.image = replace(self.image, metadata_offset=offset, topics=topics, topic_names=names)

    def write(self, *batches, where=WEB):
        """A number stands for a batch with one record of that time."""
        batches = [data(each) if type(each) is int else each for each in batches]
        self.logs_by_partition[where] += placed(batches, self.end(where))

    def end(self, where):
        log = self.logs_by_partition[where]
        return log[-1].header.next_offset if log else self.starts[where]

    def once(self, kind, action, skipped=0):
        """Do something before one request."""
        due = self.count(kind) + skipped + 1
        self.before = lambda called, _: (
            action() if (called, self.count(kind)) == (kind, due) else None
        )

    def always(self, kind, action):
        self.before = lambda called, _: action() if called == kind else None

    def count(self, kind):
        return len(self.requests(kind))

    def requests(self, kind):
        return [request for called, request in self.calls if called == kind]

    def fetched(self):
        """Return the offsets that were fetched to be copied."""
        return [each.partitions[0].offset for each in self.requests("fetch") if each.max_bytes > 1]

    def advance(self, *progress):
        self.progress.append(progress)

    async def back_up(self, **options):
        return (await create_backup(self, self.store, advance=self.advance, **options)).manifest

    def select(self, **options):
        return Selection(self.store, **options)

    def path(self, file):
        return f"data/{file.name}"

    def backed_up(self, manifest, name="web"):
        """Return the time of each batch."""
        contents = (self.store.read(chunk.file) for chunk in manifest.topic(name).chunks())
        return [batch.header.max_timestamp for each in contents for batch in batches_in(each)]

    # --- The session ---

    def _usable(self):
        return self

    def now_ms(self):
        return now_ms() + 1

    def backoff(self):
        return SimpleNamespace(next_delay_ms=lambda: BACKOFF_MS)

    async def renew(self):
        self._called("renew", None)

    async def call_any(self, method, request):
        return method(self)(request)

    async def call_at(self, address, method, request):
        self.address = address
        return method(self)(request)

    def _called(self, kind, request):
        self.calls.append((kind, request))
        self.before(kind, request)

    # --- The brokers ---

    def ExportMetadata(self, request):  # noqa: N802
        self._called("export", request)
        levels = {METADATA_FEATURE: self.image.metadata_level}
        state = MetadataState(image=self.image, version=7, feature_levels=levels)
        snapshot = encode_snapshot(state, RecentResponses())
        return backups_pb2.ExportMetadataResponse(
            snapshot=snapshot, compacted_topics=self.compacted
        )

    def ReportCopy(self, request):  # noqa: N802
        self._called("report", request)
        count = len(self.image.erasures)
        assert request.first >= count
        return erasures_pb2.ReportCopyResponse(cluster_id=self.image.cluster_id, end=count)

    def SettleTransactions(self, request):  # noqa: N802
        self._called("settle", request)
        coordinators = self.image.topics.get(TRANSACTION_STATE)
        fields = {
            "now_ms": self.time_ms + self.address - ME,
            "partitions": range(len(coordinators.partitions) if coordinators else 0),
            "metadata_offset": self.image.metadata_offset,
        }
        return backups_pb2.SettleTransactionsResponse(**fields | self.settled)

    def ListOffsets(self, request):  # noqa: N802
        self._called(request.partitions[0].WhichOneof("position"), request)
        return log_pb2.ListOffsetsResponse(partitions=map(self._offset, request.partitions))

    def _offset(self, asked):
        where = asked.topic, asked.partition
        found = log_pb2.ListOffsetsResponse.Partition(topic=asked.topic, partition=asked.partition)
        if asked.topic not in self.image.topics or asked.topic in self.hidden:
            found.error.code = UnknownTopicOrPartitionError.code
        elif asked.earliest or asked.latest:
            found.offset = self.starts[where] if asked.earliest else self.end(where)
        elif any(
            asked.from_offset <= n < asked.count_until for n in self.unreadable.get(where, ())
        ):
            found.error.code = (RequestTimedOutError if self.hangs else StorageError).code
            found.error.message = "bad sector"
        else:
            assert (asked.count_aborted, asked.count_exactly) == (True, True)
            offsets = range(asked.from_offset, asked.count_until)
            batches = [b for b in self.logs_by_partition[where] if b.header.base_offset in offsets]
            data_batches = (b for b in self.logs_by_partition[where] if not b.header.is_control)
            found.records = sum(
                r.offset in offsets for b in data_batches for r in iterate_records(b)
            )
            if asked.measure_bytes and asked.topic not in self.compacted:
                found.uncompacted_bytes = sum(len(each.view) for each in batches)
        return found

    def fetch_serialized(self, request):
        self._called("fetch", request)
        (asked,) = request.partitions
        where, found = (asked.topic, asked.partition), log_pb2.PartitionFetched()
        found.next_offset, found.high_watermark = asked.offset, self.end(where)
        later = [b for b in self.logs_by_partition[where] if b.header.next_offset > asked.offset]
        if asked.topic not in self.image.topics:
            found.error.code = UnknownTopicOrPartitionError.code
        elif asked.offset < self.starts[where]:
            found.error.code = OffsetOutOfRangeError.code
        elif asked.offset in self.unreadable.get(where, ()):
            if not self.hangs:
                found.error.code, found.error.message = StorageError.code, "bad sector"
        elif later:
            found.batches, found.next_offset = bytes(later[0].view), later[0].header.next_offset
        return log_pb2.FetchResponse(partitions=[found]).SerializeToString()

    def restore_serialized(self, body):
        self._called("restore", request := backups_pb2.RestoreBatchesRequest.FromString(body))
        self.logs_by_partition[request.topic, request.partition] += split_batches(request.batches)

    # --- The admin client ---

    async def describe_erasures(self, ids):
        self._called("status", ids)
        return [SimpleNamespace(erasure_id=each, holders=self.holders) for each in ids]

    async def describe_cluster(self):
        return SimpleNamespace(metadata_level=self.image.metadata_level)

    async def describe_topics(self, names):
        self._called("describe", names)
        if names[0] not in self.image.topics:
            raise UnknownTopicOrPartitionError(f"{names[0]} does not exist")
        return [self.image.topics[names[0]]]

    async def create_topics(self, topics):
        self._called("create", wanted := topics[0])
        self.create(wanted.name, wanted.partitions, wanted.configs)
        return [self.image.topics[wanted.name]]

    async def delete_topics(self, names):
        self.delete(*names)

    async def delete_records(self, starts):
        self._called("delete records", starts)

    async def describe_configs(self, resources, keys):
        configs = self.image.topics[resources[0].name].configs
        values = {
            k: effective_value(k, topic_configs=configs, broker_configs=self.defaults) for k in keys
        }
        return {resources[0]: [SimpleNamespace(key=k, value=v) for k, v in values.items()]}

    async def alter_configs(self, changes):
        self._called("alter", changes)
