"""The clients' settings, with the names that Kafka's Python clients use.

Each area is one frozen dataclass: a field is a setting with its default, and the text below the
field documents it. The ``*Options`` dictionaries repeat the names and types, because that is how
Python describes keyword arguments to an editor; a test keeps the two consistent.

Sizes are bytes and times milliseconds, as in the names.
"""

import difflib
import os
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any, Final, Literal, TypedDict, cast

from ottla.client.addresses import parse_addresses
from ottla.client.errors import DeserializationError
from ottla.client.partitioners import Partitioner
from ottla.client.profile import PROFILE_VARIABLE, load_profile
from ottla.client.schemas.urls import parse_urls
from ottla.common.record.compression import Codec
from ottla.model.acks import ACKS_DEFAULT, REQUIRED_ACKS
from ottla.model.errors import InvalidConfigError
from ottla.model.limits import (
    BATCH_BYTES_MAX,
    BROKER_RACK_CHARACTERS_MAX,
    FETCH_CREDIT_BYTES_MAX,
    FETCH_PARTITION_BYTES_DEFAULT,
    FETCH_RESPONSE_BYTES_DEFAULT,
    FETCH_RESPONSE_BYTES_MAX,
    FETCH_WAIT_MAX_MS,
    GIB,
    GRPC_METADATA_BYTES_MAX,
    KIB,
    MIB,
    PRODUCE_TIMEOUT_MAX_MS,
)
from ottla.model.topic_names import check_topic_name

CLIENT_ID_BYTES_MAX: Final = 2**15 - 1
"""The longest string in a request header of Kafka's protocol."""

_CLUSTER_ID: Final = re.compile(r"[!-~]{1,255}")
"""The form of a valid cluster id, which is sent as a header."""

Serializer = Callable[[Any], bytes | None]
"""Converts an application's value to bytes. It is not called for ``None``, which is sent as null.
"""

Deserializer = Callable[[bytes], Any]
"""Converts bytes to an application's value. It is not called for null."""

Acks = Literal["all", -1, 0, 1]

CompressionType = Literal["gzip", "snappy", "lz4", "zstd", "none"]
"""Editors suggest these, like :data:`Acks`. Both settings also take a ``str`` variable."""

SchemaFormat = Literal["avro", "json", "protobuf", "latest"] | None

OnDeserializationError = Literal["raise", "skip"] | Callable[[DeserializationError], object] | None

REQUEST_RECORDS_BYTES_MAX: Final = BATCH_BYTES_MAX
"""Bytes of records in one produce request: a gRPC message, less space for names and lengths."""

_BATCH_BYTES_DEFAULT: Final = 64 * KIB
_GROWN_BATCH_BYTES: Final = 1_000_000
"""librdkafka's ``batch.size``, which fits the default ``max.message.bytes``."""

COMPRESSION_CODECS: Final = {None: Codec.NONE} | {codec.name.lower(): codec for codec in Codec}


class RegistryClient:
    """The base of :class:`~ottla.client.SchemaRegistry`, by which a setting can name it."""


class _DefaultValue(str):
    """A default that can be told from the same text given by the user, which outranks a profile."""

    __slots__ = ()


BOOTSTRAP_DEFAULT: Final = _DefaultValue("127.0.0.1:7092")

DAY_MS: Final = 86_400_000

SLOTS_MAX: Final = 5_000
"""Jobs that one worker runs at a time, so that their acknowledgements fit into one message."""


class ConnectionOptions(TypedDict, total=False):
    """Keyword arguments of every client; :class:`ConnectionSettings` documents them."""

    cluster_id: str | None
    client_id: str
    request_timeout_ms: int
    connect_timeout_ms: int
    retry_backoff_ms: int
    retry_backoff_max_ms: int
    metadata_max_age_ms: int
    security_protocol: Literal["PLAINTEXT", "SSL"] | None
    ssl_ca_location: str | Path | None
    ssl_certificate_location: str | Path | None
    ssl_key_location: str | Path | None
    username: str | None
    password: str | None
    token: str | Callable[[], str] | None
    token_location: str | Path | None
    profile: str | None


class SchemaOptions(ConnectionOptions, total=False):
    """Keyword arguments of the clients of records; :class:`SchemaSettings` documents them."""

    schema_registry: str | RegistryClient | None


class ProducerOptions(SchemaOptions, total=False):
    """Keyword arguments of a producer; :class:`ProducerSettings` documents them."""

    acks: Acks | int | str
    compression_type: CompressionType | str | None
    linger_ms: float
    batch_size: int
    batch_size_max: int | None
    buffer_memory: int
    max_block_ms: int
    max_request_size: int | None
    delivery_timeout_ms: int
    enable_idempotence: bool | None
    transactional_id: str | None
    transaction_timeout_ms: int
    partitioner: Partitioner | None
    key_serializer: Serializer | None
    value_serializer: Serializer | None
    key_schema: SchemaFormat
    value_schema: SchemaFormat
    allow_auto_create_topics: bool


class UntypedConsumerOptions(SchemaOptions, total=False):
    """The keyword arguments of a consumer from which no types are inferred."""

    group_id: str | None
    group_instance_id: str | None
    group_assignor: Literal["uniform", "range"] | None
    enable_auto_commit: bool
    auto_commit_interval_ms: int
    max_poll_interval_ms: int
    auto_offset_reset: Literal["latest", "earliest", "none"] | None
    isolation_level: Literal["read_uncommitted", "read_committed"]
    fetch_min_bytes: int
    fetch_max_bytes: int
    fetch_max_wait_ms: int
    max_partition_fetch_bytes: int
    max_poll_records: int
    prefetch_bytes: int
    check_crcs: bool
    client_rack: str | None
    key_deserializer: Deserializer | None
    value_deserializer: Deserializer | None
    on_deserialization_error: OnDeserializationError
    dead_letter_topic: str | None
    allow_auto_create_topics: bool


class ConsumerOptions(UntypedConsumerOptions, total=False):
    """Keyword arguments of a consumer; :class:`ConsumerSettings` documents them."""

    key_type: object
    value_type: object


class UntypedWorkerOptions(SchemaOptions, total=False):
    """The keyword arguments of a worker from which no types are inferred."""

    slots: int
    shutdown_timeout_ms: int
    time_limit_ms: int | None
    blocked_timeout_ms: int
    value_deserializer: Deserializer | None
    group_id: str | None
    allow_auto_create_topics: bool


class WorkerOptions(UntypedWorkerOptions, total=False):
    """Keyword arguments of a worker; :class:`WorkerSettings` documents them."""

    value_type: object


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectionSettings:
    """How to reach brokers."""

    bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT
    """``host:port`` of the gRPC port of one or more brokers. One reachable broker is enough; the
    client discovers the others.
    """

    cluster_id: str | None = None
    """The id of the only cluster to use, as in ``ottla cluster status``. ``None``: the cluster
    at ``bootstrap_servers``.
    """

    client_id: str = "ottla-python"
    """The name that identifies this client in [quotas](operations.md#quotas) and groups."""

    request_timeout_ms: int = 30_000
    """How long to wait for a response before the request is considered lost and retried."""

    connect_timeout_ms: int = 10_000
    """How long ``start`` tries to reach a first broker. Long enough for one that is still starting,
    and short enough to reveal a wrong address.
    """

    retry_backoff_ms: int = 100
    """The delay before the first retry. It doubles with each retry, with 20 % jitter."""

    retry_backoff_max_ms: int = 1_000
    """The maximum delay between two retries."""

    metadata_max_age_ms: int = 300_000
    """How often metadata is refreshed to find new partitions and leaders, even without errors."""

    security_protocol: Literal["PLAINTEXT", "SSL"] | None = None
    """``SSL`` for TLS. ``None``: TLS if any ``ssl_*`` file is set, otherwise plaintext."""

    ssl_ca_location: str | Path | None = None
    """PEM file with the trusted CA certificates. ``None`` with TLS: gRPC's built-in CAs."""

    ssl_certificate_location: str | Path | None = None
    """PEM file with this client's certificate chain, for brokers that require mutual TLS."""

    ssl_key_location: str | Path | None = None
    """PEM file with the certificate's unencrypted private key."""

    username: str | None = None
    """The user name, for brokers that require a user and password."""

    password: str | None = field(default=None, repr=False)
    """The user's password. It is sent with every call, so use TLS."""

    token: str | Callable[[], str] | None = field(default=None, repr=False)
    """A token from an OpenID Connect provider, instead of a user and password; or a function that
    returns one. The function is called in its own thread, and again when a fifth of the token's
    lifetime is left.
    """

    token_location: str | Path | None = None
    """A file with a token. It is read again when a fifth of the token's lifetime is left."""

    profile: str | None = None
    """Name or file of a [profile](access-control.md#profiles) that supplies the settings not given
    here. ``None``: ``$OTTLA_PROFILE``, if it is set.
    """

    @property
    def uses_tls(self) -> bool:
        """Whether connections are encrypted."""
        if self.security_protocol is not None:
            return self.security_protocol == "SSL"
        return any((self.ssl_ca_location, self.ssl_certificate_location, self.ssl_key_location))

    def validate(self) -> None:
        """Raise :exc:`InvalidConfigError` on the first invalid value."""
        parse_addresses(self.bootstrap_servers)
        _check_range("request_timeout_ms", self.request_timeout_ms, 1, PRODUCE_TIMEOUT_MAX_MS)
        _check_range("connect_timeout_ms", self.connect_timeout_ms, 1, DAY_MS)
        _check_range("retry_backoff_ms", self.retry_backoff_ms, 1, DAY_MS)
        _check_range("retry_backoff_max_ms", self.retry_backoff_max_ms, 1, DAY_MS)
        _check_range("metadata_max_age_ms", self.metadata_max_age_ms, 1, DAY_MS)
        _check_member("security_protocol", self.security_protocol, (None, "PLAINTEXT", "SSL"))
        _check_text("client_id", self.client_id, CLIENT_ID_BYTES_MAX)
        if self.cluster_id is not None and not _CLUSTER_ID.fullmatch(str(self.cluster_id)):
            raise InvalidConfigError(
                f"cluster_id is {self.cluster_id!r}, which is not the id of a cluster; copy the "
                "id from the status of the cluster, or omit the setting"
            )
        _check_text("username", self.username, GRPC_METADATA_BYTES_MAX)
        _check_text("password", self.password, GRPC_METADATA_BYTES_MAX)
        if (self.ssl_certificate_location is None) != (self.ssl_key_location is None):
            raise InvalidConfigError(
                "ssl_certificate_location and ssl_key_location go together; specify both or neither"
            )
        if (self.username is None) != (self.password is None):
            raise InvalidConfigError("username and password go together; specify both or neither")
        proofs = (self.username, self.token, self.token_location)
        if sum(each is not None for each in proofs) > 1:
            raise InvalidConfigError(
                "username, token and token_location are mutually exclusive; specify only one"
            )


@dataclass(frozen=True, slots=True, kw_only=True)
class SchemaSettings(ConnectionSettings):
    """Where the schemas of records are."""

    schema_registry: str | RegistryClient | None = field(default=None, repr=False)
    """The [schema registry](schemas.md) to use instead of the cluster's: its URL, or a
    :class:`~ottla.client.SchemaRegistry`. This client's credentials are not sent there.
    """

    def validate(self) -> None:
        """Raise :exc:`InvalidConfigError` on the first invalid value."""
        ConnectionSettings.validate(self)
        if not isinstance(self.schema_registry, RegistryClient | None):
            parse_urls(str(self.schema_registry))


@dataclass(frozen=True, slots=True, kw_only=True)
class ProducerSettings(SchemaSettings):
    """How records are collected and sent."""

    acks: Acks | int | str = ACKS_DEFAULT
    """When a record is acknowledged. ``"all"`` (or -1): when it is committed, that is, synced to
    disk on every in-sync replica. 1: when the leader has appended it. 0: as soon as possible,
    without any guarantee.
    """

    compression_type: CompressionType | str | None = None
    """``gzip``, ``snappy``, ``lz4`` or ``zstd``. ``None`` or ``none``: no compression."""

    linger_ms: float = 5
    """How long a batch that is not full waits for more records. When it is sent, newer batches go
    with it. The default is the same as in Kafka 4. ``send_and_wait`` does not wait for this time.
    """

    batch_size: int = _BATCH_BYTES_DEFAULT
    """A batch is sent once it holds about this many bytes before compression; a larger record gets
    its own batch. The default spreads the cost of a request over 600 records of 100 bytes.
    """

    batch_size_max: int | None = None
    """The size up to which batches grow when they queue up, as they do if the broker is far away.
    They grow while a partition has more than four full batches that are not acknowledged.
    ``None``: 1 MB if ``batch_size`` has its default; otherwise batches do not grow.
    """

    buffer_memory: int = 32 * MIB
    """Memory for unacknowledged records. When it is full, ``send`` waits. A batch counts as at
    least ``batch_size``, and as more if it has grown or holds one larger record.
    """

    max_block_ms: int = 60_000
    """How long ``send`` waits for buffer space or for a topic's metadata before it raises."""

    max_request_size: int | None = None
    """Maximum bytes of records in one request, and so in one batch or record. If it is not set,
    requests are filled to 1 MiB, and a larger record is sent alone, limited only by the topic's
    ``max.message.bytes`` and by ``buffer_memory``; ``send`` raises for one that exceeds them.
    A batch that a topic rejects as too large is split in half and resent.
    """

    delivery_timeout_ms: int = 120_000
    """The time from ``send`` to the acknowledgement, including retries. After that, the record
    fails with :exc:`~ottla.client.errors.DeliveryTimeoutError`.
    """

    enable_idempotence: bool | None = None
    """Gives batches sequence numbers, so that a retry is not appended twice. ``None``: on with
    ``acks="all"``, otherwise off. When it is off, a retry may duplicate records; their order is
    still kept, by sending one batch per partition at a time.
    """

    transactional_id: str | None = None
    """Enables transactions under this id. Each concurrent producer needs its own id, and the same
    one after a restart: the previous producer with the id is then fenced, and its open transaction
    aborted.
    """

    transaction_timeout_ms: int = 60_000
    """A transaction that is open for longer is aborted; the producer can begin another. It cannot
    exceed the brokers' ``transaction.max.timeout.ms``.
    """

    partitioner: Partitioner | None = None
    """A function that chooses each record's partition. By default, keys follow the
    [topic's hash](contracts.md), which is murmur2 unless librdkafka wrote its first keys."""

    key_serializer: Serializer | None = None
    """Converts keys to bytes. ``None``: bytes are sent as they are. Other keys get the topic's
    schema if it has one, and are otherwise sent as UTF-8 text or JSON.
    """

    value_serializer: Serializer | None = None
    """Converts values to bytes. ``None``: bytes are sent as they are. Other values get the topic's
    schema if it has one, and are otherwise sent as UTF-8 text or JSON.
    """

    key_schema: SchemaFormat = None
    """Encodes keys by a schema of the subject ``TOPIC-key``; see ``value_schema``. If the topic's
    keys have a schema already, they keep it."""

    value_schema: SchemaFormat = None
    """Encodes values by a [schema](schemas.md#python) of the subject ``TOPIC-value``. ``"avro"``,
    ``"json"`` or ``"protobuf"``: register the schema of each value's class. ``"latest"``: use the
    subject's latest version, and register nothing. ``None``: the same, if the subject exists.
    """

    allow_auto_create_topics: bool = True
    """Whether a missing topic is created automatically, if the brokers allow that."""

    @property
    def required_acks(self) -> int:
        """``acks`` as it is on the wire: -1, 0 or 1."""
        return REQUIRED_ACKS[self.acks]

    @property
    def record_bytes_max(self) -> int:
        """The largest record that is sent."""
        return REQUEST_RECORDS_BYTES_MAX if self.max_request_size is None else self.max_request_size

    @property
    def request_fill_bytes(self) -> int:
        """Batches are added to a request until it is this large."""
        return self.max_request_size or MIB

    @property
    def grown_batch_bytes_max(self) -> int:
        """The size up to which the batches of a partition with a backlog grow."""
        is_default = self.batch_size == _BATCH_BYTES_DEFAULT
        wanted = self.batch_size_max or (_GROWN_BATCH_BYTES if is_default else self.batch_size)
        return min(wanted, self.request_fill_bytes)

    @property
    def codec(self) -> Codec:
        """``compression_type`` as the codec of a batch."""
        return COMPRESSION_CODECS[self.compression_type]

    @property
    def is_idempotent(self) -> bool:
        """Whether batches have sequence numbers."""
        if self.enable_idempotence is None:
            return self.required_acks == -1
        return self.enable_idempotence

    def validate(self) -> None:
        """Raise :exc:`InvalidConfigError` on the first invalid value."""
        SchemaSettings.validate(self)
        for part in ("key", "value"):
            chosen = getattr(self, f"{part}_schema")
            _check_member(f"{part}_schema", chosen, (None, "avro", "json", "protobuf", "latest"))
            if None not in (chosen, getattr(self, f"{part}_serializer")):
                raise InvalidConfigError(
                    f"{part}_schema and {part}_serializer are mutually exclusive; specify only one"
                )
        _check_member("acks", self.acks, tuple(REQUIRED_ACKS))
        _check_member("compression_type", self.compression_type, tuple(COMPRESSION_CODECS))
        _check_range("linger_ms", self.linger_ms, 0, DAY_MS)
        _check_range("batch_size", self.batch_size, 1, REQUEST_RECORDS_BYTES_MAX)
        if self.batch_size_max is not None:
            limits = self.batch_size, REQUEST_RECORDS_BYTES_MAX
            _check_range("batch_size_max", self.batch_size_max, *limits)
        _check_range("buffer_memory", self.buffer_memory, self.batch_size, 1024 * GIB)
        _check_range("max_block_ms", self.max_block_ms, 0, DAY_MS)
        _check_range("max_request_size", self.record_bytes_max, 1, REQUEST_RECORDS_BYTES_MAX)
        _check_range("delivery_timeout_ms", self.delivery_timeout_ms, 1, DAY_MS)
        _check_range("transaction_timeout_ms", self.transaction_timeout_ms, 1, DAY_MS)
        if self.transactional_id is not None:
            self._validate_transactional_id(self.transactional_id)
        if self.batch_size > self.record_bytes_max:
            raise InvalidConfigError(
                f"batch_size is {self.batch_size}, more than max_request_size "
                f"({self.max_request_size}): a batch must fit in a request; lower batch_size or "
                "raise max_request_size"
            )
        if self.enable_idempotence and self.required_acks != -1:
            raise InvalidConfigError(
                f"enable_idempotence needs acks='all', but acks is {self.acks!r}: duplicates can "
                "be detected reliably only for committed records; omit one of the two settings"
            )
        if self.delivery_timeout_ms < self.linger_ms + self.request_timeout_ms:
            raise InvalidConfigError(
                f"delivery_timeout_ms is {self.delivery_timeout_ms}, less than the sum of "
                f"linger_ms ({self.linger_ms}) and request_timeout_ms ({self.request_timeout_ms}), "
                "so it could expire during the first attempt; raise it or lower them"
            )

    def _validate_transactional_id(self, transactional_id: str) -> None:
        if not transactional_id or not isinstance(transactional_id, str):
            raise InvalidConfigError(
                f"transactional_id is {transactional_id!r}; specify a name, or omit it"
            )
        if not self.is_idempotent:
            raise InvalidConfigError(
                "transactional_id needs acks='all' and enable_idempotence, because every record of "
                "a transaction must be written exactly once; omit these two settings"
            )


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsumerSettings(SchemaSettings):
    """How records are fetched."""

    group_id: str | None = None
    """The consumer group to join. Each partition is read by one member, starting at the group's
    committed offset. ``None``: read all partitions and commit nothing.
    """

    group_instance_id: str | None = None
    """Makes the consumer a static member: if it restarts with this id within the session timeout,
    it keeps its partitions without a rebalance. Each consumer needs its own id; ``start`` waits up
    to two minutes for another consumer to release it.
    """

    group_assignor: Literal["uniform", "range"] | None = None
    """The assignor that the coordinator uses to distribute partitions. ``None``: its default,
    ``uniform``.
    """

    enable_auto_commit: bool = True
    """Automatically commits processed records. A record counts as processed when the application
    asks for the next one, and [not when it stops](delivery.md#stopping-a-consumer). ``False``: only
    :meth:`~ottla.client.Consumer.commit` commits.
    """

    auto_commit_interval_ms: int = 5_000
    """The interval between automatic commits. Partitions are also committed when they are revoked.
    """

    max_poll_interval_ms: int = 300_000
    """If the application has received records and does not ask for more within this time, it is
    considered dead. Other members then read its partitions, until it asks for records again. Raise
    it if processing a batch may take longer. In a rebalance, the application and its rebalance
    listener must also give up their partitions within this time.
    """

    auto_offset_reset: Literal["latest", "earliest", "none"] | None = None
    """Where to start without a position, or when the position no longer exists: at the end of the
    log (``latest``), at its start (``earliest``), or nowhere (``none`` raises an error). ``None``:
    ``earliest`` with a ``group_id``, otherwise ``latest``. If unread records were deleted,
    ``latest`` continues at the first remaining one (see ``resume.at.log.start``). Topics and
    partitions that are created while the consumer runs are read from their start.
    """

    isolation_level: Literal["read_uncommitted", "read_committed"] = "read_committed"
    """``read_committed``: a transaction's records are returned once it is committed, and never if
    it is aborted. A partition is then read only up to its oldest open transaction.
    ``read_uncommitted`` also returns the records of open and aborted transactions.
    """

    fetch_min_bytes: int = 1
    """A broker collects this many bytes before it responds, for at most ``fetch_max_wait_ms``."""

    fetch_max_wait_ms: int = 500
    """The longest time that a broker waits to collect ``fetch_min_bytes``."""

    fetch_max_bytes: int = FETCH_RESPONSE_BYTES_DEFAULT
    """Maximum bytes of records in one response from a broker; a single batch may exceed it."""

    max_partition_fetch_bytes: int = FETCH_PARTITION_BYTES_DEFAULT
    """Maximum bytes of one partition's records in one response; a single batch may exceed it."""

    max_poll_records: int = 500
    """The default maximum number of records that ``getmany`` returns, and the maximum in each list
    that ``batches`` yields.
    """

    prefetch_bytes: int = 32 * MIB
    """Bytes fetched ahead and held in memory, as received, across all partitions. Each broker gets
    an equal share and sends no more until records are consumed, but always one batch of any size.
    Paused partitions may hold another 50 %.
    """

    check_crcs: bool = True
    """Whether to verify the checksum of every batch. It is cheap: gigabytes per second."""

    client_rack: str | None = None
    """This consumer's rack, as in the brokers' ``broker.rack``. Partitions are then read from an
    in-sync follower in the same rack, if there is one, instead of from a leader elsewhere.
    Followers see commits slightly later.
    """

    key_deserializer: Deserializer | None = None
    """Converts the bytes of keys to application values. ``None``: keys stay bytes."""

    value_deserializer: Deserializer | None = None
    """Converts the bytes of values to application values. ``None``: values stay bytes."""

    key_type: object = None
    """The type of keys, instead of ``key_deserializer``; see ``value_type``."""

    value_type: object = None
    """The type of values, instead of ``value_deserializer``. ``str``: UTF-8 text. Any other type is
    read from JSON and validated: ``dict``, ``list[int]``, a dataclass, a ``msgspec.Struct``, a
    pydantic model, or ``object`` for any JSON. Records with a [schema](schemas.md#python) are
    decoded by it first. A Protobuf class reads its messages.
    """

    on_deserialization_error: OnDeserializationError = None
    """What to do with a record that cannot be deserialized. ``"raise"``: raise
    :exc:`~ottla.client.errors.DeserializationError` and stay at the record. ``"skip"``: log it and
    continue. A function, which may be ``async``: call it with the error, and continue when it has
    returned. ``None``: skip if there is a ``dead_letter_topic``, otherwise raise.
    """

    dead_letter_topic: str | None = None
    """The topic that gets a copy of each record that cannot be deserialized, before the consumer
    continues. The copy has the [headers of a dead letter](queues.md#retries-and-dead-letters).
    If the topic is missing, the consumer creates it, and its records never expire.
    """

    allow_auto_create_topics: bool = False
    """Whether a missing topic that the application names is created automatically. ``False``: the
    consumer logs the topic's name, and waits for it. A topic that is deleted while the consumer
    reads it is never recreated.
    """

    @property
    def reset_policy(self) -> Literal["latest", "earliest", "none"]:
        """``auto_offset_reset``, or its default: a group skips no record that waits for it."""
        return self.auto_offset_reset or ("latest" if self.group_id is None else "earliest")

    @property
    def reads_committed(self) -> bool:
        """Whether ``isolation_level`` is ``read_committed``."""
        return self.isolation_level == "read_committed"

    @property
    def passes_undecodable(self) -> bool:
        """Whether reading continues after a record that cannot be deserialized."""
        return self.dead_letter_topic is not None or self.on_deserialization_error not in (
            None,
            "raise",
        )

    def _validate_deserialization(self) -> None:
        for part in ("key", "value"):
            if None not in (getattr(self, f"{part}_type"), getattr(self, f"{part}_deserializer")):
                raise InvalidConfigError(
                    f"{part}_type and {part}_deserializer are mutually exclusive; specify only one"
                )
        on_error = self.on_deserialization_error
        if not callable(on_error) and on_error not in (None, "raise", "skip"):
            raise InvalidConfigError(
                f"on_deserialization_error is {on_error!r}; it takes 'raise', 'skip' or a function"
            )
        if self.dead_letter_topic is not None:
            check_topic_name(self.dead_letter_topic)
            if on_error == "raise":
                raise InvalidConfigError(
                    "dead_letter_topic has no effect with on_deserialization_error='raise'; omit "
                    "one of the two settings"
                )

    def validate(self) -> None:
        """Raise :exc:`InvalidConfigError` on the first invalid value."""
        SchemaSettings.validate(self)
        if self.group_id is not None and not self.group_id:
            raise InvalidConfigError("group_id is empty; specify a name, or omit it")
        if self.group_instance_id is not None and not self.group_instance_id:
            raise InvalidConfigError("group_instance_id is empty; specify a name, or omit it")
        self._validate_deserialization()
        _check_member("group_assignor", self.group_assignor, (None, "uniform", "range"))
        _check_range("auto_commit_interval_ms", self.auto_commit_interval_ms, 1, DAY_MS)
        _check_range("max_poll_interval_ms", self.max_poll_interval_ms, 1, DAY_MS)
        _check_member("auto_offset_reset", self.reset_policy, ("latest", "earliest", "none"))
        _check_member(
            "isolation_level", self.isolation_level, ("read_uncommitted", "read_committed")
        )
        _check_range("fetch_min_bytes", self.fetch_min_bytes, 1, FETCH_RESPONSE_BYTES_MAX)
        _check_range("fetch_max_wait_ms", self.fetch_max_wait_ms, 0, FETCH_WAIT_MAX_MS)
        _check_range("fetch_max_bytes", self.fetch_max_bytes, 1, FETCH_RESPONSE_BYTES_MAX)
        _check_range(
            "max_partition_fetch_bytes",
            self.max_partition_fetch_bytes,
            1,
            FETCH_RESPONSE_BYTES_MAX,
        )
        _check_range("max_poll_records", self.max_poll_records, 1, 1_000_000)
        _check_range("prefetch_bytes", self.prefetch_bytes, 1, FETCH_CREDIT_BYTES_MAX)
        if self.client_rack is not None and not (
            len(self.client_rack) <= BROKER_RACK_CHARACTERS_MAX and self.client_rack.isprintable()
        ):
            raise InvalidConfigError(
                f"client_rack is {self.client_rack!r}; use the name of a rack as in the brokers' "
                f"broker.rack, at most {BROKER_RACK_CHARACTERS_MAX} printable characters"
            )


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerSettings(SchemaSettings):
    """How jobs are run."""

    slots: int = 1
    """How many jobs run at a time: tasks for an ``async def`` function, otherwise threads."""

    shutdown_timeout_ms: int = 20_000
    """How long a worker that is stopping waits for its running jobs. The default leaves time to
    disconnect within the 30 s that Kubernetes allows.
    """

    time_limit_ms: int | None = None
    """How long one attempt may run. Then it is [interrupted](queues.md#time-limits), and fails
    with ``TimeoutError``. ``None``: no limit.
    """

    blocked_timeout_ms: int = 3_600_000
    """How much longer the brokers keep the locks on a worker's jobs if the worker is connected but
    cannot renew them. That happens while a job holds the GIL or blocks the event loop. If
    ``time_limit_ms`` is shorter, it applies instead.
    """

    value_type: object = None
    """The type of values, as for a consumer. ``None``: the annotation of the function's first
    parameter, or bytes if it has none.
    """

    value_deserializer: Deserializer | None = None
    """Converts the bytes of values to application values, instead of ``value_type``."""

    group_id: str | None = None
    """A share group other than the queue's own, which gets every record of the topic, too. Like a
    queue, it starts at the first record, retries with a back-off, and has its own dead letters.
    """

    allow_auto_create_topics: bool = True
    """Whether the worker creates the missing parts of its queue when it starts."""

    def validate(self) -> None:
        """Raise :exc:`InvalidConfigError` on the first invalid value."""
        SchemaSettings.validate(self)
        _check_range("slots", self.slots, 1, SLOTS_MAX)
        if not isinstance(self.slots, int):
            raise InvalidConfigError(f"slots is {self.slots!r}; it takes a whole number")
        _check_range("shutdown_timeout_ms", self.shutdown_timeout_ms, 0, DAY_MS)
        if self.time_limit_ms is not None:
            _check_range("time_limit_ms", self.time_limit_ms, 1, 30 * DAY_MS)
        _check_range("blocked_timeout_ms", self.blocked_timeout_ms, 0, DAY_MS)
        if self.group_id is not None and not self.group_id:
            raise InvalidConfigError("group_id is empty; specify a name, or omit it")
        if self.value_type is not None and self.value_deserializer is not None:
            raise InvalidConfigError(
                "value_type and value_deserializer are mutually exclusive; specify only one"
            )


def read_settings[Settings: ConnectionSettings](
    kind: type[Settings],
    bootstrap_servers: str | Iterable[str],
    options: Mapping[str, object],
) -> Settings:
    """Build validated settings from keyword arguments and from the selected profile, if any.

    Raises :exc:`TypeError` for an unknown setting, suggesting the closest one, and
    :exc:`InvalidConfigError` for an invalid value.
    """
    known = [field.name for field in fields(kind)]
    for name in options:
        if name not in known:
            nearest = difflib.get_close_matches(name, known, n=1)
            hint = f"; did you mean {nearest[0]!r}?" if nearest else ""
            raise TypeError(f"{name!r} is not a setting of this client{hint}")
    if bootstrap_servers is not BOOTSTRAP_DEFAULT:
        options = {"bootstrap_servers": bootstrap_servers, **options}
    profile = options.get("profile")
    if profile is None:
        profile = os.environ.get(PROFILE_VARIABLE)
    if profile:
        given = {name: value for name, value in options.items() if value is not None}
        options = {**options, **load_profile(str(profile), given=given).options(), **given}
    settings = kind(**options)  # type: ignore[arg-type]  # names checked above, values next
    settings.validate()
    return settings


def connection_options(settings: ConnectionSettings) -> ConnectionOptions:
    """Return the options with which another client connects in the same way."""
    return cast(
        "ConnectionOptions",
        {name: getattr(settings, name) for name in ConnectionOptions.__annotations__},
    )


def _check_range(name: str, value: float, least: float, most: float) -> None:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise InvalidConfigError(f"{name} is {value!r}; it takes a number")
    if not least <= value <= most:
        raise InvalidConfigError(f"{name} is {value}; it takes a number from {least} to {most}")


def _check_text(name: str, value: str | None, bytes_max: int) -> None:
    try:
        size = len(str(value).encode())
    except UnicodeEncodeError:
        raise InvalidConfigError(f"{name} is not valid Unicode; specify it in UTF-8") from None
    if size > bytes_max:
        raise InvalidConfigError(f"{name} has {size} bytes; use at most {bytes_max}")


def _check_member(name: str, value: object, members: tuple[object, ...]) -> None:
    if value not in members:
        shown = ", ".join(repr(member) for member in members)
        raise InvalidConfigError(f"{name} is {value!r}; it takes one of {shown}")
