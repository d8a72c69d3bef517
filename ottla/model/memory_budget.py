"""How a broker divides the memory that it may use; every such bound is derived here.

The shares for requests, responses and caches take about half of the limit. Those for lasting state,
such as producers and groups, bound one kind of growth each, and are rarely full together. The rest
is for the interpreter, metadata, partitions and replication, and for the one request and the one
batch that may exceed their share.
"""

from typing import Final

from msgspec import Struct

from ottla.model.limits import (
    DECOMPRESSED_BYTES_MAX,
    GIB,
    KAFKA_UNSENT_BYTES_MAX,
    KIB,
    MIB,
    ORDINARY_REQUEST_BYTES,
    REQUEST_BYTES_MAX,
)

GRPC_STREAM_WINDOW_BYTES_MIN: Final = 64 * KIB
"""The smallest flow control window of a gRPC call: the default of HTTP/2."""

GRPC_STREAM_WINDOW_BYTES_MAX: Final = 4 * MIB
"""The largest flow control window of a gRPC call: what Linux lets TCP have in flight by default."""

GRPC_ITEM_BYTES: Final = 128
"""What a record, a header or another item of a list takes once protobuf has parsed it."""

GRPC_CONNECTION_BYTES: Final = 128 * KIB
"""What gRPC may hold for a connection without a call: TLS, and the largest incomplete headers."""

_LOGIN_BYTES_MAX: Final = 48 * MIB
"""Over a hundred logins at a time, which keep the event loop busy even if their clients are far."""

_KEPT_BYTES_MAX: Final = 64 * MIB
"""This many bytes are enough for the messages of a few busy streams."""

_CACHE_BYTES_MAX: Final = 64 * MIB
"""This many bytes are enough for about 100,000 pairs of a client and a topic."""

_FORWARDING_BYTES_MAX: Final = 128 * MIB
"""This many bytes are enough for the runs of dozens of busy partitions."""


class MemoryBudget(Struct, frozen=True):
    """The bounds of a broker that may use ``limit_bytes``."""

    limit_bytes: int

    @property
    def is_small(self) -> bool:
        """Whether gRPC could receive more than is free during one stall of the event loop."""
        return self.limit_bytes < GIB

    @property
    def request_bytes(self) -> int:
        """The memory for requests being received or served; small ones may take as much again."""
        return self.limit_bytes // 8

    @property
    def response_bytes(self) -> int:
        """The memory for records in fetch responses of both protocols, until readers take them."""
        return self.limit_bytes // 8

    @property
    def unsent_bytes(self) -> int:
        """Unsent Kafka responses of any kind, beyond which stalled clients are dropped sooner."""
        return min(KAFKA_UNSENT_BYTES_MAX, self.response_bytes)

    @property
    def share_cache_bytes(self) -> int:
        """The memory for batches that are read for share groups and delivered piece by piece."""
        return min(_KEPT_BYTES_MAX, self.limit_bytes // 32)

    @property
    def cache_bytes(self) -> int:
        """The memory for each cache of produce routes, authorization decisions or quotas."""
        return min(_CACHE_BYTES_MAX, self.limit_bytes // 64)

    @property
    def session_partitions(self) -> int:
        """The partitions of all Kafka fetch sessions, at about 1 KiB each."""
        return self.limit_bytes // 16 // KIB

    @property
    def forwarding_bytes(self) -> int:
        """The memory for batches that this broker queues for the leaders of partitions."""
        return min(_FORWARDING_BYTES_MAX, self.limit_bytes // 16)

    @property
    def key_request_bytes(self) -> int:
        """The memory for reads by key and conditional appends in progress; waits get as much."""
        return self.limit_bytes // 32

    @property
    def publish_bytes(self) -> int:
        """The memory for the records of publish requests, until they are committed."""
        return self.forwarding_bytes

    @property
    def subscription_bytes(self) -> int:
        """The memory for the decoded records that subscriptions share."""
        return self.forwarding_bytes // 4

    @property
    def ledger_runs(self) -> int:
        """The runs of unacknowledged records of all subscriptions, at about 185 bytes each."""
        return self.limit_bytes // 16 // 185

    @property
    def login_bytes(self) -> int:
        """The memory of each port for callers that have not logged in."""
        return min(_LOGIN_BYTES_MAX, self.limit_bytes // 32)

    @property
    def grpc_connections(self) -> int:
        """The connections of a gRPC listener. One that has logged in takes a fraction as much."""
        return min(2**31 - 1, self.limit_bytes // GRPC_CONNECTION_BYTES)

    @property
    def message_bytes(self) -> int:
        """The largest request of any protocol, which is in memory up to four times.

        512 MiB admit 32 times the default limit of a batch, and 2 GiB admit any batch.
        """
        return min(REQUEST_BYTES_MAX, self.limit_bytes // 16)

    @property
    def checked_batch_bytes(self) -> int:
        """The size to which a producer's batch may expand, if its records must be checked."""
        return min(DECOMPRESSED_BYTES_MAX, self.limit_bytes // 16)

    @property
    def grpc_items(self) -> int:
        """The items in all lists of one gRPC request; 512 MiB admit the records of any batch."""
        return self.limit_bytes // 4 // GRPC_ITEM_BYTES

    @property
    def grpc_unchecked_bytes(self) -> int:
        """A gRPC request up to this size is parsed without counting its items first."""
        return min(2 * MIB, self.limit_bytes // 2048)

    @property
    def grpc_reads(self) -> int:
        """How many gRPC requests of unknown size can safely be received at the same time."""
        return max(1, self.limit_bytes // 16 // self.message_bytes)

    @property
    def grpc_window_bytes(self) -> int:
        """What a gRPC call may send before the broker reads it."""
        window_bytes = max(GRPC_STREAM_WINDOW_BYTES_MIN, self.limit_bytes // 2048)
        return min(window_bytes, GRPC_STREAM_WINDOW_BYTES_MAX)

    @property
    def decompressions(self) -> int:
        """How many threads may decompress at the same time; each holds its output twice."""
        return max(1, self.limit_bytes // 4 // (2 * DECOMPRESSED_BYTES_MAX))

    @property
    def compaction_key_bytes(self) -> int:
        """The memory for a compaction's keys; its process counts towards a container's limit."""
        return self.limit_bytes // 8

    @property
    def archived_bytes(self) -> int:
        """The memory for downloaded chunks of the archive; further ones go to the disk."""
        return self.limit_bytes // 16

    @property
    def producer_bytes(self) -> int:
        """The memory for what all partitions remember of their idempotent producers."""
        return self.limit_bytes // 8

    @property
    def coordinator_bytes(self) -> int:
        """The memory for the groups, offsets and transactional ids that this broker coordinates."""
        return self.limit_bytes // 4

    @property
    def unfinished_bytes(self) -> int:
        """The memory for the delivery state of records that share groups have not finished."""
        return self.limit_bytes // 16

    @property
    def stream_partitions(self) -> int:
        """The partitions of all fetch streams and share sessions, at up to 1 KiB each."""
        return self.limit_bytes // 8 // KIB

    @property
    def rejected_batches(self) -> int:
        """The rejected batches whose retries a broker awaits, at up to 500 bytes each."""
        return self.limit_bytes // 32 // 500

    @property
    def kept_bytes(self) -> int:
        """Freed memory that the allocator keeps for reuse."""
        return min(_KEPT_BYTES_MAX, self.limit_bytes // 32)

    @property
    def mapped_bytes(self) -> int:
        """The size from which a buffer is mapped alone, and unmapped when it is freed."""
        return min(2 * ORDINARY_REQUEST_BYTES, self.limit_bytes // 128)
