"""Limits that several modules share or that users see, each with its reason.

Any other limit is a constant of the module that enforces it.
"""

from typing import Final

KIB: Final = 1024
MIB: Final = 1024 * KIB
GIB: Final = 1024 * MIB

# --- Requests -------------------------------------------------------------------

BATCH_BYTES_MAX: Final = 100 * MIB
"""The upper bound of ``max.message.bytes``: twice the largest documents and change events that
people send, and equal to Kafka's ``socket.request.max.bytes``. Copying, checking and writing such a
batch blocks the event loop for 0.1 s, a thirtieth of a broker's session timeout.
"""

DECODED_RECORD_BYTES_MAX: Final = BATCH_BYTES_MAX - 4 * MIB
"""A larger record is not sent decoded, because its response might not fit into a gRPC message."""

REQUEST_BYTES_MAX: Final = BATCH_BYTES_MAX + 4 * MIB
"""The largest gRPC message: the largest batch, or smaller batches of the same total size for 10,000
partitions, plus their names, offsets and errors.
"""

ORDINARY_REQUEST_BYTES: Final = 8 * MIB
"""The size that a request stays below unless it carries a single large record: eight batches of the
default maximum size.
"""

FETCH_RESPONSE_BYTES_MAX: Final = 7 * MIB
"""Bytes of records in one fetch response, unless a single batch is larger. Copying them blocks the
event loop for milliseconds.
"""

FETCH_RESPONSE_BYTES_DEFAULT: Final = 4 * MIB
"""Bytes of records in a fetch response if the request sets no limit."""

FETCH_PARTITION_BYTES_DEFAULT: Final = 1 * MIB
"""The default bytes per partition in a fetch response: Kafka's ``max.partition.fetch.bytes``."""

READ_AHEAD_BYTES_MIN: Final = 256 * KIB
"""The smallest read after which the broker reads ahead for a consumer; less is not worth it."""

MEMORY_WAIT_MAX_MS: Final = 20_000
"""How long a request waits for memory to be received or to read a batch; clients give up after 30
s. :mod:`ottla.model.memory_budget` derives the amounts of memory from the broker's limit.
"""

RESPONSE_TIME_MIN_MS: Final = 5_000
"""How long a client may take to read a response of any size while other readers wait for that
memory.
"""

CLIENT_RATES_MAX: Final = 10_000
"""Clients or users whose rates a broker tracks per direction: about three megabytes. Beyond that,
the rates of those that have been idle longest are reset.
"""

FETCH_WAIT_MAX_MS: Final = 60_000
"""The longest wait of a fetch. A long poll must not outlast proxies' idle timeouts or clients'
request timeouts.
"""

FETCH_CREDIT_BYTES_MAX: Final = 1 * GIB
"""The most credit that a fetch stream may have. A client that grants more has lost count."""

PRODUCE_TIMEOUT_MAX_MS: Final = 600_000
"""The longest timeout that a produce request may ask for."""

ANNOUNCED_REQUEST_BYTES_MIN: Final = 2 * MIB
"""Requests in a produce stream above this size are announced, so that the broker receives them only
when it has the memory. Smaller ones are the common case, and rarely wait.
"""

RESTORED_OFFSETS_PER_REQUEST_MAX: Final = 2**30
"""Offsets that one request restores. They share a segment, whose relative offsets have 31 bits."""

BATCHES_PER_REQUEST_MAX: Final = 100_000
"""Batches in one gRPC request: ten for each partition. Each takes some 400 bytes as objects."""

PARTITIONS_PER_REQUEST_MAX: Final = 10_000
"""Partitions in one request. Keeps a request's work on the event loop to tens of milliseconds."""

TOPICS_PER_REQUEST_MAX: Final = 1_000
"""Topics or resources in one administrative request."""

GRPC_CALLS_MAX: Final = 10_000
"""Concurrent gRPC calls of all clients together: a few hundred megabytes in a flooded broker.
Further calls get a retriable error.
"""

GRPC_KEEPALIVE_INTERVAL_MS: Final = 10_000
"""The interval between the broker's keepalive pings on a gRPC connection. A vanished worker keeps
its locks until a ping times out, which should take no longer than the default lock duration.
"""

GRPC_KEEPALIVE_TIMEOUT_MS: Final = 10_000
"""How long a keepalive ping may go unacknowledged. A peer that vanished is detected after this
time, plus one or two ``GRPC_KEEPALIVE_INTERVAL_MS``: gRPC skips a ping if it has received data.
"""

TRACKED_CALL_MS: Final = 600_000
"""How long a ``TrackConnection`` call lasts before its member repeats it."""

RECONNECT_TIMEOUT_MS: Final = 3_500
"""How long a coordinator waits for a member whose ``TrackConnection`` call has closed. The next
assignment follows within a second, and so within five seconds of the end of a process."""

WAITERS_MAX: Final = 100_000
"""Requests that wait in one broker for an offset or a deadline: about 100 MB with their futures."""

ADMIN_TIMEOUT_DEFAULT_MS: Final = 30_000
"""The default timeout of requests that create, delete or alter: Kafka's ``request.timeout.ms``."""

ADMIN_TIMEOUT_MAX_MS: Final = 600_000
"""The longest timeout that a request to create, delete or alter may ask for."""

WIRE_REQUEST_ELEMENTS_MAX: Final = 50_000
"""Array elements and unknown tagged fields in one Kafka request: five times
``PARTITIONS_PER_REQUEST_MAX``. Parsing them takes tens of milliseconds, the longest that one
request may block the event loop.
"""

# --- Records and batches ---------------------------------------------------------

RECORDS_PER_BATCH_MAX: Final = 1_000_000
"""Iteration over a batch stops after this many records, whatever its header claims. Such a batch
has at least 7 MB before compression; clients stop at 1 MB.
"""

DECOMPRESSED_BYTES_MAX: Final = 128 * MIB
"""The size to which a compressed batch may expand when the broker reads its records."""

# --- Producers ------------------------------------------------------------------

BATCHES_REMEMBERED_PER_PRODUCER: Final = 5
"""Batches per producer that a partition remembers to detect duplicates. A client has at most five
in flight per partition (KIP-98).
"""

SEQUENCE_MAX: Final = 2**31 - 1
"""The largest sequence number of an idempotent producer; the next one is 0."""

SCHEDULED_DELIVERY_TIMEOUT_MS: Final = 15_000
"""How long the forwarder keeps a due record: longer than a fail-over. It is then read again."""

# --- Topics -----------------------------------------------------------------------

TOPIC_NAME_CHARACTERS_MAX: Final = 249
"""The longest topic name. Leaves space for ``-2147483647`` in a directory name of 255 bytes, less
Kafka's own margin.
"""

PARTITIONS_PER_TOPIC_MAX: Final = 10_000
"""Partitions of one topic."""

REPLICATION_FACTOR_MAX: Final = 32_767
"""The largest replication factor: Kafka's protocol has 16 bits for it."""

LOGS_PER_DIRECTORY_MAX: Final = 20_000
"""Partitions on one broker. Each needs a few kilobytes and an entry in every checkpoint, and
recovery after a crash opens them one at a time.
"""

RESTART_POINT_BYTES: Final = 4 * MIB
"""Bytes written to a log before a checkpoint gives it a new restart point. A restart point is a few
small files, which is not worth writing for less.
"""

TAIL_APPEND_BYTES_MAX: Final = 128 * KIB
"""The largest append that goes through the journal. A larger one is written straight to its
segment, which is then synced: writing it twice would cost more than the sync.
"""

WRITE_BEHIND_INTERVAL_MS: Final = 250
"""How long a batch may be in the journal but not yet in its segment, unless the disk is full."""

DISK_GROWTH_MEASURED_MIN_MS: Final = 6 * 3_600_000
"""How long disk use is measured before a full disk is predicted. Over a shorter time, a single
import would look like a trend.
"""

DISK_GROWTH_INTERVAL_MS: Final = 60_000
"""The interval between samples of disk use. One day of samples is kept."""

LEAVE_TIMEOUT_MS: Final = 5_000
"""How long a broker waits for others to take over its partitions: long enough for several quorum
elections.
"""

# --- Metadata log -------------------------------------------------------------------

METADATA_ENTRY_BYTES_MAX: Final = 1 * MIB
"""The largest metadata proposal. It must stay below the Raft engine's append batch, because the
engine never splits entries.
"""

METADATA_PROPOSALS_MAX: Final = 10_000
"""Metadata proposals that may wait at once; further ones get a retriable error."""

RAFT_WAITING_MESSAGES_MAX: Final = 10_000
"""Messages of one quorum link that wait to be sent, or to be processed by the receiver's engine.
Beyond that, the link is replaced.
"""

RAFT_WAITING_BYTES_MAX: Final = 32 * MIB
"""Bytes of one quorum link that wait to be sent, or to be processed by the receiver's engine: twice
what a leader has in flight to one peer. A peer that lags this far is better off with a new link,
which starts from its current position.
"""

REPORTED_LOGS_MAX: Final = 3_000
"""Replicas in one response about leaderless partitions: more than a person reads."""

BROKERS_MAX: Final = 1_000
"""Brokers registered with one cluster. At worst, placement examines every broker for every replica.
This bounds memory and work; ``docs/limitations.md`` has the smaller size that was measured.
"""

BROKER_RACK_CHARACTERS_MAX: Final = 255
"""The longest rack name of a broker."""

BROKER_LISTENERS_MAX: Final = 16
"""Kafka listeners per broker: one for each client network, and a few to spare."""

BROKER_LISTENER_NAME_CHARACTERS_MAX: Final = 64
"""The longest name of a broker's listener."""

# --- Connections of Kafka's protocol -------------------------------------------------------

KAFKA_RECEIVE_BYTES: Final = 64 * KIB
"""The size of the receive buffer that all Kafka connections share. Requests that fit are copied out
of it; larger ones are received directly into their own buffer.
"""

KAFKA_UNKNOWN_CLIENT_BYTES_MAX: Final = 64 * KIB
"""The largest request of an unauthenticated Kafka client. Tokens are the largest, at a few KiB."""

KAFKA_FRAME_TIME_MIN_MS: Final = 30_000
"""How long a Kafka request of any size may take to arrive after its first byte."""

KAFKA_FRAME_BYTES_PER_S_MIN: Final = 128 * KIB
"""The slowest rate at which a Kafka request may arrive: it must be complete within
``KAFKA_FRAME_TIME_MIN_MS`` plus 1 s per 128 KiB. A slower sender holds memory that others could
use.
"""

KAFKA_TLS_HANDSHAKE_TIME_MAX_S: Final = 10.0
"""How long the TLS handshake of a Kafka connection may take."""

KAFKA_TLS_SHUTDOWN_TIME_MAX_S: Final = 2.0
"""How long a closing Kafka connection waits for the peer's TLS close_notify, which is optional."""

KAFKA_UNSENT_BYTES_MAX: Final = 256 * MIB
"""Unread response bytes across all Kafka connections above which stalled clients are disconnected
sooner. Four of the largest responses, or one each for a few hundred slow readers.
"""

KAFKA_STALLED_CROWDED_TIME_MAX_MS: Final = 5_000
"""How long a Kafka client may read none of its response while unread responses exceed
``KAFKA_UNSENT_BYTES_MAX``. A reader that is merely slow reads a little every second.
"""

QUOTA_NAME_CHARACTERS_MAX: Final = 1_000
"""The longest name of an entity with quotas."""

# --- Access control ------------------------------------------------------------------

USER_NAME_CHARACTERS_MAX: Final = 1_000
"""The longest name of a user with a password."""

TOKEN_KEYS_FETCH_TIMEOUT_MS: Final = 5_000
"""How long one fetch of a token provider's keys may take."""

GRPC_METADATA_BYTES_MAX: Final = 72 * KIB
"""All headers of a gRPC call: the largest token that a Kafka listener accepts, and gRPC's default
of 8 KiB for the rest."""

SMALL_CACHE_BYTES_MAX: Final = 2 * MIB
"""A cache with an entry per client: enough for thousands. Those with an entry per client and topic
grow with the broker's memory; see :mod:`ottla.model.memory_budget`.
"""

# --- HTTP port ----------------------------------------------------------------------

HTTP_RESPONSE_TIMEOUT_S: Final = 30.0
"""How long an HTTP client may take to read a response, which has a few megabytes with thousands of
partitions.
"""

# --- Replication ------------------------------------------------------------------------

ISR_RETRY_BACKOFF_MS: Final = 200
"""The delay before a rejected ISR change is proposed again. Unfencing a broker, the usual cause,
takes about as long.
"""

FOLLOW_MESSAGE_BYTES_MAX: Final = 4 * MIB
"""Bytes of batches in one message to a follower, unless a single batch is larger. The message is
copied on the event loop, and newer appends wait for the next one.
"""

FOLLOWER_CACHED_BYTES: Final = 8 * MIB
"""The newest bytes of each log that a follower keeps in the page cache, for live consumers in case
it is elected. It releases older pages whenever half this much has been appended.
"""

FOLLOW_CREDIT_BYTES: Final = 16 * MIB
"""Bytes that a leader may have in flight to one follower: two of the largest messages, and a few
milliseconds of a fast network. The follower appends them on arrival, so more would not help.
"""

# --- Groups -----------------------------------------------------------------------------

GROUP_LOGS_READ_AT_ONCE_MAX: Final = 2
"""Coordinator logs that a new leader loads concurrently: enough to keep the disk busy with one
while the other is replayed.
"""

GROUP_LOG_RECORDS_MIN: Final = 100_000
"""A coordinator's log with fewer records is not rewritten, because it loads within a second."""

GROUP_LOG_WRITABLE_INTERVAL_MS: Final = 200
"""How often a coordinator checks whether its log is writable again. A lost replica returns within
seconds, and no event reports that.
"""

# --- Groups: what a shard holds ---------------------------------------------------------

GROUP_STRING_BYTES_MAX: Final = 32_767
"""The longest id or name of a group, member or protocol: the limit of a string in Kafka's protocol.
"""

GROUP_BATCH_BYTES_MAX: Final = 8 * MIB - 64 * KIB
"""The largest batch in ``__consumer_offsets``: two of the largest records, or many thousands of
usual ones. It is written or read in a few milliseconds.
"""

GROUP_LAG_SERIES_MAX: Final = 10_000
"""Lag series, one per group and partition, in one broker's ``/metrics``: two megabytes per scrape.
Enough for 100 groups that read 100 partitions each.
"""


LAG_READING_MAX_MS: Final = 250
"""How long one scrape may read timestamps from logs: under 2 % of a core if scraped every 15 s."""

CLASSIC_GROUP_MEMBERS_MAX: Final = 5_000
"""Members of one classic group, regardless of ``group.max.size``. The group's leader receives all
of them in one response and assigns to all; real groups have tens.
"""

CONSUMER_GROUP_MEMBERS_MAX: Final = 10_000
"""Members of one consumer group, regardless of ``group.consumer.max.size``. Assigning partitions to
so many blocks the event loop for tens of milliseconds; real groups have tens.
"""

CONSUMER_SUBSCRIPTION_BYTES_MAX: Final = 1 * MIB
"""Bytes of topic names in one member's subscription: tens of thousands of topics, and a quarter of
the largest record.
"""

TOPIC_EXPRESSIONS_PER_GROUP_MAX: Final = 50
"""Different regular expressions in one group, which usually has one. Each is matched against every
new topic.
"""

MARKER_COMMIT_TIMEOUT_MS: Final = 10_000
"""How long transaction markers may take to reach the in-sync replicas. Then the coordinator writes
them again, perhaps to another leader.
"""

# --- Clocks ----------------------------------------------------------------------

CLOCK_TOLERANCE_MS: Final = 5_000
"""Clocks that are this close show the same time. Synchronized ones differ by far less, but brokers
compare them through two round trips.
"""

# --- Kafka Connect ----------------------------------------------------------------

CONNECT_START_TIMEOUT_MS: Final = 180_000
"""The time from starting a Kafka Connect worker to its first response: ten seconds, or much more on
a busy machine.
"""

# --- Subscriptions -----------------------------------------------------------------

CHUNK_KEPT_MS: Final = 5_000
"""How long a broker caches records for subscribers, and so may deliver them after a deletion."""

# --- Sinks of streams -------------------------------------------------------------

SINK_REQUEST_TIMEOUT_MS: Final = 8_000
"""How long a sink waits for one response of a webhook or a search engine."""

REPLICAS_FOR_FAILOVER: Final = 3
"""Replicas, and voters, with which one broker can be lost without an interruption."""

REPLICAS_IN_SYNC_FOR_FAILOVER: Final = 2
"""The in-sync replicas with which a record acknowledged with ``acks=all`` survives the loss of a
broker.
"""
