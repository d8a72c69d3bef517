"""The services of a broker, as values and protocols. Both servers, Kafka's and gRPC's, call them.

A server translates between bytes and these values, and decides nothing. The *semantics* of a
request (defaults, limits, errors, waiting) are implemented in
:mod:`ottla.cluster.serving.services`, one module per service, and specified in
``proto/ottla/v1/*.proto``. The administrative services are in :mod:`ottla.cluster.api.admin`.

Two kinds of failure
--------------------
* A part of a request fails (one partition, one topic): its result *is* an :exc:`OttlaError`
  instead of a value, and the others are unaffected. Results come in the order asked.
* The request as a whole fails: the method *raises* an :exc:`OttlaError`.

Sizes are bytes, times are milliseconds, end offsets are exclusive.
"""

from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Collection,
    Iterable,
    Mapping,
    Sequence,
)
from enum import Enum
from typing import Protocol

from msgspec import Struct, field

from ottla.cluster.api.access import AccessService
from ottla.cluster.api.admin import AdministrationService, ConfigsService
from ottla.cluster.api.archives import ArchivesService
from ottla.cluster.api.backups import BackupsService
from ottla.cluster.api.contracts import ContractsService
from ottla.cluster.api.erasures import ErasuresService
from ottla.cluster.api.jobs import JobsService
from ottla.cluster.api.keys import KeysService
from ottla.cluster.api.lists import Listed
from ottla.cluster.api.publish import PublishService
from ottla.cluster.api.share import DeliveryService
from ottla.cluster.api.subscribe import SubscribeService
from ottla.cluster.api.transactions import TransactionMarkersService, TransactionsService
from ottla.common.metrics.history import History
from ottla.common.record.batch import RecordBatch, TimestampType
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.sharing import Encodings
from ottla.controller.requests import CreatedTopic, NewPartitions, NewTopic
from ottla.coordinator.requests import GroupListing, GroupRequest, ListGroups
from ottla.model.administration import (
    ArchiveStatus,
    BrokerDescription,
    RecentChange,
    SizeLimitStatus,
)
from ottla.model.contract import Contract
from ottla.model.errors import InvalidRequestError, OttlaError, Result
from ottla.model.ids import (
    BrokerId,
    LeaderEpoch,
    Offset,
    ProducerEpoch,
    ProducerId,
    TopicId,
    TopicPartition,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.limits import (
    ADMIN_TIMEOUT_DEFAULT_MS,
    FETCH_RESPONSE_BYTES_DEFAULT,
    FETCH_RESPONSE_BYTES_MAX,
    FETCH_WAIT_MAX_MS,
)
from ottla.model.mirroring import MirrorStatus
from ottla.model.replacing import replace
from ottla.storage.log.leader_epochs import EpochEnd
from ottla.storage.log.producer_state import ProducerEntry
from ottla.storage.segment.transaction_index import AbortedTransaction

# --- Produce ------------------------------------------------------------------------


class WritingTransaction(Struct, frozen=True):
    """The transaction that a request writes in."""

    transactional_id: str
    adds_partitions: bool = False
    """Whether partitions take part from their first record on (KIP-890's second version); else the
    producer has asked the coordinator for each of them before."""


class PartitionToAppend(Struct, frozen=True):
    """Batches as the client sent them, for one partition.

    A structured request arrives here as a batch too: the server fills a
    :class:`~ottla.common.record.builder.BatchBuilder` and passes what it builds.
    """

    topic_partition: TopicPartition
    batches: Sequence[RecordBatch]
    refusal: OttlaError | None = None
    """Why nothing of what the client sent may be appended; it is this partition's result."""
    transaction: WritingTransaction | None = None
    """Batches with the transactional bit need one."""
    is_prepared: bool = False
    """Whether the service has done what takes long."""
    verification: object = None
    """What the service knows of the transaction."""
    uses_reserve: bool = False
    """Whether a broker is moving these records out of another log, which a full disk allows."""
    last_check: Callable[[], None] | None = None
    """Is called just before the append, and raises the error that rejects it."""
    only_deletes: bool = False
    """Whether the service has found nothing but tombstones, for a topic with a size limit."""


class PartitionAppended(Struct, frozen=True, gc=False):
    """Where the records went."""

    base_offset: Offset
    end_offset: Offset
    log_append_time_ms: int
    log_start_offset: Offset
    is_repeat: bool = False
    """Whether the partition already had a batch with this number; only for a publisher's batch."""


class PendingProduce(Protocol):
    """An append that has been made and whose acknowledgement is outstanding."""

    def results(self) -> list[Result[PartitionAppended]] | None:
        """The results if they are known already, else ``None``. Never waits."""

    def when_done(self, done: Callable[[], None]) -> None:
        """Call ``done`` once when :meth:`results` are known; at once if they already are.

        It may run inside the commit, so it must not wait, raise or append. There is one callback
        per append: a caller uses either this method or :meth:`wait`.
        """

    def wait(self) -> Awaitable[list[Result[PartitionAppended]]]:
        """Wait until every partition is acknowledged as asked, failed or timed out."""


class ProduceService(Protocol):
    """Appends batches."""

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce | None:
        """Check and append now, in the order of the calls; the acknowledgement follows.

        ``None``: nothing was appended, because something takes long first. Then await
        :meth:`prepare_and_begin`.

        Raises:
            InvalidRequiredAcksError: ``acks`` is none of 0, 1, -1.
            InvalidRequestError: too many partitions, one named twice, a timeout out of range.
        """

    async def prepare_and_begin(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce:
        """Do what takes long, if anything does (recompress, ask a coordinator), then append.

        Raises as :meth:`begin_produce` does.
        """

    def describe_producers(
        self, partitions: Sequence[TopicPartition]
    ) -> list[Result[Sequence[ProducerEntry]]]:
        """Return the idempotent producers that each partition remembers.

        Raises :exc:`InvalidRequestError`: too many partitions, or one named twice.
        """


# --- Fetch --------------------------------------------------------------------------


class PartitionToFetch(Struct, frozen=True):
    """Where to read; ``max_bytes`` 0 means the default, ``leader_epoch`` ``None`` is unchecked."""

    topic_partition: TopicPartition
    offset: Offset
    max_bytes: int = 0
    leader_epoch: LeaderEpoch | None = None
    from_follower: bool = False
    """Read what is committed even if this broker only follows (KIP-392)."""
    rack: str = ""
    """The reader's rack; empty: unknown."""
    goes_to_preferred: bool = False
    """Where another replica is preferred, the reader wants to know it at once, and no records."""
    read_committed: bool = False
    """Read below the last stable offset only: nothing of transactions that are open."""
    without_aborted: bool = False
    """Leave out the records of aborted transactions, instead of listing these."""
    last_fetched_epoch: LeaderEpoch | None = None
    """The epoch of the reader's last record before ``offset``, to be compared with the log."""
    topic_id: TopicId | None = None
    """The topic must be this one, and not another that has its name by now."""
    refusal: OttlaError | None = None
    """Why a stream may not read it. That is reported at once, also if it has no records."""


class PartitionFetched(Struct, frozen=True):
    """Whole batches; the first may begin below the offset asked for."""

    topic_partition: TopicPartition
    offset: Offset
    """What was asked for."""
    records: Buffer
    next_offset: Offset
    high_watermark: Offset
    last_stable_offset: Offset
    log_start_offset: Offset
    timestamp_type: TimestampType = TimestampType.CREATE_TIME
    preferred_read_replica: BrokerId | None = None
    """A broker in the reader's rack that may be read from as well."""
    diverging: EpochEnd | None = None
    """Where the reader's records part from the log, if they do; then nothing was read."""
    aborted: Sequence[AbortedTransaction] = ()
    """The aborted transactions in :attr:`records`, by their first offsets. Only readers of
    committed records get them."""
    has_empty_batches: bool = False
    """False if all batches that were read have records."""
    is_downloading: bool = False
    """The next records are on their way from the archive; their arrival wakes the reader."""
    encodings: Encodings | None = None
    """The encodings of this result, if other readers may get the very same result."""


class FetchFailed(Struct, frozen=True):
    """One partition of a fetch that failed."""

    topic_partition: TopicPartition
    error: OttlaError


class FetchLimits(Struct, frozen=True, kw_only=True):
    """How long a fetch may wait, and how much it may return. A size of 0 means the default."""

    max_wait_ms: int
    min_bytes: int
    max_bytes: int
    response_bytes_max: int = FETCH_RESPONSE_BYTES_MAX
    """The largest ``max_bytes`` that a response of the server can hold."""
    reservation: Reservation | None = None
    """Records are read only as far as this gets memory for them; the caller releases it."""
    waited: Callable[[float], None] = lambda _seconds: None
    """Called with the seconds for which the request waited at the client's wish."""

    def checked(self) -> FetchLimits:
        """Return the limits with the defaults, and with a ``min_bytes`` that fits a response.

        Raises :exc:`InvalidRequestError` if a number is out of range.
        """
        if not 0 <= self.max_wait_ms <= FETCH_WAIT_MAX_MS:
            raise InvalidRequestError(
                f"max_wait_ms is {self.max_wait_ms}; use 0 to {FETCH_WAIT_MAX_MS}"
            )
        if 0 < self.min_bytes <= self.max_bytes <= self.response_bytes_max:
            return self
        if self.min_bytes < 0:
            raise InvalidRequestError(
                f"min_bytes is {self.min_bytes}; use 0 (which means 1) or more"
            )
        if not 0 <= self.max_bytes <= self.response_bytes_max:
            raise InvalidRequestError(
                f"max_bytes is {self.max_bytes}; use 0 (which means "
                f"{FETCH_RESPONSE_BYTES_DEFAULT}) to {self.response_bytes_max}"
            )
        max_bytes = self.max_bytes or FETCH_RESPONSE_BYTES_DEFAULT
        return replace(self, min_bytes=min(self.min_bytes or 1, max_bytes), max_bytes=max_bytes)


type RequestOrder = Callable[[Collection[TopicPartition]], Iterable[TopicPartition]]
"""Puts some partitions of a request into the order in which the request lists them."""


class FetchStream(Protocol):
    """A continuous read: the client steers it while results flow. See ``Log.FetchStream``."""

    def add(self, partitions: Sequence[PartitionToFetch]) -> None:
        """Read these too, or from another offset; :exc:`InvalidRequestError` past the limits."""

    def remove(self, partitions: Sequence[TopicPartition]) -> None:
        """Stop reading these; unknown ones are ignored."""

    def grant(self, credit_bytes: int) -> None:
        """Allow that many more bytes; :exc:`InvalidRequestError` if negative or too many."""

    def end_of_credit(self) -> None:
        """No more is granted: :meth:`responses` ends when what there is has been used up."""

    def responses(self) -> AsyncIterator[list[PartitionFetched | FetchFailed]]:
        """What each response carries, as it becomes readable and credit allows."""

    def close(self) -> None:
        """Stop; :meth:`responses` ends."""


class FetchSession(Protocol):
    """Partitions that are fetched again and again; a fetch costs nothing for the idle ones.

    One fetch runs at a time, and only :meth:`close` may be called meanwhile.
    """

    def update(
        self, partitions: Sequence[PartitionToFetch], forgotten: Sequence[TopicPartition] = ()
    ) -> None:
        """Add or move ``partitions``, then remove ``forgotten``. A fetch moves no position.

        Raises :exc:`InvalidRequestError` if a size is negative.
        """

    async def fetch(
        self, limits: FetchLimits, order: RequestOrder | None = None
    ) -> list[PartitionFetched | FetchFailed]:
        """Fetch as :meth:`FetchService.fetch` does, but leave out partitions with nothing new.

        Those have no records and no error, and the offsets that the last result for them had.
        Partitions that gave records are read last the next time, so that none starves.

        ``order`` is for a client that lists all its partitions in every request. The results are
        then those of :meth:`FetchService.fetch` for that request.
        """

    def close(self) -> None:
        """Forget all partitions; a fetch that waits returns."""


class FetchService(Protocol):
    """Reads batches."""

    async def fetch(
        self, partitions: Sequence[PartitionToFetch], limits: FetchLimits
    ) -> list[PartitionFetched | FetchFailed]:
        """Read once, waiting for ``min_bytes``.

        Raises:
            InvalidRequestError: too many partitions, one named twice, a number out of range.
            ThrottlingQuotaExceededError: too many requests are waiting, or no memory became free.
        """

    def open_session(self) -> FetchSession:
        """Open a session without partitions; the caller must close it."""

    def open_stream(self, limits: FetchLimits) -> FetchStream:
        """Open a continuous read with no partition and no credit yet.

        The caller releases the reservation after each response, before it asks for the next.
        """


# --- Offsets ------------------------------------------------------------------------


class SpecialPosition(Enum):
    """Positions that have a name."""

    EARLIEST = "earliest"
    LATEST = "latest"
    MAX_TIMESTAMP = "max timestamp"
    EARLIEST_LOCAL = "earliest local"
    LATEST_ARCHIVED = "latest archived"
    EARLIEST_UNARCHIVED = "earliest unarchived"


class FirstFrom(Struct, frozen=True):
    """The first record at or after an offset: to learn when it was written."""

    offset: Offset
    count_until: Offset | None = None
    """The offset below which records are also counted. The first record is then one that counts."""
    with_aborted: bool = False
    counts_exactly: bool = False
    """Never estimate the count from a sample."""
    measures_bytes: bool = False
    """Return the size of the batches instead of a count and a record."""
    without_open: bool = False
    """Do not count the records of open transactions."""


class OffsetToFind(Struct, frozen=True):
    """A position: a name, a timestamp in milliseconds, or the first record from an offset on."""

    topic_partition: TopicPartition
    position: SpecialPosition | FirstFrom | int
    leader_epoch: LeaderEpoch | None = None
    read_committed: bool = False
    """The end is the last stable offset instead of the high watermark."""


class OffsetFound(Struct, frozen=True):
    """-1 for offset and timestamp where no record answers the question."""

    offset: Offset
    timestamp_ms: int
    leader_epoch: LeaderEpoch
    records: int | None = None
    """The count that :class:`FirstFrom` requested."""
    is_upper_bound: bool = False
    uncompacted_bytes: int | None = None
    """The size that :class:`FirstFrom` requested, unless the log is or was compacted."""
    rewritten_end: int | None = None
    """The offset from which compaction has changed nothing under this leader. It is reported if
    :class:`FirstFrom` requested the size."""


class EpochToFind(Struct, frozen=True):
    """A leader epoch of the past whose end is asked for; ``leader_epoch`` is the present one."""

    topic_partition: TopicPartition
    epoch: LeaderEpoch
    leader_epoch: LeaderEpoch | None = None


class OffsetsService(Protocol):
    """Finds positions and deletes prefixes."""

    async def list_offsets(self, queries: Sequence[OffsetToFind]) -> list[Result[OffsetFound]]:
        """Answer each query; may read from the disk."""

    def known_offset(self, query: OffsetToFind) -> Result[OffsetFound] | None:
        """Answer a query at once; ``None`` if that needs :meth:`list_offsets`."""

    def end_offsets_of_epochs(
        self, queries: Sequence[EpochToFind]
    ) -> list[Result[EpochEnd | None]]:
        """Find for each epoch the largest one at or below it, and where that ended (KIP-320).

        ``None``: the partition has had no such epoch. A reader whose records of that epoch go
        further has records that were not committed.

        Raises :exc:`InvalidRequestError`: too many partitions, or one named twice.
        """

    async def delete_records(
        self,
        before: Sequence[tuple[TopicPartition, Offset]],
        *,
        timeout_ms: int = ADMIN_TIMEOUT_DEFAULT_MS,
    ) -> list[Result[Offset]]:
        """Delete below each offset (-1: the high watermark) and return the new log starts.

        When it returns, what was deleted stays so, whichever broker dies. Where that takes longer
        than ``timeout_ms`` the result is :exc:`RequestTimedOutError`, and the records are hidden.
        """

    def log_start_here(self, topic_partition: TopicPartition) -> Offset | None:
        """Return where the log of a partition starts; ``None``: this broker has no copy of it."""


class ProducerIdsService(Protocol):
    """Hands out producer ids."""

    async def init_producer_id(
        self,
        current: tuple[ProducerId, ProducerEpoch] | None,
    ) -> tuple[ProducerId, ProducerEpoch]:
        """Return a fresh id with epoch 0, or the given one with its epoch raised (KIP-360).

        Raises:
            InvalidRequestError: ``current`` was never given away.
            NotControllerError, RequestTimedOutError: no block of ids could be had.
        """


# --- Topics -------------------------------------------------------------------------


class PartitionDescription(Struct, frozen=True):
    """One partition; the last three are -1 where this broker does not lead it."""

    partition: int
    image: PartitionImage
    log_start_offset: Offset
    high_watermark: Offset
    size_bytes: int
    offline_reason: str = ""
    """Why it has no leader, if that is for the log that this broker has."""
    archive: ArchiveStatus | None = None
    size_limit: SizeLimitStatus | None = None
    mirror: MirrorStatus | None = None


class TopicDescription(Struct, frozen=True):
    """One topic."""

    topic: TopicImage
    internal: bool
    partitions: Sequence[PartitionDescription]
    max_message_bytes: int = 0
    """The topic's ``max.message.bytes`` as this broker resolves it; 0 for an internal topic."""
    has_plain_keys: bool = False
    """See :mod:`ottla.common.config.quoted_keys`."""
    contract: Contract | None = None


class TopicsService(Protocol):
    """Creates, deletes, grows and describes topics."""

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        """Create each, and wait until every partition has a leader that serves."""

    async def delete_topics(
        self, topics: Sequence[str | TopicId], *, timeout_ms: int = ...
    ) -> list[Result[None]]:
        """Delete each, by its name or by its id."""

    async def create_partitions(
        self,
        topics: Sequence[NewPartitions],
        *,
        validate_only: bool,
        timeout_ms: int = ...,
    ) -> list[Result[None]]:
        """Raise the number of partitions of each to the total given, and wait as for new topics."""

    def describe_topics(
        self, names: Sequence[str], *, include_internal: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        """Describe the topics named, or all."""


# --- The cluster ------------------------------------------------------------------------


class MetadataChange(Struct, frozen=True):
    """What is new in the cluster; the first of a watch is all there is."""

    image: ClusterImage
    topics: Sequence[tuple[str, Result[TopicDescription]]]
    """The topics that changed. Momentary figures, such as high watermarks, are not known here."""
    deleted_topics: Sequence[str]


class ClusterService(Protocol):
    """Describes the cluster and this broker."""

    @property
    def image(self) -> ClusterImage:
        """The cluster as this broker knows it."""

    @property
    def topic_names(self) -> Mapping[TopicId, str]:
        """The image's names of all topics, which cost less than the image that a caller may see."""

    async def metadata(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        """Describe the topics named, creating them if that is asked for and allowed; or all."""

    def just_fenced(self) -> Sequence[BrokerImage]:
        """Return the brokers that served until a moment ago."""

    async def find_topics(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicImage]]]:
        """Look up the topics named, creating them if that is asked for and allowed.

        Internal ones are found, and never created. Raises :exc:`InvalidRequestError` if too many
        are named.
        """

    def watch(self, names: Sequence[str]) -> AsyncGenerator[MetadataChange]:
        """Yield the topics named, or all, and then what changes, without end.

        Raises :exc:`InvalidRequestError` if too many are named.
        """

    def offline_partitions(self) -> int:
        """How many partitions cannot be used.

        Those that have no leader, and those whose log this broker should have and cannot open.
        """

    async def describe_broker(
        self, *, with_partitions: bool = True, only: Collection[TopicPartition] | None = None
    ) -> BrokerDescription:
        """This broker, its directories and, if wanted, the partitions in them or ``only`` some."""

    def recent_changes(self) -> Sequence[RecentChange]:
        """What changed in the cluster lately, the newest first."""

    def log_events(self) -> Sequence[str]:
        """This broker's latest log events as redacted JSON objects, the oldest first."""


# --- Consumer groups ------------------------------------------------------------------------


class GroupsService(Protocol):
    """Consumer groups whose coordinator is this broker, and who coordinates the others."""

    async def coordinator_of(self, group_id: str) -> BrokerId:
        """Return the broker that coordinates a group, whether or not the group exists.

        The first call of a cluster creates the topic ``__consumer_offsets``, and waits.

        Raises:
            InvalidGroupIdError: the id is empty.
            CoordinatorNotAvailableError: the group's partition has no leader, or not yet.
        """

    async def submit[T](self, request: GroupRequest[T]) -> T:
        """Have the group's coordinator answer a request; waits as long as the request means to.

        Raises the errors of the request's class, and:
            NotCoordinatorError: another broker coordinates the group.
            CoordinatorLoadInProgressError: this broker is still reading the group's log.
            CoordinatorNotAvailableError: the group's log takes no records at the moment.
        """

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        """Wait until the next heartbeat of a consumer group's member would return something new.

        Returns whether it would; ``False`` too as soon as the same member is waited for again, or
        sends a heartbeat, or is unknown here.
        """

    async def list_groups(self, which: ListGroups) -> Listed[GroupListing]:
        """List the groups that this broker coordinates.

        Raises :exc:`CoordinatorLoadInProgressError` if some of them take long to load.
        """


# --- Quotas ---------------------------------------------------------------------------------


class ClientRate(Protocol):
    """How much a client may get through of one thing, together with who shares its quota."""

    def spend(self, amount: float) -> None:
        """Take note of what got through, or will at once."""

    def wait_ms(self) -> int:
        """Return how long nothing more should get through; 0 if more may pass now."""


class ClientByteRate(Protocol):
    """How many bytes of records a client may get through, under its quotas and their topics'."""

    @property
    def portion_bytes(self) -> int:
        """How much should get through at a time."""

    def spend(self, sizes: Iterable[tuple[str, int]]) -> None:
        """Take note of bytes, each with its topic."""

    async def wait_turn(self, sizes: Iterable[tuple[str, int]]) -> None:
        """Wait until these bytes and all earlier ones are paid for; this replaces :meth:`spend`.

        Raises :exc:`ThrottlingQuotaExceededError` if the earlier ones take more than all windows.
        """

    def wait_ms(self) -> int:
        """Return how long nothing more should get through; 0 if more may pass now."""


class QuotasService(Protocol):
    """What each client may ask of this broker.

    A server asks for a client's rate, spends what a request brings or an answer carries, and keeps
    a client waiting that has to wait. ``user`` is without ``User:``; ``None``: there is no limit.
    """

    @property
    def has_quotas(self) -> bool:
        """Whether any quota is set; if not, a hot path need not ask for rates."""

    @property
    def limits_time(self) -> bool:
        """Whether any client has a :meth:`time_rate`."""

    def producer_rate(
        self, user: str, client_id: str, topics: Iterable[str]
    ) -> ClientByteRate | None:
        """Return the rate for the records that the client sends to these topics."""

    def consumer_rate(
        self, user: str, client_id: str, topics: Iterable[str]
    ) -> ClientByteRate | None:
        """Return the rate for the records of these topics that the client is sent."""

    def time_rate(self, user: str, client_id: str) -> ClientRate | None:
        """Return the rate for the microseconds in which the client keeps the broker busy."""

    def mutation_rate(self, user: str, client_id: str) -> ClientRate | None:
        """Return the rate for the partitions that the client creates and deletes."""

    def connection_rate(self, host: str) -> ClientRate | None:
        """Return the rate for the connections that an address opens."""

    def connections_max(self, user: str) -> int | None:
        """Return how many connections a user may have at a time."""


class Services(Struct, frozen=True, kw_only=True):
    """Everything a server needs."""

    produce: ProduceService
    fetch: FetchService
    offsets: OffsetsService
    producer_ids: ProducerIdsService
    topics: TopicsService
    configs: ConfigsService
    cluster: ClusterService
    administration: AdministrationService
    groups: GroupsService
    delivery: DeliveryService
    transactions: TransactionsService
    markers: TransactionMarkersService
    quotas: QuotasService
    access: AccessService
    archives: ArchivesService | None = None
    backups: BackupsService | None = None
    erasures: ErasuresService | None = None
    jobs: JobsService | None = None
    subscribe: SubscribeService | None = None
    keys: KeysService | None = None
    contracts: ContractsService | None = None
    publish: PublishService | None = None
    """Built on top of the others, so it is added last."""
    history: History = field(default_factory=History)
    """Unfiltered: a server sends only the part that its caller may describe."""
