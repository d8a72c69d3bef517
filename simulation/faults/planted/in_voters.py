"""Planted bugs in changes of the voters.

There is one for each rule of :mod:`ottla.controller.raft.voter_changes`, and one for slow voters.
"""

from typing import Any

from ottla.broker.wiring import BrokerParts
from ottla.cluster.quorum.controller.driver import ControllerDriver, Served
from ottla.cluster.quorum.raft.links import QuorumLinks
from ottla.controller import records
from ottla.controller.raft.consensus import Answered, Role
from ottla.controller.raft.engine import RaftEngine
from ottla.controller.raft.hardened import HardenedSyncObj
from ottla.controller.raft.messages import Message, VoteRequest
from ottla.controller.raft.patience import Patience
from ottla.controller.raft.voter_changes import VoterChangeRules
from ottla.controller.raft.voters import Voter, VoterChange, VoterHistory
from ottla.controller.requests import AddVoter, RemoveVoter
from ottla.model.ids import BrokerId, ControllerEpoch
from ottla.model.replacing import replace
from simulation.workloads.voter_workload import WatchedEngine


def _without_rule(name: str) -> type[WatchedEngine]:
    """Return an engine that skips one check of :class:`VoterChangeRules`."""
    assert hasattr(VoterChangeRules, name), name
    rules = type("Rules", (VoterChangeRules,), {name: lambda *_: None})

    class Engine(WatchedEngine):
        def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
            super().__init__(**arguments)
            self._node.voter_rules.__class__ = rules

    return Engine


ChangesBeforeOwnCommit = _without_rule("_check_own_term_is_committed")
OverlapsChanges = _without_rule("_check_no_change_is_pending")
IgnoresAvailability = _without_rule("_check_availability")


class AddsAllObservers(_without_rule("_check_one_difference")):  # type: ignore[misc]
    """Adds every linked observer together with the one that was asked for."""

    def change_voters(self, change: VoterChange, entry: bytes, answered: Answered) -> None:
        voters = {voter.broker_id: voter for voter in change.voters}
        if voters.keys() > self.known_voters.latest.ids:
            voters = {peer: Voter(peer) for peer in self._linked} | voters
            change = replace(change, voters=tuple(voters[each] for each in sorted(voters)))
            batch = records.decode_batch(entry)
            directories = {each.broker_id: each.directory_id for each in change.voters}
            batch.records[0].CopyFrom(records.voters_changed(voters, directories))
            entry = batch.SerializeToString()
        super().change_voters(change, entry, answered)


class _NeverLearns(Patience):
    def waited(self, duration_ms: int) -> None:
        del duration_ms


class HasFixedTimeouts(RaftEngine):
    """A leader steps down after a second without a majority, however slow its voters are."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        super().__init__(**arguments)
        self._node._patience.__class__ = _NeverLearns  # noqa: SLF001


class _KeepsTruncatedSets(VoterHistory):
    def truncate(self, index: int) -> None:
        del index


class KeepsTruncatedVoters(WatchedEngine):
    """Counts by a set whose entry was truncated."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        super().__init__(**arguments)
        self._journal._voters.__class__ = _KeepsTruncatedSets  # noqa: SLF001


class _CountsByCommittedSet(HardenedSyncObj):
    def adopt_voters(self) -> None:
        if self.role is not Role.LEADER or self._journal.commit_index == self._journal.last_index:
            super().adopt_voters()


class CommitsByOldVoters(WatchedEngine):
    """A leader counts by a set only once it is committed."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        super().__init__(**arguments)
        self._node.__class__ = _CountsByCommittedSet


class VotesOnlyAmongVoters(WatchedEngine):
    """Ignores a candidate unless its own set has both of them."""

    def receive(self, peer: BrokerId, link: int, message: Message) -> None:
        is_among_voters = {peer, self._host.id} <= self.known_voters.latest.ids
        if is_among_voters or not isinstance(message, VoteRequest):
            super().receive(peer, link, message)


class _ChangesVotersAtOnce(ControllerDriver):
    async def serve(self, request: Any, *, timeout_ms: int, urgent: bool = False) -> Served[Any]:  # noqa: ANN401
        if not (self._leads and isinstance(request, AddVoter | RemoveVoter)):
            return await super().serve(request, timeout_ms=timeout_ms, urgent=urgent)
        decision = self._decide(request)
        if decision.voter_change is not None:
            term = ControllerEpoch(self._role.term)
            change = replace(decision.voter_change, term=term)
            await self._apply(replace(decision, controller_epoch=term, voter_change=change))
        return Served(None, self._metadata.image.metadata_offset)


class _ReportsLatestVoters(QuorumLinks):
    @property
    def committed_voters(self) -> frozenset[BrokerId]:
        return self.voters


def change_voters_at_once(parts: BrokerParts) -> None:
    """Let changes bypass the controller's queue, which also enforces rules 2 and 3."""
    parts.control.driver.__class__ = _ChangesVotersAtOnce
    parts.control.links.__class__ = _ReportsLatestVoters
