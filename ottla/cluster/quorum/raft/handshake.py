"""What two nodes of the quorum must agree on before they exchange other messages.

Each side sends a :class:`Hello` and checks the other's. Each must be the peer that the other
expects, both must have the same cluster id, and a voter must have the data directory that the
cluster has on record. The cluster id is not compared while one side has none, because a new cluster
gets its id from its first leader. Both must have the same founders, unless one knows of a later
committed set of voters, which the other then adopts. So does a new broker that has no voters yet.

The directory check protects the votes. A voter that lost its data directory has lost its votes and
its acknowledged entries. If it voted again, a majority could elect a leader that lacks entries
committed by another majority. So it is excluded until an operator lets it vote with its new
directory (``ottla cluster readmit-voter``). A node cannot detect this loss itself, so each checks
the other.

A *copy* of a directory, such as a restored backup, may lack the voter's later promises. It is
excluded too, but needs no operator: the controller that the others elect readmits it
(:mod:`ottla.cluster.quorum.controller.readmission`). If a majority has copies, the whole cluster
was restored or moved and no voter has newer state, so brokers that started with copies accept each
other.

A broker counts as a voter for these checks from when a set with it is appended until its removal is
committed, because an uncommitted change may go either way.

Source: the same loss in Kafka's quorum is KIP-853's reason for directory ids.
"""

from collections.abc import Mapping

from msgspec import Struct

from ottla.controller.raft.voters import FOUNDING_INDEX, VoterSet
from ottla.model.errors import (
    BrokerNotAvailableError,
    InconsistentClusterIdError,
    InconsistentVoterSetError,
)
from ottla.model.ids import NO_METADATA, BrokerId, MetadataOffset


class Hello(Struct, frozen=True, kw_only=True):
    """The first message of a node on a link."""

    node_id: BrokerId
    peer_id: BrokerId | None
    """The peer that it calls; ``None`` if it was called and does not know yet."""
    cluster_id: str
    """Empty while it belongs to no cluster."""
    voters: frozenset[BrokerId]
    """Its latest set; empty while a new broker has not reached its cluster."""
    directory_id: bytes
    incarnation_id: bytes
    known_directory_id: bytes = b""
    """Its directory by the metadata that it has applied; empty: unknown."""
    metadata_offset: MetadataOffset = NO_METADATA
    """How far it has applied the metadata log."""
    copied_from: bytes = b""
    """The directory that its own is a copy of."""
    voters_index: int = FOUNDING_INDEX
    """The index of its latest set."""
    committed_voters: VoterSet | None = None
    """``None`` before its cluster is established or migrated."""
    metadata_level: int = 0
    """The highest level that it reads; 0 if it does not say."""

    @property
    def committed_ids(self) -> frozenset[BrokerId]:
        """The voters that it knows to be committed."""
        return self.voters if self.committed_voters is None else self.committed_voters.ids

    @property
    def committed_index(self) -> int:
        """The index of that set."""
        return FOUNDING_INDEX if self.committed_voters is None else self.committed_voters.index

    @property
    def is_known_to_itself(self) -> bool:
        """Whether the metadata that it has applied says that it may vote with its directory."""
        return self.known_directory_id == self.directory_id


class QuorumIdentity(Struct, frozen=True, kw_only=True):
    """The quorum in the newest image of the cluster."""

    cluster_id: str
    """Empty while this node belongs to no cluster."""
    voters: Mapping[BrokerId, bytes]
    """The data directory that each voter is known to have; others are not known yet."""
    metadata_offset: MetadataOffset = NO_METADATA
    """How far the image reflects the metadata log."""
    is_migrated: bool = False
    """Whether it is at ``LEVEL_MIN``. Below that, a peer may not understand sets of voters."""


class RejectedVoter(Struct, frozen=True):
    """A voter that was refused because it comes with another data directory."""

    directory_id: bytes
    """The one it has now."""
    reason: str
    is_copy: bool = False
    """It is a copy of the one that the cluster knows."""


class VoterLostDirectoryError(InconsistentVoterSetError):
    """A voter comes with another data directory than the one that the cluster knows."""


class VoterHasCopyError(VoterLostDirectoryError):
    """That other directory is a copy, perhaps of an older state."""


def check_hello(
    theirs: Hello,
    *,
    ours: Hello,
    known: QuorumIdentity,
    latest: VoterSet | None = None,
    is_copy: bool = False,
    is_repeated: bool = False,
) -> None:
    """Check that ``ours`` may speak with ``theirs``.

    ``latest`` is our latest set of voters. ``is_copy``: our own data directory was a copy when
    this broker started, or copies are let in because an operator decided so.
    ``is_repeated``: ``theirs`` was accepted earlier, so its voters may be out of date by now.

    Raises:
        BrokerNotAvailableError: one side wants to join, and the other has no cluster yet.
        InconsistentClusterIdError: they belong to another cluster.
        VoterHasCopyError: they are a voter that may have forgotten something.
        VoterLostDirectoryError: they are a voter without memory.
        InconsistentVoterSetError: they mean another node, are another node than we meant, or count
            on other voters.
    """
    _check_meant(theirs, ours)
    if theirs.cluster_id and ours.cluster_id and theirs.cluster_id != ours.cluster_id:
        raise InconsistentClusterIdError(
            f"broker {theirs.node_id} belongs to cluster {theirs.cluster_id!r} and broker "
            f"{ours.node_id} to {ours.cluster_id!r}; on one of them, controller.quorum.voters "
            "lists a broker of another cluster, or controller.quorum.bootstrap.servers does, or "
            "neither was set when it started with an empty data directory"
        )
    if not is_repeated:
        _check_voters(theirs, ours)
    expected, as_of = _directory_on_record(theirs, ours, known, latest)
    # A node that is behind must not judge one that is ahead: a voter without memory gets no
    # metadata, so one that has newer metadata than ours, which names its directory, was readmitted.
    readmitted = theirs.is_known_to_itself and theirs.metadata_offset >= as_of
    if expected and theirs.directory_id != expected and not readmitted:
        if theirs.copied_from:
            if is_copy or ours.node_id not in ours.voters | ours.committed_ids | theirs.voters:
                return
            raise VoterHasCopyError(
                f"the data directory of voter {theirs.node_id} is a copy and may lack votes and "
                "entries that the voter acknowledged; it can vote again once the other voters have "
                "elected a controller, which readmits it. If too few voters will ever return, "
                "start the remaining ones with controller.quorum.copies.enable=true"
            )
        raise VoterLostDirectoryError(
            f"voter {theirs.node_id} has lost its data directory: its directory id is "
            f"{theirs.directory_id.hex()}, but the cluster has {expected.hex()} on record. Its "
            "votes and acknowledged entries are gone, so it must not vote. Restore the old "
            "directory or, if that is permanently lost, run: ottla cluster readmit-voter "
            f"{theirs.node_id}"
        )


def _check_voters(theirs: Hello, ours: Hello) -> None:
    for one, other in ((theirs, ours), (ours, theirs)):
        if not one.voters:
            _check_may_join(one, through=other)
            return
        # A sole voter appends the next set itself, so it cannot have missed that.
        if one.voters == {one.node_id} and one.voters_index < other.committed_index:
            raise InconsistentVoterSetError(
                f"broker {one.node_id} runs as the only voter, but the voters have changed to "
                f"{_listed(other.committed_ids)}, so its metadata may have diverged; start it with "
                "an empty data directory, controller.quorum.bootstrap.servers, and without "
                "controller.quorum.voters"
            )
    are_founders = theirs.committed_index == ours.committed_index == FOUNDING_INDEX
    if are_founders and theirs.committed_ids != ours.committed_ids:
        raise InconsistentVoterSetError(
            f"broker {theirs.node_id} is configured with the voters "
            f"{_listed(theirs.committed_ids)} and broker {ours.node_id} with "
            f"{_listed(ours.committed_ids)}; give all brokers the same controller.quorum.voters"
        )


def _check_may_join(new: Hello, *, through: Hello) -> None:
    offered = through.committed_voters
    if offered is not None and any(voter.address for voter in offered.voters):
        return
    if offered is not None or not through.cluster_id or not through.voters:
        raise BrokerNotAvailableError(f"broker {through.node_id} has not joined its cluster yet")
    raise InconsistentVoterSetError(
        f"broker {new.node_id} cannot join through broker {through.node_id} before the cluster's "
        "upgrade is finished; upgrade the other brokers first"
    )


def _directory_on_record(
    theirs: Hello, ours: Hello, known: QuorumIdentity, latest: VoterSet | None
) -> tuple[bytes | None, int]:
    """Return the directory that the peer must have as a voter, and how far that is committed."""
    peer = theirs.node_id
    directory = known.voters.get(peer) if peer in ours.voters | ours.committed_ids else None
    as_of: int = known.metadata_offset
    for committed in (ours.committed_voters, theirs.committed_voters):
        if committed is not None and committed.index > as_of:
            directory, as_of = committed.directories.get(peer), committed.index
    if latest is not None and latest.index > as_of:
        directory = latest.directories.get(peer, directory)
    return directory, as_of


def _check_meant(theirs: Hello, ours: Hello) -> None:
    if ours.peer_id is not None and theirs.node_id != ours.peer_id:
        raise InconsistentVoterSetError(
            f"the address of voter {ours.peer_id} leads to broker {theirs.node_id}; correct "
            "controller.quorum.voters"
        )
    if theirs.peer_id is not None and theirs.peer_id != ours.node_id:
        raise InconsistentVoterSetError(
            f"broker {theirs.node_id} tried to reach broker {theirs.peer_id}, but this is broker "
            f"{ours.node_id}; correct controller.quorum.voters"
        )
    if theirs.node_id == ours.node_id:
        raise InconsistentVoterSetError(
            f"two brokers have the id {ours.node_id}; give each its own node.id"
        )


def _listed(voters: frozenset[BrokerId]) -> str:
    return ", ".join(map(str, sorted(voters)))
