"""Decides on adding a voter to the metadata quorum, or removing one.

The decision is the new set, twice in one entry of the log: for the quorum, which counts by it once
it is appended, and as a record for the image, which follows when it is committed. The quorum checks
its own rules when the entry is proposed (:mod:`ottla.controller.raft.voter_changes`).

A broker becomes a voter with the data directory that it has registered and is linked with.
"""

from collections.abc import Mapping
from typing import Protocol

from ottla.common.config.addresses import Address
from ottla.controller import records
from ottla.controller.decisions import Decision, decided
from ottla.controller.raft.voters import VOTERS_MAX, Voter, VoterChange
from ottla.controller.requests import AddVoter, RemoveVoter
from ottla.controller.state import MetadataState
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    InvalidRequestError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import BrokerId
from ottla.model.replacing import replace


class QuorumFacts(Protocol):
    """What the controller's broker knows of the quorum, besides the metadata."""

    @property
    def committed_voters(self) -> frozenset[BrokerId]:
        """The voters that are known to be committed, which may be the founders."""

    def address_of(self, broker_id: BrokerId) -> Address | None:
        """Return where other brokers reach a broker."""

    def linked_directory(self, broker_id: BrokerId) -> bytes | None:
        """Return the data directory of a linked broker; ``None`` without a link."""


def add_voter(state: MetadataState, request: AddVoter, quorum: QuorumFacts) -> Decision[None]:
    """Decide that a running broker votes."""
    broker_id, voters = request.broker_id, quorum.committed_voters
    if broker_id in voters:
        return decided(state, None)
    broker = state.image.brokers.get(broker_id)
    if broker is None:
        raise BrokerIdNotRegisteredError(
            f"there is no broker {broker_id}; start it with controller.quorum.bootstrap.servers "
            "before you make it a voter"
        )
    if len(voters) >= VOTERS_MAX:
        raise InvalidRequestError(f"there are already {VOTERS_MAX} voters; remove one first")
    linked = quorum.linked_directory(broker_id)
    if broker.shutting_down or (linked is None and broker.fenced):
        raise InvalidRequestError(
            f"broker {broker_id} is not running, so it cannot become a voter; start it first"
        )
    if linked != broker.directory_id:
        raise ThrottlingQuotaExceededError(
            f"broker {broker_id} is not connected to the controller with its registered data "
            "directory; check that it is running, and retry"
        )
    directories = {**state.image.voters, broker_id: broker.directory_id}
    return _change(state, voters | {broker_id}, directories, quorum)


def remove_voter(state: MetadataState, request: RemoveVoter, quorum: QuorumFacts) -> Decision[None]:
    """Decide that a broker no longer votes."""
    broker_id, voters = request.broker_id, quorum.committed_voters
    if broker_id not in voters:
        return decided(state, None)
    if voters == {broker_id}:
        raise InvalidRequestError(f"broker {broker_id} is the only voter; add another one first")
    return _change(state, voters - {broker_id}, state.image.voters, quorum)


def _change(
    state: MetadataState,
    broker_ids: frozenset[BrokerId],
    directories: Mapping[BrokerId, bytes],
    quorum: QuorumFacts,
) -> Decision[None]:
    change = VoterChange(
        term=state.image.controller_epoch,
        cluster_id=state.image.cluster_id,
        voters=tuple(
            Voter(each, directories.get(each, b""), quorum.address_of(each))
            for each in sorted(broker_ids)
        ),
    )
    decision = decided(state, None, (records.voters_changed(broker_ids, directories),))
    return replace(decision, voter_change=change)
