"""Every bound in one place, each with its reason."""

from __future__ import annotations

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

FIRST_BATCH_BYTES_MAX: Final = 8 * MIB - 64 * KIB
"""The largest batch that brokers of 0.1.0 can store and replicate."""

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

BATCHES_CHECKED_AT_ONCE_MAX: Final = 10_000
"""Batches of one read whose checksums are verified on the event loop, which takes a few
milliseconds. A read with more batches runs in a thread.
"""

FETCH_TURN_BYTES: Final = 4 * MIB
"""Bytes read from the page cache for one response before the fetch yields to the event loop: one or
two milliseconds.
"""

READ_AHEAD_BYTES_MIN: Final = 256 * KIB
"""The smallest read after which the broker reads ahead for a consumer; less is not worth it."""

READ_AHEAD_BYTES_MAX: Final = 32 * MIB
"""Bytes that a broker holds read ahead, for all consumers together."""

READ_AHEAD_KEPT_MS: Final = 1_000
"""How long records that were read ahead are kept. A consumer that takes longer to fetch again is
not waiting for the broker.
"""

FETCH_TURN_PARTITIONS: Final = 250
"""Partitions examined for one response, with or without new records, before the fetch yields to the
event loop.
"""

MEMORY_WAIT_MAX_MS: Final = 20_000
"""How long a request waits for memory to be received or to read a batch; clients give up after 30
s. :mod:`ottla.model.memory_budget` derives the amounts of memory from the broker's limit.
"""

RESPONSE_TIME_MIN_MS: Final = 5_000
"""How long a client may take to read a response of any size while other readers wait for that
memory.
"""

RESPONSE_BYTES_PER_S_MIN: Final = 1 * MIB
"""The rate at which a client must read its response while other readers wait for that memory: it
gets 1 s per MiB, in addition to ``RESPONSE_TIME_MIN_MS``.
"""

MEMORY_CHECK_INTERVAL_MIN_MS: Final = 2
"""The shortest interval between two measurements of the broker's memory, which take microseconds.
"""

MEMORY_CHECK_INTERVAL_MAX_MS: Final = 1_000
"""The longest interval between two measurements of the broker's memory."""

GRPC_RECEIVED_BYTES_PER_S_MAX: Final = 2 * GIB
"""The assumed peak rate at which gRPC receives data. The broker measures its memory, which takes
microseconds, before this rate could fill a quarter of the free memory.
"""

GRPC_IDLE_TURN_MS: Final = 250
"""A gRPC call that sends nothing for this long no longer blocks the reception of other requests."""

GRPC_SHED_PAUSE_MS: Final = 50
"""The pause in which rejected gRPC calls can end before a large message blocks the event loop."""

GRPC_STREAM_WINDOW_BYTES_MIN: Final = 64 * KIB
"""The smallest flow control window of a gRPC call: the default of HTTP/2."""

GRPC_STREAM_WINDOW_BYTES_PROBED: Final = 4 * MIB
"""The smallest flow control window that gRPC grants each call when it sizes windows itself."""

GRPC_RESPONSE_COPIES: Final = 2
"""Copies of the records in memory while gRPC sends them: Python's bytes and gRPC's buffer."""

GRPC_STRUCTURED_RESPONSE_COPIES: Final = 6
"""Copies of the records in memory while gRPC sends them as ``Record`` messages: Python's bytes,
gRPC's buffer, the batch, and three more during the conversion.
"""

CLIENT_RATES_MAX: Final = 10_000
"""Clients or users whose rates a broker tracks per direction: one or two megabytes. Beyond that,
the rates of those that have been idle longest are reset.
"""

KAFKA_FETCH_THROTTLE_MS: Final = 1_000
"""The throttle time returned to a consumer when too many fetches are already waiting."""

FETCH_SESSIONS_MAX: Final = 1_000
"""Fetch sessions per broker: Kafka's ``max.incremental.fetch.session.cache.slots``. A consumer
without a session lists all its partitions in every fetch, and is otherwise served the same way.
"""

FETCH_SESSION_PARTITIONS_MAX: Final = 200_000
"""Partitions in all fetch sessions of a broker together: about 60 MB."""

FETCH_SESSION_EVICTED_AFTER_MS: Final = 120_000
"""A fetch session that was used within this time is not evicted, as in Kafka; the new consumer
fetches without a session instead.
"""

FETCH_WAIT_MAX_MS: Final = 60_000
"""The longest wait of a fetch. A long poll must not outlast proxies' idle timeouts or clients'
request timeouts.
"""

FETCH_CREDIT_BYTES_MAX: Final = 1 * GIB
"""The most credit that a fetch stream may have. A client that grants more has lost count."""

PRODUCE_TIMEOUT_DEFAULT_MS: Final = 30_000
"""The default timeout of a produce request: Kafka's ``request.timeout.ms``."""

PRODUCE_TIMEOUT_MAX_MS: Final = 600_000
"""The longest timeout that a produce request may ask for."""

PRODUCE_STREAM_UNANSWERED_BYTES_MAX: Final = 64 * MIB
"""Unacknowledged bytes held in memory for one produce stream: one second of the fastest disk that
we measured, with 64 KiB batches.
"""

ANNOUNCED_REQUEST_BYTES_MIN: Final = 2 * MIB
"""Requests in a produce stream above this size are announced, so that the broker receives them only
when it has the memory. Smaller ones are the common case, and cheap.
"""

GRPC_REQUEST_COPIES: Final = 4
"""Copies of a message that gRPC and protobuf hold while it is received."""

PARTITIONS_PER_REQUEST_MAX: Final = 10_000
"""Partitions in one request. Keeps a request's work on the event loop to tens of milliseconds."""

TOPICS_PER_REQUEST_MAX: Final = 1_000
"""Topics or resources in one administrative request."""

GRPC_CALLS_PER_CONNECTION_MAX: Final = 1_000
"""Concurrent gRPC calls per connection. A client needs a handful; each costs the broker a few
kilobytes.
"""

GRPC_CALLS_MAX: Final = 10_000
"""Concurrent gRPC calls of all clients together: a few hundred megabytes in a flooded broker.
Further calls get a retriable error.
"""

GRPC_CALLS_RESERVED: Final = 5_000
"""gRPC calls allowed in addition to ``GRPC_CALLS_MAX``. They keep clients from locking out other
brokers (up to 1,000, with four calls each), and are used to reject excess client calls.
"""

GRPC_KEEPALIVE_INTERVAL_MS: Final = 30_000
"""The interval between the broker's keepalive pings on a gRPC connection."""

GRPC_KEEPALIVE_TIMEOUT_MS: Final = 10_000
"""How long a keepalive ping may go unacknowledged. A peer that vanished is detected after
``GRPC_KEEPALIVE_INTERVAL_MS`` plus this time.
"""

GRPC_CLIENT_PING_INTERVAL_MIN_MS: Final = 400
"""A gRPC client that pings more often than this is disconnected. gRPC handles pings without Python;
Ottla's clients send one per second.
"""

METADATA_WATCH_INTERVAL_MS: Final = 20
"""The minimum interval between two messages of one metadata watch. Clients need a new leader at
once, and fifty updates per second is enough for transient states.
"""

RECENT_CHANGES_INTERVAL_MS: Final = 1_000
"""Metadata changes within this interval are recorded as one, because a broker failure moves the
leaders of thousands of partitions. With 10,000 topics, a comparison takes a millisecond.
"""

RECENT_CHANGES_MAX: Final = 200
"""Recent metadata changes that a broker keeps: days of a quiet cluster, or an hour of a troubled
one.
"""

RECENT_CHANGE_TOPICS_MAX: Final = 20
"""Topics that one recent change lists by name; the others are only counted."""

WAITERS_MAX: Final = 100_000
"""Requests that wait in one broker for an offset or a deadline: about 100 MB with their futures."""

GROUPS_WITH_SETTINGS_MAX: Final = 10_000
"""Consumer groups with their own settings. Every broker keeps all of them in memory."""

ADMIN_TIMEOUT_DEFAULT_MS: Final = 30_000
"""The default timeout of requests that create, delete or alter: Kafka's ``request.timeout.ms``."""

ADMIN_TIMEOUT_MAX_MS: Final = 600_000
"""The longest timeout that a request to create, delete or alter may ask for."""

AUTO_CREATION_WAIT_MAX_MS: Final = 10_000
"""How long a metadata request waits for a topic that it auto-creates. The client's other requests
on that connection wait too, and the client retries anyway.
"""

METADATA_TOPICS_MAX: Final = 10_000
"""Topics in one metadata request. A client requests all the topics that it uses at once."""

DESCRIBED_RESOURCES_MAX: Final = 10_000
"""Resources in one Kafka DescribeConfigs request. Tools request the settings of all topics."""

DESCRIBED_PARTITIONS_MAX: Final = 2_000
"""Partitions per page of DescribeTopicPartitions: Kafka's ``max.request.partition.size.limit``."""

PRODUCER_ID_WAIT_MAX_MS: Final = 10_000
"""How long a request for a producer id waits for a controller. After that, a starting producer gets
an error instead of hanging.
"""

WIRE_CONTROL_FRAME_BYTES_MAX: Final = 1 * MIB
"""The largest Kafka request without records. Offsets for 10,000 partitions fill half of it, as does
a classic group's assignment for 1,000 members at a few hundred bytes each.
``WIRE_REQUEST_ELEMENTS_MAX`` also bounds the work.
"""

WIRE_REQUEST_ELEMENTS_MAX: Final = 50_000
"""Array elements and unknown tagged fields in one Kafka request: five times
``PARTITIONS_PER_REQUEST_MAX``. Parsing them takes tens of milliseconds, the longest that one
request may block the event loop.
"""

WIRE_ELEMENTS_READ_MAX: Final = 10_000_000
"""Array elements in one Kafka message that tests and tools read from a trusted broker."""

# --- Records and batches ---------------------------------------------------------

RECORDS_PER_BATCH_MAX: Final = 1_000_000
"""Iteration over a batch stops after this many records, whatever its header claims. Such a batch
has at least 7 MB before compression; clients stop at 1 MB.
"""

RECORDS_BLAMED_MAX: Final = 10_000
"""Invalid records that the error for a rejected batch lists individually."""

HEADERS_PER_RECORD_MAX: Final = 10_000
"""Headers per record. The count is a varint and could claim any number."""

DECOMPRESSED_BYTES_MAX: Final = 128 * MIB
"""The size to which a compressed batch may expand when the broker reads its records."""

# --- Producers ------------------------------------------------------------------

BATCHES_REMEMBERED_PER_PRODUCER: Final = 5
"""Batches per producer that a partition remembers to detect duplicates. A client has at most five
in flight per partition (KIP-98).
"""

PRODUCERS_PER_PARTITION_MAX: Final = 100_000
"""Producers whose state a partition keeps: about 100 MB if all are active. Beyond that, the one
that has been idle longest is dropped, and its duplicates could go undetected.
"""

PRODUCER_ID_BLOCK_SIZE: Final = 1_000
"""Producer ids that a broker reserves from the controller at a time, as in Kafka."""

SEQUENCE_MAX: Final = 2**31 - 1
"""The largest sequence number of an idempotent producer; the next one is 0."""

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

DESCRIPTORS_FOR_LOGS_SHARE: Final = 4
"""Log files get at most 1/N of the process's file descriptors. Kafka connections get half, and the
rest is for other brokers, gRPC, checkpoints and the metadata journal.
"""

PARTITIONS_PER_DESCRIPTOR_MAX: Final = 20
"""Partitions on one broker per log file that it may keep open. An idle file needs no descriptor,
but when many are written at once, each must be reopened for its next batch.
"""

DESCRIPTORS_TAKEN_BACK: Final = 16
"""Idle log files that are closed when the process runs out of descriptors. This frees some for
brief uses and for new connections.
"""

FILES_LOOKED_AT_FOR_DESCRIPTOR: Final = 64
"""Open files that are examined to find an idle one to close before another is opened: a few
microseconds.
"""

DISK_RESERVE_SHARE: Final = 10
"""The disk reserve is at most 1/N of the disk, regardless of ``log.disk.reserve.bytes``, so that a
small disk still has space for records.
"""

CHECKPOINT_BYTES: Final = 512 * MIB
"""Bytes written to all logs of a directory that trigger an early checkpoint. Recovery after a crash
rereads this much, in about a second.
"""

RESTART_POINT_BYTES: Final = 4 * MIB
"""Bytes written to a log before a checkpoint gives it a new restart point. A restart point is a few
small files, which is not worth writing for less.
"""

TAIL_APPEND_BYTES_MAX: Final = 128 * KIB
"""The largest append that goes through the journal. A larger one is written straight to its
segment, which is then synced: writing it twice would cost more than the sync.
"""

JOURNAL_PART_BYTES_MAX: Final = 512 * KIB
"""A log that has collected more than this in one round is synced instead of journaled: writing the
data twice would cost more than the sync.
"""

JOURNAL_ENTRY_BYTES_MAX: Final = 3 * MIB
"""The largest journal entry, which holds one round. Logs that do not fit are synced instead."""

JOURNAL_FILE_BYTES: Final = (256 * KIB, 1 * MIB, 4 * MIB, 16 * MIB, 16 * MIB, 16 * MIB)
"""The sizes of a journal's files, which are added as traffic needs them. Their sum bounds what a
broker reads at startup.
"""

JOURNAL_PARTS_MAX: Final = 50_000
"""Journal parts that trigger a checkpoint, however small they are. Recovery examines each of them.
"""

JOURNAL_SHARE_OF_FREE_SPACE: Final = 16
"""A new journal file takes at most 1/N of the disk's free space."""

WRITE_BEHIND_INTERVAL_MS: Final = 250
"""How long a batch may be in the journal but not yet in its segment, unless the disk is full."""

WRITE_BEHIND_BYTES: Final = 4 * MIB
"""Bytes collected in all logs that trigger writing them to their segments before
``WRITE_BEHIND_INTERVAL_MS`` has passed. About twice this is held in memory.
"""

DISK_PROBE_BYTES: Final = 1 * MIB
"""The size of the file that is written, synced and removed to test whether a full disk has space
again. A disk quota does not show in the reported free space.
"""

DISK_PROBE_INTERVAL_MS: Final = 2_000
"""The delay before the first write probe of a full disk, and between failed probes."""

DISK_GROWTH_MEASURED_MIN_MS: Final = 6 * 3_600_000
"""How long disk use is measured before a full disk is predicted. Over a shorter time, a single
import would look like a trend.
"""

DISK_GROWTH_INTERVAL_MS: Final = 60_000
"""The interval between samples of disk use. One day of samples is kept."""

DISK_ROOM_STEADY_MS: Final = 5_000
"""How long a disk that was full or stalled must work before its broker leads again, the first time.
"""

DISK_ROOM_STEADY_MAX_MS: Final = 5 * 60_000
"""The longest time that a recovered disk must work before its broker leads again; the time doubles
from ``DISK_ROOM_STEADY_MS``.
"""

LEAVE_TIMEOUT_MS: Final = 5_000
"""How long a broker waits for others to take over its partitions: long enough for several quorum
elections.
"""

LEAVE_INTERVAL_MS: Final = 10_000
"""How long a broker whose disk is not writable waits before it asks again to transfer leadership.
"""

# --- Metadata log -------------------------------------------------------------------

METADATA_ENTRY_BYTES_MAX: Final = 1 * MIB
"""The largest metadata proposal. It must stay below the Raft engine's append batch, because the
engine never splits entries.
"""

METADATA_PROPOSALS_MAX: Final = 10_000
"""Metadata proposals that may wait at once; further ones get a retriable error."""

METADATA_PROPOSED_BYTES_MAX: Final = 64 * MIB
"""Bytes of metadata proposals that may wait at once. Bounds the memory of a leader that has lost
its quorum and not yet detected that.
"""

METADATA_APPEND_BYTES_MAX: Final = 4 * MIB
"""Bytes of entries in one message between voters: several of the largest entries, and well below
the gRPC message limit.
"""

METADATA_IN_FLIGHT_BYTES_MAX: Final = 16 * MIB
"""Bytes of unacknowledged entries sent to one Raft peer. Keeps the link busy and its queue short.
"""

METADATA_LOG_ENTRIES_MAX: Final = 5_000
"""Applied metadata entries kept before a snapshot replaces them. A restart replays them in
milliseconds.
"""

METADATA_LOG_BYTES_MAX: Final = 16 * MIB
"""Bytes of applied metadata entries kept before a snapshot replaces them. The log is in memory."""

METADATA_TRAILING_ENTRIES_MAX: Final = 500
"""Applied entries that are kept after a snapshot, so that a slightly lagging peer receives those
instead of the whole snapshot.
"""

METADATA_TRAILING_BYTES_MAX: Final = 1 * MIB
"""Bytes of applied entries that are kept after a snapshot, for slightly lagging peers."""

METADATA_SNAPSHOT_BYTES_MAX: Final = 512 * MIB
"""The largest metadata snapshot. It is in memory while it is sent or received; 200,000 partitions
take about 20 MiB.
"""

METADATA_SNAPSHOT_CHUNK_BYTES: Final = 1 * MIB
"""The size of one snapshot chunk. One chunk is in flight to each peer at a time."""

RAFT_OUTBOX_MESSAGES_MAX: Final = 1_000
"""Raft messages that may wait for the journal to be synced. At this bound the journal is synced at
once.
"""

RAFT_WAITING_MESSAGES_MAX: Final = 10_000
"""Messages of one quorum link that wait to be sent, or to be processed by the receiver's engine.
Beyond that, the link is replaced.
"""

RAFT_WAITING_BYTES_MAX: Final = 32 * MIB
"""Bytes of one quorum link that wait to be sent, or to be processed by the receiver's engine: twice
what a leader has in flight to one peer. A peer that lags this far is better off with a new link,
which starts from its current position.
"""

RAFT_TICK_PASSES_MAX: Final = 8
"""How often one tick of the Raft engine repeats because completing a proposal caused a new one."""

METADATA_BATCHES_REMEMBERED: Final = 1_000
"""Metadata batches whose results are kept, so that a retry gets the same result. A proposer retries
within seconds and has few in flight; each entry adds about 50 bytes to every snapshot.
"""

CLUSTER_ID_CHARACTERS_MAX: Final = 100
"""The longest cluster id: enough for a UUID in any format, or a name chosen by a user."""

BROKERS_MAX: Final = 1_000
"""Brokers registered with one cluster. At worst, placement examines every broker for every replica.
"""

BROKER_HOST_CHARACTERS_MAX: Final = 253
"""The longest host name of a broker: the limit of a DNS name."""

BROKER_RACK_CHARACTERS_MAX: Final = 255
"""The longest rack name of a broker."""

BROKER_VERSION_CHARACTERS_MAX: Final = 100
"""The longest version string of a broker. Versions have about ten characters, or more if they name
a build.
"""

BROKER_LISTENERS_MAX: Final = 16
"""Kafka listeners per broker: one for each client network, and a few to spare."""

BROKER_LISTENER_NAME_CHARACTERS_MAX: Final = 64
"""The longest name of a broker's listener."""

# --- Connections of Kafka's protocol -------------------------------------------------------

KAFKA_ASSIGNMENT_REQUEST_BYTES_MAX: Final = 8 * MIB
"""The largest request in which a group's leader sends the assignment: 1,000 members with 100
partitions each.
"""

KAFKA_RECEIVE_BYTES: Final = 64 * KIB
"""The size of the receive buffer that all Kafka connections share. Requests that fit are copied out
of it; larger ones are received directly into their own buffer.
"""

KAFKA_FRAME_GROWTH: Final = 4
"""The factor by which a full request buffer grows, so that memory follows the bytes received and
not the claimed size. Copying costs at worst a third of the request, once per connection.
"""

KAFKA_TRUSTED_REQUEST_BYTES_MAX: Final = 4 * MIB
"""A Kafka connection that has sent a complete request gets a buffer of that size at once for the
next one, up to this limit. Producers send many requests of the same size.
"""

KAFKA_REQUESTS_READ_AHEAD_MAX: Final = 64
"""Requests received on a Kafka connection and not yet processed, while an earlier one is served.
Beyond that, reading pauses.
"""

KAFKA_BYTES_READ_AHEAD_MAX: Final = 1 * MIB
"""Bytes received on a Kafka connection and not yet processed, while an earlier request is served.
One read may exceed this and is kept whole; then reading pauses.
"""

KAFKA_REQUESTS_BEGUN_MAX: Final = 64
"""Requests in progress on a Kafka connection: appends that wait for followers and the disk. By
default, clients have five in flight.
"""

KAFKA_BYTES_BEGUN_MAX: Final = 32 * MIB
"""Bytes of requests in progress on a Kafka connection: appends that wait for followers and the
disk. One second of a fast disk; by default, clients have five requests in flight.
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

KAFKA_FIRST_REQUEST_TIME_MAX_MS: Final = 30_000
"""How long a new Kafka connection may stay silent. Clients send ApiVersions as soon as they
connect.
"""

KAFKA_TLS_HANDSHAKE_TIME_MAX_S: Final = 10.0
"""How long the TLS handshake of a Kafka connection may take."""

KAFKA_TLS_SHUTDOWN_TIME_MAX_S: Final = 2.0
"""How long a closing Kafka connection waits for the peer's TLS close_notify, which is optional."""

KAFKA_UNSENT_BYTES_PAUSE: Final = 16 * KIB
"""When a Kafka client has this many unread response bytes, its next request waits."""

KAFKA_UNSENT_BYTES_MAX: Final = 256 * MIB
"""Unread response bytes across all Kafka connections above which stalled clients are disconnected
sooner. Four of the largest responses, or one each for a few hundred slow readers.
"""

KAFKA_STALLED_TIME_MAX_MS: Final = 60_000
"""A Kafka client that reads none of its response for this long is disconnected."""

KAFKA_STALLED_CROWDED_TIME_MAX_MS: Final = 5_000
"""How long a Kafka client may read none of its response while unread responses exceed
``KAFKA_UNSENT_BYTES_MAX``. A reader that is merely slow reads a little every second.
"""

KAFKA_ANNOUNCED_OFFSETS_TIME_MAX_MS: Final = 2_000
"""A producer that has sent AddOffsetsToTxn and then stays silent for this long, without sending the
offsets, is disconnected. It must exceed the one second in which librdkafka does not look up a
coordinator again.
"""

KAFKA_SWEEP_INTERVAL_MS: Final = 1_000
"""How often Kafka connections are checked for expired timeouts."""

KAFKA_SWEEP_BATCH_MAX: Final = 1_000
"""Kafka connections checked for timeouts before yielding to the event loop: about a millisecond."""

KAFKA_BACKLOG: Final = 1_024
"""The listen backlog of a Kafka listener: enough for all clients of a restarted broker."""

KAFKA_ACCEPTED_AT_ONCE_MAX: Final = 64
"""Kafka connections accepted before yielding to the event loop."""

KAFKA_ACCEPT_PAUSE_MS: Final = 1_000
"""The pause before a Kafka listener accepts again after the process ran out of file descriptors."""

KAFKA_SOFTWARE_NAME_CHARACTERS_MAX: Final = 100
"""The longest client software name that is kept for diagnostics."""

FEATURES_PER_REQUEST_MAX: Final = 100
"""Features in one UpdateFeatures request: many more than exist. Each is a request to the
controller.
"""

QUOTA_ENTITIES_MAX: Final = 10_000
"""Users and clients with their own quotas. All are in memory and in every snapshot."""

QUOTA_ENTITIES_PER_REQUEST_MAX: Final = 1_000
"""Entities whose quotas one request may change."""

QUOTA_NAME_CHARACTERS_MAX: Final = 1_000
"""The longest name of an entity with quotas."""

# --- Access control ------------------------------------------------------------------

ACLS_MAX: Final = 20_000
"""ACL rules in a cluster. All are in memory and in every snapshot; Kafka clusters have a few
thousand.
"""

ACLS_PER_REQUEST_MAX: Final = 2_000
"""ACL rules, filters or users in one request."""

ACL_NAME_CHARACTERS_MAX: Final = 1_000
"""The longest name in an ACL rule."""

USERS_MAX: Final = 20_000
"""Users with passwords in a cluster."""

USER_NAME_CHARACTERS_MAX: Final = 1_000
"""The longest name of a user with a password."""

BROKER_PROOF_LIFETIME_MS: Final = 300_000
"""How far the time in a broker's signature may be from the callee's clock, in either direction.
Clocks that are synchronized at all differ by far less."""

BROKER_SECRET_FILE_BYTES_MAX: Final = 4_096
"""The largest file of inter-broker secrets. A rotation needs two secrets of 64 characters."""

TOKEN_KEYS_REFRESH_MS: Final = 300_000
"""The age at which a token provider's keys are fetched again, so that withdrawn keys expire."""

TOKEN_KEYS_KEPT_MS: Final = 24 * 3_600_000
"""How long a token provider's last keys stay valid while fetching fails. It is longer than a
provider's outage, but finite, so that blocking the broker's access to the provider cannot keep a
stolen key valid forever.
"""

TOKEN_KEYS_PAUSE_MS: Final = 5_000
"""The minimum interval between two fetches of token keys, because any client can cause a fetch with
a token of an unknown key.
"""

TOKEN_KEYS_FETCH_TIMEOUT_MS: Final = 5_000
"""How long one fetch of a token provider's keys may take."""

TOKEN_KEYS_BYTES_MAX: Final = 1 * MIB
"""The largest key set of a token provider. A key with its certificate has about 2 KiB."""

TOKEN_KEYS_STALE_WAIT_MS: Final = 500
"""How long a fetch of stale keys may delay new tokens of known keys. A healthy provider responds
sooner, so a broker that was idle does not accept a key that has been withdrawn meanwhile."""

TOKENS_REMEMBERED_MAX: Final = 10_000
"""Tokens whose signature need not be checked again; gRPC clients send theirs with every call."""

GRPC_METADATA_BYTES_MAX: Final = 72 * KIB
"""All headers of a gRPC call: the largest token that a Kafka listener accepts, and gRPC's default
of 8 KiB for the rest."""

CLIENT_ID_BYTES_MAX: Final = 2**15 - 1
"""The longest string in a request header of Kafka's protocol."""

ACCESS_DECISIONS_REMEMBERED_MAX: Final = 100_000
"""Authorization decisions that are cached until the ACLs change: one per principal, address,
operation and resource in use.
"""

# --- HTTP port ----------------------------------------------------------------------

HTTP_REQUEST_BYTES_MAX: Final = 16 * KIB
"""The limit of an HTTP request line plus headers. Browsers and proxies send less than half of it.
"""

HTTP_BODY_BYTES_MAX: Final = 1_500 * KIB
"""The largest HTTP request body: a console form with a record of 1 MiB, the default
``max.message.bytes``.
"""

HTTP_CONNECTIONS_MAX: Final = 64
"""Open HTTP connections: enough for a few scrapers, probes and people. Each takes a descriptor that
a log could use.
"""

HTTP_REQUEST_TIMEOUT_S: Final = 15.0
"""The time from one HTTP request on a connection to the end of the next one's headers. Scrapers
with a longer interval reconnect.
"""

HTTP_RESPONSE_TIMEOUT_S: Final = 30.0
"""How long an HTTP client may take to read a response, which has a few megabytes with thousands of
partitions.
"""

HTTP_LINGER_S: Final = 1.0
"""How long the connection stays open after a bad HTTP request, so that the client can read the
error.
"""

HTTP_LINGER_READS_MAX: Final = 64
"""Reads of up to 4 KiB that are discarded while a connection lingers after a bad HTTP request."""

# --- Controller -------------------------------------------------------------------------

CONTROLLER_REQUESTS_MAX: Final = 1_000
"""Metadata changes that may wait at the controller: a few seconds of work for a disk that syncs in
a few milliseconds.
"""

CONTROLLER_PROPOSAL_TIMEOUT_MS: Final = 60_000
"""How long the controller waits for a proposal to commit. A leader without responses from a
majority steps down much earlier and reports that; this bound covers the case that it does not.
"""

CONTROLLER_DECISIONS_MAX: Final = 3
"""How often the controller decides one request. It decides again only if an unexpected entry was
committed in between; if that keeps happening, an operator should get an error.
"""

# --- Diagnostics ------------------------------------------------------------------------

DIAGNOSTICS_PER_EVENT_MAX: Final = 50
"""Log lines per second for one kind of event. More adds no information, and a flood of bad requests
must not flood the log.
"""

DIAGNOSTICS_SILENCE_MS: Final = 600_000
"""The minimum interval between two log lines about the same problem with the same retrying client.
"""

DIAGNOSTICS_TROUBLES_MAX: Final = 1_000
"""Problems that are remembered to suppress repeated log lines. Beyond that, the oldest may be
logged again.
"""

DIAGNOSTICS_FIELD_CHARACTERS_MAX: Final = 1_000
"""The longest value of a log field, which may come from a client."""

# --- Replication ------------------------------------------------------------------------

LEADERLESS_WAIT_MAX_MS: Final = 5_000
"""How long a leaderless partition waits for its remaining holders once two have reported. Brokers
that were killed together return sooner; a rebooting machine does not.
"""

SINGLE_HOLDER_WAIT_MAX_MS: Final = 20_000
"""How long a leaderless partition waits for its other holders when only one has reported, so that
nothing confirms that its log is complete. Most machines that lost power together have restarted by
then.
"""

REPORTED_LOGS_MAX: Final = 3_000
"""Replicas in one response about leaderless partitions: more than a person reads."""

UNCLEAN_WAIT_MS: Final = 1_000
"""How long a leaderless partition waits for any holder if its topic allows unclean elections. Such
a topic prefers availability, and a broker that only restarted is back by then.
"""

JOIN_HOLD_MAX_MS: Final = 3_000
"""How long commits wait for a follower that has caught up but is not in sync yet. Many round trips
and syncs, so that it can join under load, but short for producers if it dies just then.
"""

ISR_RETRY_BACKOFF_MS: Final = 200
"""The delay before a rejected ISR change is proposed again. Unfencing a broker, the usual cause,
takes about as long.
"""

FOLLOW_MESSAGE_BYTES_MAX: Final = 4 * MIB
"""Bytes of batches in one message to a follower, unless a single batch is larger. The message is
copied on the event loop, and newer appends wait for the next one.
"""

RECENT_APPENDS_BYTES_MAX: Final = 32 * MIB
"""Recently appended bytes of all partitions that are kept in memory for followers: as much as one
producer may have in flight.
"""

LOST_LEADER_WAIT_MAX_MS: Final = 750
"""How long metadata requests wait for a new leader after the link to the old one broke. An election
takes less, even if the controller failed too.
"""

FOLLOWER_CACHED_BYTES: Final = 8 * MIB
"""The newest bytes of each log that a follower keeps in the page cache, for live consumers in case
it is elected. It releases older pages whenever half this much has been appended.
"""

FOLLOW_TURN_BYTES_MIN: Final = 64 * KIB
"""The minimum bytes per partition in a message to a follower when many partitions have data: enough
to read efficiently.
"""

FOLLOW_PARTITIONS_PER_MESSAGE_MAX: Final = 256
"""Partitions in one message to a follower: a few milliseconds of the event loop if all must be
read.
"""

FOLLOW_COLD_READS_MAX: Final = 2
"""Partitions per follower whose batches are being read from disk or wait to be sent: one more than
it takes to keep the link busy. Applies to the in-sync queue and the catch-up queue separately.
"""

FOLLOW_ANSWERS_MAX: Final = LOGS_PER_DIRECTORY_MAX
"""Rejections that may wait for a follower to read them: one for each partition that it can request.
"""

ISR_CHANGES_PER_REQUEST_MAX: Final = 1_000
"""ISR changes proposed to the controller at once. Each takes about 60 bytes and 20 microseconds."""

FOLLOWER_BACKOFF_MIN_MS: Final = 50
"""The first delay before a follower retries a leader that rejected it. A leader learns of its
election within milliseconds of its followers.
"""

FOLLOWER_BACKOFF_MAX_MS: Final = 1_000
"""The longest delay before a follower retries a leader that rejected it; the delay doubles. A
leader learns of its election within milliseconds of its followers.
"""

FOLLOW_CREDIT_BYTES: Final = 16 * MIB
"""Bytes that a leader may have in flight to one follower: two of the largest messages, and a few
milliseconds of a fast network. The follower appends them on arrival, so more would not help.
"""

FOLLOW_ALIVE_INTERVAL_MS: Final = 1_000
"""The longest interval between two heartbeats of a follower."""

FOLLOW_ALIVES_PER_LAG_TIME_MIN: Final = 3
"""The minimum number of follower heartbeats per ``replica.lag.time.max.ms``. A leader drops a
follower that sent none in that time; one or two may be late, and clocks differ.
"""

FOLLOW_REDIAL_MIN_MS: Final = 50
"""The first delay before a follower reconnects to a leader that ended the call."""

FOLLOW_REDIAL_MAX_MS: Final = 1_000
"""The longest delay before a follower reconnects to a leader that ended the call; the delay
doubles. While the leader is unreachable, the channel's own backoff applies.
"""

LOGS_CUT_AT_ONCE_MAX: Final = 64
"""Logs truncated in one job on the log thread before the waiting partitions are notified."""

# --- Groups -----------------------------------------------------------------------------

GROUP_REQUESTS_WAITING_MAX: Final = 20_000
"""Group requests that may wait for a response in one broker, mostly members that wait for the rest
of their group: about 40 MB with their futures.
"""

GROUP_REQUESTS_WAITING_BYTES_MAX: Final = 64 * MIB
"""Bytes of subscriptions, assignments and offsets in all group requests that wait in one broker."""

GROUP_REQUEST_BYTES_MAX: Final = 4 * MIB
"""Bytes of subscriptions, assignments or offsets in one request. A group's assignments and
subscriptions form one record, which must fit in a batch.
"""

GROUP_RECORDS_PER_TURN_MAX: Final = 2_000
"""Records of a coordinator's log that are replayed or rewritten before yielding to the event loop:
a few milliseconds.
"""

GROUP_LOG_READ_BYTES: Final = 1 * MIB
"""Bytes of a coordinator's log that are read at a time."""

GROUP_LOGS_READ_AT_ONCE_MAX: Final = 2
"""Coordinator logs that a new leader loads concurrently: enough to keep the disk busy with one
while the other is replayed.
"""

GROUP_LOG_RECORDS_MIN: Final = 100_000
"""A coordinator's log with fewer records is not rewritten, because it loads within a second."""

GROUP_LOG_GARBAGE_MAX: Final = 4
"""A coordinator's log is rewritten when it has this many times the records that it needs."""

GROUP_LOG_RETRY_MIN_MS: Final = 100
"""The first delay before a coordinator's log is reloaded after a read or write failed."""

GROUP_LOG_RETRY_MAX_MS: Final = 10_000
"""The longest delay before a coordinator's log is reloaded after a read or write failed; the delay
doubles.
"""

GROUP_LOG_WRITABLE_INTERVAL_MS: Final = 200
"""How often a coordinator checks whether its log is writable again. A lost replica returns within
seconds, and no event reports that.
"""

GROUPS_PER_REQUEST_MAX: Final = 1_000
"""Groups in one request. Each hundred takes a few milliseconds of the event loop."""

# --- Transactions -----------------------------------------------------------------------

TRANSACTION_PARTITIONS_MAX: Final = 20_000
"""Partitions in one transaction. All are in one record, which is rewritten when one is added; even
with the longest names it fits in a batch.
"""

TRANSACTIONAL_IDS_PER_SHARD_MAX: Final = 200_000
"""Transactional ids in one partition of ``__transaction_state``: about 100 MB of memory, and ten
million ids with the usual fifty partitions.
"""

TRANSACTION_STEPS_PER_TICK_MAX: Final = 500
"""Transactions aborted, or ids expired, before yielding to the event loop: a few milliseconds."""

TRANSACTION_GRACE_MS: Final = 10_000
"""Extra time for a transaction that timed out during a coordinator failover, because its producer
may have been unable to end it.
"""

TRANSACTION_COMMIT_WAIT_MS: Final = 2_000
"""How long the response to a commit waits for its markers, which usually take milliseconds. Well
below the timeouts that clients give a commit."""

TRANSACTION_END_WAIT_MS: Final = 500
"""How long a producer's next request waits for the markers of its previous transaction before it
gets a retriable error. Markers take a few milliseconds, and clients back off for 100 ms.
"""

MARKERS_PER_CALL_MAX: Final = 500
"""Transactions whose markers are written in one call to a leader. Those that end meanwhile wait for
the next call.
"""

MARKERS_RETRY_MIN_MS: Final = 20
"""The first delay before a rejected transaction marker is written again."""

MARKERS_RETRY_MAX_MS: Final = 1_000
"""The longest delay before a rejected marker is written again; the delay doubles. Until then, the
partition's consumers and the producer's next transaction wait. A new leader is elected within
seconds.
"""

MARKERS_LATE_MS: Final = 30_000
"""Transaction markers that are still unwritten after this long are reported in the broker's log."""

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

GROUP_SERIES_MAX: Final = 2_000
"""Groups that one broker names in ``/metrics``. Clients that generate a new id at each start leave
thousands of empty groups.
"""

GROUP_SERIES_ID_MAX: Final = 255
"""The longest group id in ``/metrics``. Every series repeats it, and a client may send 32,767
characters.
"""

LAGS_AT_ONCE_MAX: Final = 500
"""Lags computed before yielding to the event loop: a few milliseconds."""

LAG_READING_MAX_MS: Final = 250
"""How long one scrape may read timestamps from logs: under 2 % of a core if scraped every 15 s."""

LAG_READING_TIMEOUT_MS: Final = 1_000
"""How long a scrape waits for timestamps to be read, behind other scrapes or a slow disk."""

LAG_ANSWER_TIMEOUT_MS: Final = 2_000
"""How long a scrape waits for lags from other brokers. Prometheus gives a scrape ten seconds."""

GROUP_RECORD_BYTES_MAX: Final = 4 * MIB
"""The largest record in ``__consumer_offsets``: a classic group with all its subscriptions and
assignments. Half of the largest batch, or 1,000 members with 4 KiB each.
"""

CLASSIC_GROUP_MEMBERS_MAX: Final = 5_000
"""Members of one classic group, regardless of ``group.max.size``. The group's leader receives all
of them in one response and assigns to all; real groups have tens.
"""

CLASSIC_PROTOCOLS_PER_MEMBER_MAX: Final = 64
"""Assignment protocols that one member may list. Clients have up to four."""

CLASSIC_PENDING_MEMBERS_MAX: Final = 5_000
"""Members of a group that were given an id and have not joined with it. Each expires after its
session timeout.
"""

CONSUMER_GROUP_MEMBERS_MAX: Final = 10_000
"""Members of one consumer group, regardless of ``group.consumer.max.size``. Assigning partitions to
so many blocks the event loop for tens of milliseconds; real groups have tens.
"""

CONSUMER_GROUP_PARTITIONS_MAX: Final = 200_000
"""Partitions that one consumer group assigns; further ones stay unassigned. A sole member gets all
of them, in a record of about 2 MiB and a response of half that size.
"""

CONSUMER_DIVISION_ROUNDS_MAX: Final = 100
"""Balancing passes for a group whose members subscribe to different topics. A handful is enough;
any imbalance that remains in a contrived group is accepted.
"""

CONSUMER_SUBSCRIPTION_BYTES_MAX: Final = 1 * MIB
"""Bytes of topic names in one member's subscription: tens of thousands of topics, and a quarter of
the largest record.
"""

TOPIC_EXPRESSION_CHARACTERS_MAX: Final = 1_000
"""The longest regular expression in a subscription. Readable ones are shorter, and matching each
topic takes time proportional to the length.
"""

TOPIC_EXPRESSIONS_PER_GROUP_MAX: Final = 50
"""Different regular expressions in one group, which usually has one. Each is matched against every
new topic.
"""

TOPIC_EXPRESSION_POSITIONS_MAX: Final = 1_000
"""Character positions in a subscription's regular expression, with counted repetitions expanded.
The worst expression of this size takes a few milliseconds for the longest topic name.
"""

TOPIC_EXPRESSION_SETS_MAX: Final = 2_000
"""DFA states that are cached per regular expression to match similar names faster: about a
megabyte.
"""

TOPIC_EXPRESSION_DEPTH_MAX: Final = 50
"""The nesting depth of groups in a regular expression, because the parser is recursive."""

CONSUMER_TOPIC_CHANGES_DELAY_MS: Final = 500
"""The delay before a consumer group reacts to a change of topics, so that creating a hundred topics
causes only one or two rebalances.
"""

CONSUMER_REBALANCE_TIMEOUT_MAX_MS: Final = 2**31 - 1
"""The longest rebalance timeout that Kafka's records can store. Clients send their
``max.poll.interval.ms``, which may be this large.
"""

CONSUMER_PROTOCOL_TOPICS_MAX: Final = 100_000
"""Topics in one consumer's subscription, whose count field could claim any number."""

GROUPS_PER_SHARD_MAX: Final = 20_000
"""Groups in one partition of ``__consumer_offsets``: a million in total with the usual fifty
partitions.
"""

GROUP_BYTES_PER_SHARD_MAX: Final = 64 * MIB
"""Bytes of group ids and of classic members' subscriptions and assignments in one partition of
``__consumer_offsets``. All of it is in memory.
"""

COMMITTED_OFFSETS_PER_SHARD_MAX: Final = 1_000_000
"""Committed offsets in one partition of ``__consumer_offsets``: about 250 MB of memory."""

COMMITTED_OFFSET_TEXT_PER_SHARD_MAX: Final = 64 * MIB
"""Characters of topic names and offset metadata in one partition of ``__consumer_offsets``. Offsets
usually have a few dozen each, but 4 KiB each would add up to gigabytes.
"""

NEW_TOPICS_REMEMBERED_MS: Final = 60 * 60_000
"""How long a coordinator treats a topic as new. Members of classic groups that subscribe by pattern
have found it by then: by default they refresh every five minutes.
"""

NEW_TOPICS_REMEMBERED_MAX: Final = 10_000
"""New topics that a coordinator remembers: a megabyte per shard."""

OFFSET_RETENTION_MAX_MS: Final = 2**62
"""The longest retention that an offset commit may request, so that the expiry time fits in its
record.
"""

EXPIRED_OFFSETS_PER_TICK_MAX: Final = 10_000
"""Offsets checked for expiry in one tick, unless a single group has more: a few milliseconds of the
event loop.
"""

FETCH_EMPTY_READS_MAX: Final = 100
"""Consecutive reads of a partition that find only empty batches, before the consumer is sent the
last of them. Compaction merges emptied segments, so there are rarely more than a few.
"""

DELETE_RETENTION_FINITE_MAX_MS: Final = 100 * 365 * 24 * 3_600_000
"""A longer ``delete.retention.ms`` means forever, and no delete horizon is written. Records store
their timestamps relative to the horizon, which would overflow in clients that count nanoseconds.
"""

COMPACTION_STALL_MS: Final = 600_000
"""A compaction process that neither reads nor reports for so long is killed. A healthy one pauses
only to process one batch or to sync one segment."""

COMPACTION_BYTES_PER_SECOND_MIN: Final = 1 * MIB
"""The read rate assumed for a compaction process on systems that do not count a process's reads."""

COMPACTION_EXIT_MS: Final = 2_000
"""How long the broker waits for a killed compaction process, which exits at once unless the disk
blocks it.
"""

COMPACTION_RETRY_MS: Final = 600_000
"""The delay before a failed compaction is retried. Its cause, such as a full disk, may be gone by
then.
"""

DAMAGE_SEARCH_BYTES_MAX: Final = 64 * MIB
"""Bytes searched for intact batches after damage: more than is ever written between two syncs, and
read within a second.
"""

VERIFICATION_ATTEMPTS_MAX: Final = 5
"""How often verification rereads a segment that looks damaged while a broker writes to it. A
half-written batch is seen now and then, but never this many times in a row.
"""

MARKER_COMMIT_TIMEOUT_MS: Final = 10_000
"""How long transaction markers may take to reach the in-sync replicas. Then the coordinator writes
them again, perhaps to another leader.
"""

TRANSACTION_VERIFY_TIMEOUT_MS: Final = 5_000
"""How long a leader waits for a coordinator to verify a transaction. The producer's connection
waits meanwhile.
"""

# --- Kafka Connect ----------------------------------------------------------------

CONNECT_ANSWER_BYTES_MAX: Final = 32 * MIB
"""The largest response of a Kafka Connect worker: 1,000 connectors with their settings and stack
traces.
"""

CONNECT_ANSWER_TIMEOUT_MS: Final = 90_000
"""How long to wait for a worker's response. Kafka Connect itself gives up on a request after this
time.
"""

CONNECT_REBALANCE_TIMEOUT_MS: Final = 60_000
"""How long to retry while Kafka Connect workers rebalance and reject requests. A killed worker
delays the rebalance by its session timeout of ten seconds.
"""

CONNECT_START_TIMEOUT_MS: Final = 180_000
"""The time from starting a Kafka Connect worker to its first response: ten seconds, or much more on
a busy machine.
"""

CONNECT_STOP_TIMEOUT_MS: Final = 30_000
"""How long a stopping Kafka Connect worker may take to finish its work."""

CONNECT_RESTART_DELAY_MIN_MS: Final = 5_000
"""The delay before a connector's task is restarted after its first failure: long enough for a
database to restart.
"""

CONNECT_RESTART_DELAY_MAX_MS: Final = 300_000
"""The longest delay before a repeatedly failing task is restarted. A cause that only a person can
fix then costs almost nothing.
"""

CONNECT_STEADY_MS: Final = 600_000
"""A connector's task that has run this long since its last failure gets the shortest restart delay
again.
"""

# --- Tracing ----------------------------------------------------------------------

TRACE_SEARCH_BYTES_MAX: Final = 4 * MIB
"""Decompressed bytes of one request's records that a tracing broker searches for a trace context:
four times what clients send by default, and a few milliseconds of the event loop.
"""

# --- Sinks of streams -------------------------------------------------------------

SINK_FLUSH_TIMEOUT_MS: Final = 5_000
"""How long a sink may write what it has collected since the last commit; the rest follows after the
next poll. Even with one more request, this is well below the timeout of the waiting transaction.
"""

SINK_REQUEST_TIMEOUT_MS: Final = 8_000
"""How long a sink waits for one response of a webhook or a search engine."""

SINK_RETRY_DELAY_MIN_MS: Final = 1_000
"""The delay before a sink retries after a first failure: long enough for the destination to
restart.
"""

SINK_RETRY_DELAY_MAX_MS: Final = 60_000
"""The longest delay between a sink's retries. One request per minute costs neither side anything.
"""

SINK_RETRY_AFTER_MAX_MS: Final = 3_600_000
"""The longest pause that a sink's destination can request. Rate limits are per hour at most."""

SINK_AWAY_TIMEOUT_MS: Final = 24 * 3_600_000
"""How long a sink retries an unavailable destination: longer than an overnight outage waits for
repair. Then the application exits; the records are still in their topic.
"""

SINK_REQUEST_BYTES_MAX: Final = 8 * MIB
"""Bytes of documents in one request of a sink. Search engines recommend 5 to 15 MB."""
