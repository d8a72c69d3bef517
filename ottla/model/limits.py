"""Every bound in one place, each with its reason."""

from __future__ import annotations

from typing import Final

KIB: Final = 1024
MIB: Final = 1024 * KIB
GIB: Final = 1024 * MIB

# --- Requests -------------------------------------------------------------------

BATCH_BYTES_MAX: Final = 100 * MIB
"""The largest ``max.message.bytes``: twice the largest documents and change events that people
send, and Kafka's ``socket.request.max.bytes``. Copying, checking and writing such a batch holds the
event loop for a tenth of a second, a thirtieth of a session between brokers."""

FIRST_BATCH_BYTES_MAX: Final = 8 * MIB - 64 * KIB
"""The largest batch that brokers of 0.1.0 can store and copy."""

REQUEST_BYTES_MAX: Final = BATCH_BYTES_MAX + 4 * MIB
"""One gRPC message: the largest batch, or as many smaller ones for ten thousand partitions, with
names, offsets and errors around them."""

ORDINARY_REQUEST_BYTES: Final = 8 * MIB
"""What a request stays below that does not bring a single large record: eight batches of the
default size."""

FETCH_RESPONSE_BYTES_MAX: Final = 7 * MIB
"""Records in one response, unless a single batch is larger: copying them holds the event loop for
milliseconds."""

FETCH_RESPONSE_BYTES_DEFAULT: Final = 4 * MIB
FETCH_PARTITION_BYTES_DEFAULT: Final = 1 * MIB
"""Kafka's ``max.partition.fetch.bytes``."""

BATCHES_CHECKED_AT_ONCE_MAX: Final = 10_000
"""Checksums of one read on the event loop: a few milliseconds. A thread reads what has more."""

FETCH_TURN_BYTES: Final = 4 * MIB
"""Read from the page cache for one response before others get their turn of the event loop: a
millisecond or two."""

READ_AHEAD_BYTES_MIN: Final = 256 * KIB
READ_AHEAD_BYTES_MAX: Final = 32 * MIB
READ_AHEAD_KEPT_MS: Final = 1_000
"""Less than the first is not worth it; the second is for all consumers together. One that
takes longer to ask again does not wait for the broker."""

FETCH_TURN_PARTITIONS: Final = 250
"""The same for partitions that are looked at, whether they have something or not."""

MEMORY_WAIT_MAX_MS: Final = 20_000
"""For memory to receive a request or to read a batch; clients give up on a request after 30 s. The
amounts of memory follow the broker's limit, in :mod:`ottla.model.memory_budget`."""

RESPONSE_TIME_MIN_MS: Final = 5_000
RESPONSE_BYTES_PER_S_MIN: Final = 1 * MIB
"""While other readers wait for its memory, a client must take a response within 5 s plus 1 s per
MiB."""

MEMORY_CHECK_INTERVAL_MIN_MS: Final = 2
MEMORY_CHECK_INTERVAL_MAX_MS: Final = 1_000
GRPC_RECEIVED_BYTES_PER_S_MAX: Final = 2 * GIB
"""Memory is measured, which takes microseconds, before gRPC can fill a quarter of what is free."""

GRPC_IDLE_TURN_MS: Final = 250
"""A call that sends nothing for this long no longer keeps others from being received."""

GRPC_SHED_PAUSE_MS: Final = 50
"""For rejected calls to end before a large message occupies the event loop."""

GRPC_STREAM_WINDOW_BYTES_MIN: Final = 64 * KIB
GRPC_STREAM_WINDOW_BYTES_PROBED: Final = 4 * MIB
"""HTTP/2's default window, and the least that gRPC grants each call if it may choose."""

GRPC_RESPONSE_COPIES: Final = 2
"""Records are in memory twice while gRPC sends them: as Python's bytes and in gRPC's buffer."""

GRPC_STRUCTURED_RESPONSE_COPIES: Final = 6
"""The same for records as messages: also as the batch, and three times while they are converted."""

CLIENT_RATES_MAX: Final = 10_000
"""Clients, or users, whose rates a broker keeps in one direction: a megabyte or two. Of more, those
that were idle for longest begin again."""

KAFKA_FETCH_THROTTLE_MS: Final = 1_000
"""How long a reader is asked to wait if too many wait for records already."""

FETCH_SESSIONS_MAX: Final = 1_000
"""Kafka's ``max.incremental.fetch.session.cache.slots``. A reader without a session names all its
partitions in every fetch, and is otherwise served alike."""

FETCH_SESSION_PARTITIONS_MAX: Final = 200_000
"""In all fetch sessions together: some 60 MB."""

FETCH_SESSION_EVICTED_AFTER_MS: Final = 120_000
"""A session that was used since stays, as in Kafka: the newcomer does without one."""

FETCH_WAIT_MAX_MS: Final = 60_000
"""A long poll outlives neither a proxy's idle timeout nor a reader's patience."""

FETCH_CREDIT_BYTES_MAX: Final = 1 * GIB
"""A client that grants more than this has lost count."""

PRODUCE_TIMEOUT_DEFAULT_MS: Final = 30_000
"""Kafka's ``request.timeout.ms``."""

PRODUCE_TIMEOUT_MAX_MS: Final = 600_000

PRODUCE_STREAM_UNANSWERED_BYTES_MAX: Final = 64 * MIB
"""Held in memory for one stream while its acknowledgements are outstanding: a second of the
fastest disk that we measured, at 64 KiB batches."""

ANNOUNCED_REQUEST_BYTES_MIN: Final = 2 * MIB
"""Larger requests of a stream are announced, so that the broker receives them only when there is
memory. Smaller ones are the rule, and cost little."""

GRPC_REQUEST_COPIES: Final = 4
"""gRPC and protobuf hold a message so many times while it is received."""

PARTITIONS_PER_REQUEST_MAX: Final = 10_000
"""Keeps the work of one request under some tens of milliseconds of the event loop."""

TOPICS_PER_REQUEST_MAX: Final = 1_000

GRPC_CALLS_PER_CONNECTION_MAX: Final = 1_000
"""A client needs a handful; each costs the broker some kilobytes."""

GRPC_CALLS_MAX: Final = 10_000
"""The same over all connections of clients: some hundred megabytes of a broker that is being
flooded. The next one has to try again."""

GRPC_CALLS_RESERVED: Final = 5_000
"""Beside those: for other brokers, which have four calls each and may be a thousand, so that
clients never lock them out; and for refusing the calls of clients that are too many."""

GRPC_KEEPALIVE_INTERVAL_MS: Final = 30_000
GRPC_KEEPALIVE_TIMEOUT_MS: Final = 10_000
"""A peer that vanished without closing the connection is gone after both."""

GRPC_CLIENT_PING_INTERVAL_MIN_MS: Final = 400
"""A client that asks more often whether a connection is still open is cut off. Pings are answered
without Python; our clients send one a second."""

METADATA_WATCH_INTERVAL_MS: Final = 20
"""Between two messages of one watch of the metadata. A client can use a new leader as soon as it
notices; fifty times a second is often enough for what only passes."""

RECENT_CHANGES_INTERVAL_MS: Final = 1_000
"""Changes of the metadata that come closer together are told as one: the end of a broker moves the
leaders of thousands of partitions. With 10,000 topics a comparison takes a millisecond."""

RECENT_CHANGES_MAX: Final = 200
"""What a broker remembers of them: days of a quiet cluster, and an hour of one in trouble."""

RECENT_CHANGE_TOPICS_MAX: Final = 20
"""Topics that one of them names; the others are counted."""

WAITERS_MAX: Final = 100_000
"""Requests that wait in one broker for an offset or a deadline; some 100 MB with their futures."""

GROUPS_WITH_SETTINGS_MAX: Final = 10_000
"""Consumer groups with settings of their own: every broker has them all in memory."""

ADMIN_TIMEOUT_DEFAULT_MS: Final = 30_000
"""Kafka's ``request.timeout.ms``, for requests to create, delete and change."""

ADMIN_TIMEOUT_MAX_MS: Final = 600_000

AUTO_CREATION_WAIT_MAX_MS: Final = 10_000
"""How long a request for metadata waits for a topic that is created because of it. Whatever else a
client sends on the same connection waits too, and it asks again."""

METADATA_TOPICS_MAX: Final = 10_000
"""Topics that one request for metadata names: a client asks for all at once that it uses."""

DESCRIBED_RESOURCES_MAX: Final = 10_000
"""Whose settings one request of Kafka's protocol asks for: tools ask for those of all topics."""

DESCRIBED_PARTITIONS_MAX: Final = 2_000
"""Partitions on one page of a description; Kafka's ``max.request.partition.size.limit``."""

PRODUCER_ID_WAIT_MAX_MS: Final = 10_000
"""A producer that starts reports that there is no controller rather than wait longer."""

WIRE_CONTROL_FRAME_BYTES_MAX: Final = 1 * MIB
"""One request of Kafka's protocol that brings no records. Offsets for ten thousand partitions fill
half of it, and so does what the leader of a classic group assigns to a thousand members in some
hundred bytes each; ``WIRE_REQUEST_ELEMENTS_MAX`` bounds the work besides."""

WIRE_REQUEST_ELEMENTS_MAX: Final = 50_000
"""Elements of all arrays of one request of Kafka's protocol, and its unknown tagged fields. Five
times ``PARTITIONS_PER_REQUEST_MAX``, and read in some tens of milliseconds, which is as long as
one request may hold the event loop."""

WIRE_ELEMENTS_READ_MAX: Final = 10_000_000
"""The same for what tests and tools read from a broker that they trust."""

# --- Records and batches ---------------------------------------------------------

RECORDS_PER_BATCH_MAX: Final = 1_000_000
"""An iterator over a batch ends after this many, whatever the header claims. Batches of so many
records have 7 MB and more before compression; clients stop at one."""

RECORDS_BLAMED_MAX: Final = 10_000
"""Named in the error of a batch that is refused because of some of its records."""

HEADERS_PER_RECORD_MAX: Final = 10_000
"""A record's header count is a varint that may claim anything."""

DECOMPRESSED_BYTES_MAX: Final = 128 * MIB
"""What a compressed batch may expand to where the broker reads its records."""

# --- Producers ------------------------------------------------------------------

BATCHES_REMEMBERED_PER_PRODUCER: Final = 5
"""A client has at most five batches in flight for a partition (KIP-98)."""

PRODUCERS_PER_PARTITION_MAX: Final = 100_000
"""Producers that a partition remembers. About 100 MB of memory if all are active; beyond it the
longest silent is forgotten, and could then repeat a batch unnoticed."""

PRODUCER_ID_BLOCK_SIZE: Final = 1_000
"""Ids that a broker takes from the controller at a time, as in Kafka."""

SEQUENCE_MAX: Final = 2**31 - 1

# --- Topics -----------------------------------------------------------------------

TOPIC_NAME_CHARACTERS_MAX: Final = 249
"""Leaves room for ``-2147483647`` in a directory name of 255 bytes, less Kafka's own margin."""

PARTITIONS_PER_TOPIC_MAX: Final = 10_000
REPLICATION_FACTOR_MAX: Final = 32_767

LOGS_PER_DIRECTORY_MAX: Final = 20_000
"""Partitions on one broker. Each takes a few kilobytes and its share of every checkpoint; a start
after a crash opens them one after another."""

DESCRIPTORS_FOR_LOGS_SHARE: Final = 4
"""Files of logs have at most one descriptor in so many. Connections of Kafka's protocol have half
of all, and the rest is for brokers, gRPC, checkpoints and the metadata journal."""

PARTITIONS_PER_DESCRIPTOR_MAX: Final = 20
"""Partitions on one broker for each file that it keeps open. A file that is not in use needs no
descriptor, but where many are written to at once each must be opened again for its next batch."""

DESCRIPTORS_TAKEN_BACK: Final = 16
"""From files that are not in use, when the process has none left: for what needs one for a moment,
and for connections that come meanwhile."""

FILES_LOOKED_AT_FOR_DESCRIPTOR: Final = 64
"""For one that was not used lately, before another is opened: some microseconds."""

DISK_RESERVE_SHARE: Final = 10
"""The reserve is at most one part in so many of the disk, whatever ``log.disk.reserve.bytes`` says:
a small disk is there for records, too."""

CHECKPOINT_BYTES: Final = 512 * MIB
"""Written to all logs of a directory before checkpoints are, however soon: a start after a crash
reads it again, in a second or so."""

RESTART_POINT_BYTES: Final = 4 * MIB
"""Written to one log before a checkpoint gives it a new restart point: a few small files, for
which less is not worth it."""

TAIL_APPEND_BYTES_MAX: Final = 128 * KIB
"""A larger append goes straight to its segment, which is then synced: writing it twice would cost
more than the sync."""

JOURNAL_PART_BYTES_MAX: Final = 512 * KIB
"""A log that has gathered more in one round is synced instead of journaled, for the same reason."""

JOURNAL_ENTRY_BYTES_MAX: Final = 3 * MIB
"""Of one round; the logs that do not fit are synced."""

JOURNAL_FILE_BYTES: Final = (256 * KIB, 1 * MIB, 4 * MIB, 16 * MIB, 16 * MIB, 16 * MIB)
"""The files of a journal, added as the traffic needs them. Their sum bounds what a start reads."""

JOURNAL_PARTS_MAX: Final = 50_000
"""A checkpoint begins after so many, however small: a start looks at each of them."""

JOURNAL_SHARE_OF_FREE_SPACE: Final = 16
"""A new file of the journal takes at most one part in so many of what the disk has free."""

WRITE_BEHIND_INTERVAL_MS: Final = 250
"""How long a batch is in the journal but not in its segment, unless the disk is full."""

WRITE_BEHIND_BYTES: Final = 4 * MIB
"""Or until so much has gathered in all logs. About twice this is held in memory."""

DISK_PROBE_BYTES: Final = 1 * MIB
"""Written, synced and removed to see whether a full disk has room: a quota does not show in what
is free."""

DISK_PROBE_INTERVAL_MS: Final = 2_000
"""Before the first such try, and between two that fail."""

DISK_GROWTH_MEASURED_MIN_MS: Final = 6 * 3_600_000
"""Before a full disk is predicted. Over a shorter time, one import would pass for a trend."""

DISK_GROWTH_INTERVAL_MS: Final = 60_000
"""Between two looks at how full a disk is, of which those of a day are kept."""

DISK_ROOM_STEADY_MS: Final = 5_000
DISK_ROOM_STEADY_MAX_MS: Final = 5 * 60_000
"""For so long a disk that was full or stalled must work before its broker leads again, doubling."""

LEAVE_TIMEOUT_MS: Final = 5_000
"""For others to take over what a broker leads: several elections of the quorum."""

LEAVE_INTERVAL_MS: Final = 10_000
"""Before a broker whose disk takes no records asks again that others lead."""

# --- Metadata log -------------------------------------------------------------------

METADATA_ENTRY_BYTES_MAX: Final = 1 * MIB
"""One proposal. Must stay below the append batch of the Raft engine, which never splits entries."""

METADATA_PROPOSALS_MAX: Final = 10_000
"""Proposals waiting at once; the next one is refused, to be tried again."""

METADATA_PROPOSED_BYTES_MAX: Final = 64 * MIB
"""The same in bytes: what a leader that lost its quorum may pile up in memory before it notices."""

METADATA_APPEND_BYTES_MAX: Final = 4 * MIB
"""Entries in one message between voters: several of the largest, and well below a gRPC message."""

METADATA_IN_FLIGHT_BYTES_MAX: Final = 16 * MIB
"""Entries sent to one peer and not acknowledged: keeps the link busy, and its queue short."""

METADATA_LOG_ENTRIES_MAX: Final = 5_000
"""Applied entries kept before a snapshot replaces them: a restart replays them in milliseconds."""

METADATA_LOG_BYTES_MAX: Final = 16 * MIB
"""The same in bytes; the log is in memory."""

METADATA_TRAILING_ENTRIES_MAX: Final = 500
"""Applied entries that stay behind a snapshot, so that a peer which is a moment behind is sent
those and not the whole state."""

METADATA_TRAILING_BYTES_MAX: Final = 1 * MIB

METADATA_SNAPSHOT_BYTES_MAX: Final = 512 * MIB
"""A snapshot is in memory while it is sent or received; 200,000 partitions take some 20 MiB."""

METADATA_SNAPSHOT_CHUNK_BYTES: Final = 1 * MIB
"""One message of a snapshot on its way; one is under way at a time to each peer."""

RAFT_OUTBOX_MESSAGES_MAX: Final = 1_000
"""Messages that wait for the journal to be synced; at the bound it is synced at once."""

RAFT_WAITING_MESSAGES_MAX: Final = 10_000
RAFT_WAITING_BYTES_MAX: Final = 32 * MIB
"""Messages of one link that wait to be sent, or to be taken by the engine of the receiver. Twice
the bytes that a leader has under way to one peer; a peer that is as far behind as that is better
off with a new link, which begins where it stands."""

RAFT_TICK_PASSES_MAX: Final = 8
"""How often one tick of the Raft engine starts over because answering proposed something new."""

METADATA_BATCHES_REMEMBERED: Final = 1_000
"""Whose answers a retry gets again. A proposer retries within seconds and has few under way; one
entry takes some 50 bytes of every snapshot."""

CLUSTER_ID_CHARACTERS_MAX: Final = 100
"""A UUID in any spelling, and a name that a user chose."""

BROKERS_MAX: Final = 1_000
"""Registered with one cluster. Placement looks at every broker for every replica at worst."""

BROKER_HOST_CHARACTERS_MAX: Final = 253
"""A DNS name's."""

BROKER_RACK_CHARACTERS_MAX: Final = 255

BROKER_VERSION_CHARACTERS_MAX: Final = 100
"""Versions have some ten; this is for those that name a build, too."""

BROKER_LISTENERS_MAX: Final = 16
"""Of Kafka's protocol: one for each network that clients come from, and a few to spare."""

BROKER_LISTENER_NAME_CHARACTERS_MAX: Final = 64

# --- Connections of Kafka's protocol -------------------------------------------------------

KAFKA_ASSIGNMENT_REQUEST_BYTES_MAX: Final = 8 * MIB
"""Of the request in which the leader of a group says who consumes what: a thousand members with a
hundred partitions each."""

KAFKA_RECEIVE_BYTES: Final = 64 * KIB
"""Read at a time into a buffer that all connections share; what fits into it is copied out of it.
Larger requests are received where they stay."""

KAFKA_FRAME_GROWTH: Final = 4
"""A buffer that is full grows this much, so that memory follows what has come, not what a size
claims. Copying what was there costs a third of the request at worst, once on a connection."""

KAFKA_TRUSTED_REQUEST_BYTES_MAX: Final = 4 * MIB
"""A connection that has sent a whole request of some size gets the memory for the next one at
once, up to this: producers send many of one size."""

KAFKA_REQUESTS_READ_AHEAD_MAX: Final = 64
KAFKA_BYTES_READ_AHEAD_MAX: Final = 1 * MIB
"""Received on a connection and not begun, while an earlier request is served. One read may bring
more, all of which is kept; then nothing is read."""

KAFKA_REQUESTS_BEGUN_MAX: Final = 64
KAFKA_BYTES_BEGUN_MAX: Final = 32 * MIB
"""Begun on a connection and not answered: appends that wait for followers and the disk. A second of
a fast disk; clients have five under way, unless they are configured otherwise."""

KAFKA_UNKNOWN_CLIENT_BYTES_MAX: Final = 64 * KIB
"""A request of a client that has yet to prove who it is; tokens are the longest, with some KiB."""

KAFKA_FRAME_TIME_MIN_MS: Final = 30_000
KAFKA_FRAME_BYTES_PER_S_MIN: Final = 128 * KIB
"""A request that has begun to come is there after the first, and one second more for each of the
second; a sender that is slower than that holds memory which others could use."""

KAFKA_FIRST_REQUEST_TIME_MAX_MS: Final = 30_000
"""Clients ask for the versions of the protocol as soon as they are connected."""

KAFKA_TLS_HANDSHAKE_TIME_MAX_S: Final = 10.0
KAFKA_TLS_SHUTDOWN_TIME_MAX_S: Final = 2.0
"""For the peer to say goodbye as well, which it need not."""

KAFKA_UNSENT_BYTES_PAUSE: Final = 16 * KIB
"""Responses that the peer does not take: beyond this, its next request waits."""

KAFKA_UNSENT_BYTES_MAX: Final = 256 * MIB
"""The same over all connections; beyond it, less patience is shown to those who take nothing. Four
of the largest answers, or one for each of some hundred slow readers."""

KAFKA_STALLED_TIME_MAX_MS: Final = 60_000
"""A peer that takes nothing of its response for this long is cut off."""

KAFKA_STALLED_CROWDED_TIME_MAX_MS: Final = 5_000
"""The same while all such responses together take too much memory. A reader that is only slow takes
a little every second."""

KAFKA_ANNOUNCED_OFFSETS_TIME_MAX_MS: Final = 2_000
"""A producer that has announced offsets, and then is silent for so long without sending them, is
hung up on. It must exceed the second in which librdkafka does not ask for a coordinator again."""

KAFKA_SWEEP_INTERVAL_MS: Final = 1_000
"""How often connections are looked at for the times above."""

KAFKA_SWEEP_BATCH_MAX: Final = 1_000
"""Connections, before others have their turn: about a millisecond."""

KAFKA_BACKLOG: Final = 1_024
"""Connections that the kernel keeps until they are accepted: all clients of a broker that comes
back."""

KAFKA_ACCEPTED_AT_ONCE_MAX: Final = 64
"""Connections accepted before others have their turn."""

KAFKA_ACCEPT_PAUSE_MS: Final = 1_000
"""Before accepting is tried again, when the process can open no more files."""

KAFKA_SOFTWARE_NAME_CHARACTERS_MAX: Final = 100
"""Of a client's name for its library, for diagnostics."""

FEATURES_PER_REQUEST_MAX: Final = 100
"""Many more than there are; each is a request to the controller."""

QUOTA_ENTITIES_MAX: Final = 10_000
"""Users and clients with quotas of their own; all are in memory and in every snapshot."""

QUOTA_ENTITIES_PER_REQUEST_MAX: Final = 1_000
QUOTA_NAME_CHARACTERS_MAX: Final = 1_000

# --- Access control ------------------------------------------------------------------

ACLS_MAX: Final = 20_000
"""Rules; all are in memory and in every snapshot. Kafka's users have some thousands."""

ACLS_PER_REQUEST_MAX: Final = 2_000
ACL_NAME_CHARACTERS_MAX: Final = 1_000

USERS_MAX: Final = 20_000
"""With passwords."""

USER_NAME_CHARACTERS_MAX: Final = 1_000

BROKER_PROOF_LIFETIME_MS: Final = 300_000
"""How far the time in a broker's signature may be from the callee's clock, in either direction.
Clocks that are synchronized at all differ by far less."""

BROKER_SECRET_FILE_BYTES_MAX: Final = 4_096
"""A rotation needs two secrets of 64 characters."""

TOKEN_KEYS_REFRESH_MS: Final = 300_000
"""The age at which a token provider's keys are fetched again, so that withdrawn keys expire."""

TOKEN_KEYS_KEPT_MS: Final = 24 * 3_600_000
"""How long the last keys stay in force while fetching fails: longer than a provider's outage, but
blocking the broker's way to the provider must not keep a stolen key valid for ever."""

TOKEN_KEYS_PAUSE_MS: Final = 5_000
"""Between two fetches, because any client can cause one with a token of an unknown key."""

TOKEN_KEYS_FETCH_TIMEOUT_MS: Final = 5_000
TOKEN_KEYS_BYTES_MAX: Final = 1 * MIB
"""Of one fetch. A key with its certificate has about 2 KiB."""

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
"""Until the rules change: one for each principal, address, operation and resource in use."""

# --- HTTP port ----------------------------------------------------------------------

HTTP_REQUEST_BYTES_MAX: Final = 16 * KIB
"""Request line and headers. What browsers and proxies send stays below half of it."""

HTTP_BODY_BYTES_MAX: Final = 1_500 * KIB
"""A form of the console with a record of 1 MiB, the default ``max.message.bytes``."""

HTTP_CONNECTIONS_MAX: Final = 64
"""A few scrapers, probes and people; each is a descriptor that the log could use."""

HTTP_REQUEST_TIMEOUT_S: Final = 15.0
"""From one request on a connection to the end of the next one's headers. Scrapers that ask more
rarely connect again."""

HTTP_RESPONSE_TIMEOUT_S: Final = 30.0
"""For the reader to take the answer, a few megabytes with thousands of partitions."""

HTTP_LINGER_S: Final = 1.0
"""For the sender of a bad request to read what was wrong with it."""

HTTP_LINGER_READS_MAX: Final = 64
"""Pieces of up to 4 KiB that are discarded meanwhile."""

# --- Controller -------------------------------------------------------------------------

CONTROLLER_REQUESTS_MAX: Final = 1_000
"""Changes of metadata waiting at once: some seconds of a disk that syncs in a few milliseconds."""

CONTROLLER_PROPOSAL_TIMEOUT_MS: Final = 60_000
"""A leader without answers from a majority steps down much earlier and reports it; this is for the
case that it never does."""

CONTROLLER_DECISIONS_MAX: Final = 3
"""Made on one request. Another than the first is needed only if an entry came in between that was
not known to be on its way; if it happens again and again, an operator should know."""

# --- Diagnostics ------------------------------------------------------------------------

DIAGNOSTICS_PER_EVENT_MAX: Final = 50
"""Lines a second of one kind of event. More says nothing new, and a flood of bad requests must not
become a flood of lines."""

DIAGNOSTICS_SILENCE_MS: Final = 600_000
"""Between two lines about the same trouble with the same client, which tries again and again."""

DIAGNOSTICS_TROUBLES_MAX: Final = 1_000
"""Remembered, so that they are not repeated; then the oldest may come again."""

DIAGNOSTICS_FIELD_CHARACTERS_MAX: Final = 1_000
"""Of one value; it may come from a client."""

# --- Replication ------------------------------------------------------------------------

LEADERLESS_WAIT_MAX_MS: Final = 5_000
"""How long a partition without a leader waits for the rest of its holders, once two have reported.
Brokers that were killed together are back sooner; a machine that starts again is not."""

SINGLE_HOLDER_WAIT_MAX_MS: Final = 20_000
"""The same where only one has reported, so that no other shows whether its log is complete. Most
machines that lost power together have started again by then."""

REPORTED_LOGS_MAX: Final = 3_000
"""Copies in one answer about partitions without a leader; more than a person reads."""

UNCLEAN_WAIT_MS: Final = 1_000
"""How long it waits for any holder where the topic allows unclean elections: it values being served
more, and a broker that was only restarted is back by then."""

JOIN_HOLD_MAX_MS: Final = 3_000
"""How long commits wait for a follower that caught up and is not in sync yet. Many times a round
trip and a sync, so that it can join under load; short for a producer if it dies just then."""

ISR_RETRY_BACKOFF_MS: Final = 200
"""Before a refused change of an in-sync set is proposed again. A broker that is being unfenced, a
usual reason, takes about as long."""

FOLLOW_MESSAGE_BYTES_MAX: Final = 4 * MIB
"""Batches in one message to a follower, unless a single one is larger: it is copied on the event
loop, and what is appended meanwhile waits for the next message."""

RECENT_APPENDS_BYTES_MAX: Final = 32 * MIB
"""Kept in memory for followers, of all partitions: what one producer may have under way."""

LOST_LEADER_WAIT_MAX_MS: Final = 750
"""After the link to a leader broke, requests for metadata wait this long at most for the next one.
An election takes less, also where the controller died with it."""

FOLLOWER_CACHED_BYTES: Final = 8 * MIB
"""Of each log, the newest that a follower keeps in the page cache: what live consumers will ask
for if it is elected. It gives back older ones whenever half as much has been added."""

FOLLOW_TURN_BYTES_MIN: Final = 64 * KIB
"""Of one partition in one message if many have something to send: enough to read efficiently."""

FOLLOW_PARTITIONS_PER_MESSAGE_MAX: Final = 256
"""In one message to a follower: some milliseconds of the event loop if all of them are read."""

FOLLOW_COLD_READS_MAX: Final = 2
"""Partitions whose batches are read from the disk for one follower, or were and wait to be sent:
one more than it takes to keep the link busy. Of those in step, and of those that catch up."""

FOLLOW_ANSWERS_MAX: Final = LOGS_PER_DIRECTORY_MAX
"""Refusals that wait for a follower to read them: one for each partition that it may ask for."""

ISR_CHANGES_PER_REQUEST_MAX: Final = 1_000
"""In-sync sets proposed to the controller at once; each takes some 60 bytes and 20 microseconds."""

FOLLOWER_BACKOFF_MIN_MS: Final = 50
FOLLOWER_BACKOFF_MAX_MS: Final = 1_000
"""Before a follower asks a leader again that refused it, doubling. A leader learns of its election
within milliseconds of its followers."""

FOLLOW_CREDIT_BYTES: Final = 16 * MIB
"""Batches that a leader may have under way to one follower: two of the largest messages, and some
milliseconds of a fast network. They are appended as they come, so that more would bring nothing."""

FOLLOW_ALIVE_INTERVAL_MS: Final = 1_000
FOLLOW_ALIVES_PER_LAG_TIME_MIN: Final = 3
"""Between two heartbeats of a follower, and how many there are at least in
``replica.lag.time.max.ms``. A leader gives up a follower that sent none for so long: one or two may
be late, and clocks differ."""

FOLLOW_REDIAL_MIN_MS: Final = 50
FOLLOW_REDIAL_MAX_MS: Final = 1_000
"""Before a leader that ended the call is called again, doubling. While it cannot be reached at all,
the connection sees to that."""

LOGS_CUT_AT_ONCE_MAX: Final = 64
"""Logs cut in one go on the log thread, before the waiting partitions are notified."""

# --- Groups -----------------------------------------------------------------------------

GROUP_REQUESTS_WAITING_MAX: Final = 20_000
"""Requests of groups that wait for their answers in one broker, most of them members that wait for
the others of their group; some 40 MB with their futures."""

GROUP_REQUESTS_WAITING_BYTES_MAX: Final = 64 * MIB
"""The subscriptions, assignments and offsets that those carry."""

GROUP_REQUEST_BYTES_MAX: Final = 4 * MIB
"""Subscriptions, assignments or offsets in one request. A group's assignments are one record
together with its subscriptions, and that must fit in a batch."""

GROUP_RECORDS_PER_TURN_MAX: Final = 2_000
"""Records of a group log that are replayed or rewritten before others get their turn of the event
loop: some milliseconds."""

GROUP_LOG_READ_BYTES: Final = 1 * MIB
"""Of a group log, read at a time."""

GROUP_LOGS_READ_AT_ONCE_MAX: Final = 2
"""Group logs that one broker reads at the same time, of those that it has begun to lead: enough
to keep a disk busy while the other's records are replayed."""

GROUP_LOG_RECORDS_MIN: Final = 100_000
"""A group log of fewer records is not rewritten: it is read in a second."""

GROUP_LOG_GARBAGE_MAX: Final = 4
"""How many times as many records a group log may have as it needs, before it is rewritten."""

GROUP_LOG_RETRY_MIN_MS: Final = 100
GROUP_LOG_RETRY_MAX_MS: Final = 10_000
"""Before a group log that could not be read or written is read again, doubling."""

GROUP_LOG_WRITABLE_INTERVAL_MS: Final = 200
"""How often it is looked whether a group log takes records again: a replica that was lost comes
back within seconds, and no event reports it."""

GROUPS_PER_REQUEST_MAX: Final = 1_000
"""Groups that one request names: some milliseconds of the event loop for each hundred."""

# --- Transactions -----------------------------------------------------------------------

TRANSACTION_PARTITIONS_MAX: Final = 20_000
"""Partitions in one transaction. All of them are in one record, which is written again when one is
added; with the longest names that is less than a batch may have."""

TRANSACTIONAL_IDS_PER_SHARD_MAX: Final = 200_000
"""Transactional ids in one partition of ``__transaction_state``: ten million in all with the usual
fifty. Some 100 MB in memory."""

TRANSACTION_STEPS_PER_TICK_MAX: Final = 500
"""Transactions that are aborted, or ids that are forgotten, before others get their turn of the
event loop: some milliseconds."""

TRANSACTION_GRACE_MS: Final = 10_000
"""For a transaction that has timed out while its coordinator was replaced: its producer may have
been unable to end it."""

TRANSACTION_COMMIT_WAIT_MS: Final = 2_000
"""How long the response to a commit waits for its markers, which usually take milliseconds. Well
below the timeouts that clients give a commit."""

TRANSACTION_END_WAIT_MS: Final = 500
"""How long a producer's next request waits for the markers of its last transaction, before it
gets a retriable error: they take some milliseconds, and clients pause for a tenth of a second."""

MARKERS_PER_CALL_MAX: Final = 500
"""Transactions whose markers are written with one call to a leader; those that end meanwhile wait
for the next."""

MARKERS_RETRY_MIN_MS: Final = 20
MARKERS_RETRY_MAX_MS: Final = 1_000
"""Before a marker that a partition did not take is written again, doubling: until then readers wait
there, and the producer's next transaction. Another leader is elected within seconds."""

MARKERS_LATE_MS: Final = 30_000
"""Markers that have been missing for so long are worth a line in the broker's log."""

# --- Groups: what a shard holds ---------------------------------------------------------

GROUP_STRING_BYTES_MAX: Final = 32_767
"""Ids and names of groups, members, protocols: what a string in Kafka's protocol can hold."""

GROUP_BATCH_BYTES_MAX: Final = 8 * MIB - 64 * KIB
"""One batch of ``__consumer_offsets``, of two of the largest records or many thousand usual ones:
it is written and read in some milliseconds."""

GROUP_LAG_SERIES_MAX: Final = 10_000
"""Lags of groups that one broker shows in ``/metrics``, one for each group and partition: two
megabytes for the metrics server. A hundred groups that read a hundred partitions each."""

GROUP_SERIES_MAX: Final = 2_000
"""Groups that one broker names in ``/metrics``. Clients that make up an id at each start leave
thousands of empty ones."""

GROUP_SERIES_ID_MAX: Final = 255
"""Characters of the id of such a group: every series repeats it, and a client may send 32,767."""

LAGS_AT_ONCE_MAX: Final = 500
"""Between two turns of the event loop: a few milliseconds."""

LAG_READING_MAX_MS: Final = 250
"""For which one scrape reads timestamps from logs: under 2 % of a core, scraped every 15 s."""

LAG_READING_TIMEOUT_MS: Final = 1_000
"""For which it waits for that, behind other scrapes or a slow disk."""

LAG_ANSWER_TIMEOUT_MS: Final = 2_000
"""For which it waits for lags from other brokers; Prometheus gives a scrape ten seconds."""

GROUP_RECORD_BYTES_MAX: Final = 4 * MIB
"""One record of ``__consumer_offsets``: a classic group with all subscriptions and assignments.
Half of the largest batch; a thousand members with 4 KiB each."""

CLASSIC_GROUP_MEMBERS_MAX: Final = 5_000
"""Members of one classic group, whatever ``group.max.size`` says. The leader gets all of them in
one answer, and assigns to all of them; groups in use have tens."""

CLASSIC_PROTOCOLS_PER_MEMBER_MAX: Final = 64
"""Ways of assigning that a member knows; clients have up to four."""

CLASSIC_PENDING_MEMBERS_MAX: Final = 5_000
"""Members of a group that were given an id and have not joined with it. Each is forgotten after
its session timeout."""

CONSUMER_GROUP_MEMBERS_MAX: Final = 10_000
"""Members of one consumer group, whatever ``group.consumer.max.size`` says: dividing partitions
among so many takes some tens of milliseconds of the event loop. Groups in use have tens."""

CONSUMER_GROUP_PARTITIONS_MAX: Final = 200_000
"""Partitions that one consumer group divides; those beyond are not assigned. A member that is alone
has all of them, in one record of some 2 MiB and in one answer of half of that."""

CONSUMER_DIVISION_ROUNDS_MAX: Final = 100
"""How often the partitions of a group whose members subscribe to different topics are evened out.
It takes a handful of rounds; what a contrived group still has uneven then stays so."""

CONSUMER_SUBSCRIPTION_BYTES_MAX: Final = 1 * MIB
"""Names in one member's subscription: some ten thousand topics, and a quarter of a record."""

TOPIC_EXPRESSION_CHARACTERS_MAX: Final = 1_000
"""A regular expression that subscribes to topics. One that people can read is shorter; matching
takes time in proportion to its length, for every topic."""

TOPIC_EXPRESSIONS_PER_GROUP_MAX: Final = 50
"""Different ones in one group, which usually has one: each is compared with every new topic."""

TOPIC_EXPRESSION_POSITIONS_MAX: Final = 1_000
"""Places for a character in one, with counted repetitions written out. The worst expression of this
size takes some milliseconds for the longest name."""

TOPIC_EXPRESSION_SETS_MAX: Final = 2_000
"""Sets of places that are remembered of one, to match similar names faster: about a megabyte."""

TOPIC_EXPRESSION_DEPTH_MAX: Final = 50
"""Groups in groups: reading them calls itself."""

CONSUMER_TOPIC_CHANGES_DELAY_MS: Final = 500
"""From a change of topics to when a consumer group looks at it: a tool that creates a hundred
topics should make its readers rebalance once or twice."""

CONSUMER_REBALANCE_TIMEOUT_MAX_MS: Final = 2**31 - 1
"""What Kafka's records hold. Clients say their ``max.poll.interval.ms``, which may be as much."""

CONSUMER_PROTOCOL_TOPICS_MAX: Final = 100_000
"""Topics in one consumer's subscription, whose count may claim anything."""

GROUPS_PER_SHARD_MAX: Final = 20_000
"""Groups in one partition of ``__consumer_offsets``: a million in all with the usual fifty."""

GROUP_BYTES_PER_SHARD_MAX: Final = 64 * MIB
"""Ids of groups, and what the members of classic ones say and are assigned, in one partition of
``__consumer_offsets``: all of it is in memory."""

COMMITTED_OFFSETS_PER_SHARD_MAX: Final = 1_000_000
"""Committed offsets in one partition of ``__consumer_offsets``, some 250 MB in memory."""

COMMITTED_OFFSET_TEXT_PER_SHARD_MAX: Final = 64 * MIB
"""Characters of topic names and of what clients say about the offsets above: some dozens each, but
4 KiB each would be gigabytes."""

NEW_TOPICS_REMEMBERED_MS: Final = 60 * 60_000
"""Members of classic groups that subscribe by an expression have found a new topic by then: they
look every five minutes by default."""

NEW_TOPICS_REMEMBERED_MAX: Final = 10_000
"""The same as a number of topics: a megabyte for each shard."""

OFFSET_RETENTION_MAX_MS: Final = 2**62
"""What a commit may ask for: the end of that time still fits into its record."""

EXPIRED_OFFSETS_PER_TICK_MAX: Final = 10_000
"""Offsets looked at for their age in one go, unless one group has more: some milliseconds of the
event loop."""

FETCH_EMPTY_READS_MAX: Final = 100
"""Reads of one partition in a row that find only empty batches, before a consumer gets the last of
them. Compaction merges emptied segments, so there are rarely more than a few."""

DELETE_RETENTION_FINITE_MAX_MS: Final = 100 * 365 * 24 * 3_600_000
"""A longer ``delete.retention.ms`` means for ever, and no delete horizon is written: records hold
their timestamps as distances from it, which overflow in clients that count nanoseconds."""

COMPACTION_STALL_MS: Final = 600_000
"""A compaction process that neither reads nor reports for so long is killed. A healthy one pauses
only to process one batch or to sync one segment."""

COMPACTION_BYTES_PER_SECOND_MIN: Final = 1 * MIB
"""Assumed of a compaction process on a system that does not count the bytes that it reads."""

COMPACTION_EXIT_MS: Final = 2_000
"""A killed compaction process exits at once, unless the disk blocks it."""

COMPACTION_RETRY_MS: Final = 600_000
"""Before a log is compacted again that could not be: what kept it, as a full disk, may be over."""

DAMAGE_SEARCH_BYTES_MAX: Final = 64 * MIB
"""Bytes looked through for sound batches behind damage: more than is ever written between two
syncs, and read within a second."""

VERIFICATION_ATTEMPTS_MAX: Final = 5
"""How often a segment is read that seems damaged while a broker writes to it: half a batch is seen
once in a while, and never so often in a row."""

MARKER_COMMIT_TIMEOUT_MS: Final = 10_000
"""For transaction markers to reach the in-sync replicas. Then their coordinator writes them again,
perhaps to another leader."""

TRANSACTION_VERIFY_TIMEOUT_MS: Final = 5_000
"""For a transaction's coordinator to answer a leader; the producer's connection waits for it."""

# --- Kafka Connect ----------------------------------------------------------------

CONNECT_ANSWER_BYTES_MAX: Final = 32 * MIB
"""One answer of a worker: a thousand connectors with their settings and stack traces."""

CONNECT_ANSWER_TIMEOUT_MS: Final = 90_000
"""Kafka Connect itself gives up a request after this."""

CONNECT_REBALANCE_TIMEOUT_MS: Final = 60_000
"""Workers refuse requests while they divide tasks; a worker that was killed holds that up for the
ten seconds of its session."""

CONNECT_START_TIMEOUT_MS: Final = 180_000
"""From the start of a worker to its first answer: ten seconds, many more on a busy machine."""

CONNECT_STOP_TIMEOUT_MS: Final = 30_000
"""For a worker to end what is under way."""

CONNECT_RESTART_DELAY_MIN_MS: Final = 5_000
"""After a task's first failure: a database that restarts is there again."""

CONNECT_RESTART_DELAY_MAX_MS: Final = 300_000
"""After many: a reason that only a person can remove costs next to nothing until then."""

CONNECT_STEADY_MS: Final = 600_000
"""A task that ran for so long since its last failure starts from the shortest delay again."""

# --- Tracing ----------------------------------------------------------------------

TRACE_SEARCH_BYTES_MAX: Final = 4 * MIB
"""Of the records of one request, decompressed, in which a broker that traces looks for a trace:
four times what clients send by default, and some milliseconds of the event loop."""

# --- Sinks of streams -------------------------------------------------------------

SINK_FLUSH_TIMEOUT_MS: Final = 5_000
"""For what a sink has gathered since the last commit; the rest follows after the next poll. With
one more request, it is well below the time-out of the transaction that waits for it."""

SINK_REQUEST_TIMEOUT_MS: Final = 8_000
"""For one answer of a webhook or a search engine."""

SINK_RETRY_DELAY_MIN_MS: Final = 1_000
"""After a first failure: a receiver that restarts is there again."""

SINK_RETRY_DELAY_MAX_MS: Final = 60_000
"""After many: a request a minute costs neither side anything."""

SINK_RETRY_AFTER_MAX_MS: Final = 3_600_000
"""The longest pause that a destination can ask for: rate limits are per hour at most."""

SINK_AWAY_TIMEOUT_MS: Final = 24 * 3_600_000
"""Longer than a receiver that breaks at night waits for its repair. Then the application ends; the
records are still in their topic."""

SINK_REQUEST_BYTES_MAX: Final = 8 * MIB
"""Of documents in one request: search engines advise 5 to 15 MB."""
