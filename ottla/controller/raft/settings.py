"""The settings of one quorum node: those for operators, and limits that tests lower."""

from typing import Final

from msgspec import Struct

from ottla.model.limits import METADATA_ENTRY_BYTES_MAX, METADATA_PROPOSALS_MAX, MIB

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


class RaftSettings(Struct, frozen=True, kw_only=True):
    """Timing that all voters share, and limits."""

    # --- Behaviour ---

    heartbeat_interval_ms: int = 250
    """How often an idle leader sends heartbeats; to an observer, half as often."""

    election_timeout_min_ms: int = 1_000
    """A voter without a message from a leader for this long, or up to the maximum, campaigns. A
    leader without responses from a majority stops leading after this long, unless its voters have
    been slow (:mod:`ottla.controller.raft.patience`). More than three heartbeats."""

    election_timeout_max_ms: int = 2_000
    """Drawn at random between both, so that voters seldom campaign at the same time."""

    campaign_delay_max_ms: int = 150
    """A voter that knows that there is no leader, because the link to the leader ended, campaigns
    at random within this; one that asked without success asks again after once to twice as long.
    Two of three voters then get in each other's way once in some dozen elections, for a question
    and its answer take a few milliseconds; and no client notices so short a time without a
    leader."""

    # --- Bounds ---

    entry_bytes_max: int = METADATA_ENTRY_BYTES_MAX
    proposals_max: int = METADATA_PROPOSALS_MAX
    proposed_bytes_max: int = METADATA_PROPOSED_BYTES_MAX
    append_bytes_max: int = METADATA_APPEND_BYTES_MAX
    in_flight_bytes_max: int = METADATA_IN_FLIGHT_BYTES_MAX
    log_entries_max: int = METADATA_LOG_ENTRIES_MAX
    log_bytes_max: int = METADATA_LOG_BYTES_MAX
    trailing_entries_max: int = METADATA_TRAILING_ENTRIES_MAX
    trailing_bytes_max: int = METADATA_TRAILING_BYTES_MAX
    snapshot_bytes_max: int = METADATA_SNAPSHOT_BYTES_MAX
    snapshot_chunk_bytes: int = METADATA_SNAPSHOT_CHUNK_BYTES

    def __post_init__(self) -> None:
        assert 0 < 3 * self.heartbeat_interval_ms < self.election_timeout_min_ms
        assert self.election_timeout_min_ms < self.election_timeout_max_ms
        assert 0 < 2 * self.campaign_delay_max_ms < self.election_timeout_min_ms
        assert self.trailing_entries_max < self.log_entries_max, "or compaction gains nothing"
        assert self.trailing_bytes_max < self.log_bytes_max, "or compaction gains nothing"
        assert 0 < self.append_bytes_max <= self.in_flight_bytes_max
        assert self.snapshot_chunk_bytes > 0
