"""Sets of voters, and their encoding in entries, journals, snapshots and messages.

A cluster starts with its *founders*, which are in the configuration and not in the log. Each later
set is an entry of the log. A node knows two sets (:class:`KnownVoters`):

* The *latest* one decides elections and commits, from the moment that it is appended.
* The *committed* one can never be truncated, so nodes pass it on to each other. That is how a new
  broker finds the voters, and how one that was down finds their successors. It also keeps a node
  that replays the log from acting on an old set, in which it may have voted with a lost directory.

:mod:`ottla.controller.raft.voter_changes` has the rules for changing the set.
"""

import struct
from collections.abc import Iterable
from typing import Final

from msgspec import DecodeError, Struct, msgpack

from ottla.common.config.addresses import Address
from ottla.model.ids import BrokerId

VOTERS_MAX: Final = 10
"""Voters of the metadata quorum: five can be replaced by five others, which are added first."""

FOUNDING_INDEX: Final = 0
"""The index of the founders' set."""

_LENGTH = struct.Struct("<I")


class Voter(Struct, frozen=True):
    """One member of a set."""

    broker_id: BrokerId
    directory_id: bytes = b""
    """The data directory that has its votes; empty if it was not known."""
    address: Address | None = None
    """Where brokers reached it when the set was made."""


class VoterSet(Struct, frozen=True):
    """The voters from one entry of the log on."""

    index: int
    voters: tuple[Voter, ...]
    """By ascending id. Empty only in a new broker that has not reached its cluster yet."""
    cluster_id: str = ""
    """Empty only for founders from this node's own configuration."""

    def __post_init__(self) -> None:
        ids = [voter.broker_id for voter in self.voters]
        if ids != sorted(set(ids)) or min([self.index, *ids]) < 0 or len(ids) > VOTERS_MAX:
            raise ValueError(f"the voters {ids} at index {self.index} are invalid")

    @classmethod
    def founders(cls, broker_ids: Iterable[BrokerId]) -> VoterSet:
        """Return the set that applies until the log has one."""
        return cls(FOUNDING_INDEX, tuple(map(Voter, sorted(broker_ids))))

    @property
    def ids(self) -> frozenset[BrokerId]:
        """The ids of the voters."""
        return frozenset(voter.broker_id for voter in self.voters)

    @property
    def directories(self) -> dict[BrokerId, bytes]:
        """The directories that are known."""
        return {each.broker_id: each.directory_id for each in self.voters if each.directory_id}

    @property
    def is_founding(self) -> bool:
        """Whether these are the founders."""
        return self.index == FOUNDING_INDEX

    def encode(self) -> bytes:
        """Return bytes that begin with their own length, so that others may follow."""
        encoded = msgpack.encode(self)
        return _LENGTH.pack(len(encoded)) + encoded

    @classmethod
    def decode(cls, content: bytes | memoryview, start: int = 0) -> tuple[VoterSet, int]:
        """Return the set at ``start``, and where it ends; :exc:`ValueError` if it is invalid."""
        try:
            (length,) = _LENGTH.unpack_from(content, start)
            end = start + _LENGTH.size + length
            decoded = msgpack.decode(content[start + _LENGTH.size : end], type=cls)
        except (struct.error, DecodeError) as error:
            raise ValueError(f"a set of voters cannot be decoded: {error}") from error
        if not decoded.voters:
            raise ValueError("a set of voters is empty")
        return decoded, end


class KnownVoters(Struct, frozen=True):
    """The two sets of one node; they differ while a change is not known to be committed."""

    latest: VoterSet
    committed: VoterSet


class VoterChange(Struct, frozen=True, kw_only=True):
    """A set that a controller proposes."""

    term: int
    """Of the leadership in which it was decided."""
    cluster_id: str
    voters: tuple[Voter, ...]


class VoterHistory:
    """The sets in one node's log, and the newest committed one from outside the log."""

    def __init__(self) -> None:
        """Know of no set."""
        self._in_log: list[VoterSet] = []
        self._outside: VoterSet | None = None

    @property
    def outside(self) -> VoterSet | None:
        """The newest set that was compacted away, or learned from a peer."""
        return self._outside

    @property
    def latest(self) -> VoterSet | None:
        """The set that counts; ``None``: the configured founders."""
        return self._newer(self._in_log[-1] if self._in_log else None)

    def committed(self, commit_index: int) -> VoterSet | None:
        """Return the newest set that is known to be committed."""
        in_log = self._in_log
        if in_log and in_log[-1].index <= commit_index:
            return self._newer(in_log[-1])
        # No set is appended before the previous one is committed.
        return self._newer(in_log[-2] if len(in_log) > 1 else None)

    def append(self, voters: VoterSet) -> None:
        """Note the set of a new entry."""
        self._in_log.append(voters)

    def truncate(self, index: int) -> None:
        """Forget the sets of the entries from ``index`` on."""
        self._in_log = [each for each in self._in_log if each.index < index]

    def compact(self, index: int) -> None:
        """Keep only the newest set of the entries up to ``index``, which are committed."""
        while self._in_log and self._in_log[0].index <= index:
            self.learn(self._in_log.pop(0))

    def learn(self, committed: VoterSet) -> bool:
        """Keep a committed set unless a newer one is kept; return whether it is."""
        if self._outside is not None and self._outside.index >= committed.index:
            return False
        self._outside = committed
        return True

    def _newer(self, in_log: VoterSet | None) -> VoterSet | None:
        outside = self._outside
        if in_log is None or (outside is not None and outside.index >= in_log.index):
            return outside
        return in_log
