"""The messages between nodes of the quorum.

Requests and responses carry the sender's term (a vote request implies it in ``campaign_term``), so
that an old response can never be mistaken for a new one:

=============  ================  ==================================================
request        from, to          response
=============  ================  ==================================================
VoteRequest    candidate, voter  VoteResponse, or none while a leader is alive
AppendRequest  leader, any       AppendResponse
SnapshotChunk  leader, any       SnapshotResponse, or AppendResponse once installed
=============  ================  ==================================================

``VotersCommitted`` and ``Resigned`` have no response.

Messages are values, which the transport encodes field by field. Constructing an inconsistent
message raises :exc:`ValueError`, so a decoder needs no checks of its own.

Source of the names: Ongaro and Ousterhout, "In Search of an Understandable Consensus
Algorithm", figures 2 and 13; pre-votes: Ongaro's dissertation, section 9.6.
"""

from typing import Final, assert_never

from msgspec import Struct

from ottla.controller.raft.voters import VoterSet

PROPOSED: Final = b"\x00"
"""First byte of a command that was proposed; what follows is the proposal."""

NO_OPERATION: Final = b"\x01"
"""The whole command of an entry that only marks a position. pysyncobj writes it as well."""

VOTERS: Final = b"\x02"
"""First byte of a command that changes the voters; the new set follows, and then a proposal."""


class Entry(Struct, frozen=True):
    """One entry of the log. The order of the fields is pysyncobj's."""

    command: bytes
    index: int
    term: int

    def voters(self) -> VoterSet | None:
        """Return the set of voters that it contains; :exc:`ValueError` if that is invalid."""
        if self.command[:1] != VOTERS:
            return None
        voters, _ = VoterSet.decode(self.command, 1)
        if voters.index != self.index:
            raise ValueError(f"entry {self.index} contains the voters of entry {voters.index}")
        return voters

    def proposal(self) -> bytes | None:
        """Return the part that is meant for the state machine, if there is one."""
        if self.command[:1] == VOTERS:
            return self.command[VoterSet.decode(self.command, 1)[1] :]
        return self.command[1:] if self.command[:1] == PROPOSED else None


class VoteRequest(Struct, frozen=True, kw_only=True):
    """A voter asks to lead in ``campaign_term``, or whether it would win if it asked."""

    campaign_term: int
    last_log_index: int
    last_log_term: int
    pre_vote: bool
    """Only asking: no term or vote changes because of it."""


class VoteResponse(Struct, frozen=True, kw_only=True):
    """What became of a vote request."""

    term: int
    """The voter's term after it considered the request."""
    campaign_term: int
    """The request that is answered."""
    pre_vote: bool
    granted: bool


class AppendRequest(Struct, frozen=True, kw_only=True):
    """Entries that follow ``previous_index``, or none: a heartbeat."""

    term: int
    previous_index: int
    previous_term: int
    entries: tuple[Entry, ...]
    commit_index: int

    def __post_init__(self) -> None:
        term = self.previous_term
        for index, entry in enumerate(self.entries, self.previous_index + 1):
            if entry.index != index or not term <= entry.term <= self.term or not entry.command:
                raise ValueError(
                    f"entry {entry.index} of term {entry.term} is invalid at index {index} after "
                    f"term {term} in a message of term {self.term}"
                )
            entry.voters()
            term = entry.term


class AppendResponse(Struct, frozen=True, kw_only=True):
    """How far the sender's log is known to agree with the leader's."""

    term: int
    accepted: bool
    next_index: int
    """If accepted, everything below is durable and equal to the leader's log. If not, where
    the leader should go on."""


class SnapshotChunk(Struct, frozen=True, kw_only=True):
    """A part of a snapshot, at ``offset`` bytes; without data it is a heartbeat."""

    term: int
    index: int
    """The last entry that the snapshot contains."""
    index_term: int
    checksum: bytes
    """SHA-256 of the snapshot: which one this is a part of."""
    offset: int
    total_bytes: int
    data: bytes

    def __post_init__(self) -> None:
        if not 0 <= self.offset <= self.offset + len(self.data) <= self.total_bytes:
            raise ValueError(
                f"{len(self.data)} bytes at offset {self.offset} do not fit in a total of "
                f"{self.total_bytes}"
            )


class SnapshotResponse(Struct, frozen=True, kw_only=True):
    """How much of a snapshot has arrived."""

    term: int
    checksum: bytes
    received_bytes: int


class VotersCommitted(Struct, frozen=True):
    """The newest set of voters that the sender knows to be committed."""

    voters: VoterSet


class Resigned(Struct, frozen=True):
    """The sender no longer leads ``term``, so voters need not wait for the election timeout."""

    term: int


Message = (
    VoteRequest
    | VoteResponse
    | AppendRequest
    | AppendResponse
    | SnapshotChunk
    | SnapshotResponse
    | VotersCommitted
    | Resigned
)

_FIELDS_BYTES: Final = 100


def size_bytes(message: Message) -> int:
    """Return about how much memory a message takes, for those who bound what waits."""
    match message:
        case AppendRequest():
            entries_bytes = sum(_FIELDS_BYTES + len(entry.command) for entry in message.entries)
            return _FIELDS_BYTES + entries_bytes
        case SnapshotChunk():
            return _FIELDS_BYTES + len(message.data)
        case VotersCommitted():
            return _FIELDS_BYTES * (1 + len(message.voters.voters))
        case VoteRequest() | VoteResponse() | AppendResponse() | SnapshotResponse() | Resigned():
            return _FIELDS_BYTES
        case _:
            assert_never(message)
