"""The voters as this broker's quorum node knows them, and their addresses, on the event loop.

An address in ``controller.quorum.voters`` overrides all others, so that a cluster that was moved
can elect a controller. Otherwise a voter is where it last registered, or where it was when the set
was made; a broker with old metadata cannot tell which is newer, so it tries both. It also tries
the addresses that its peers report: only the controller sends metadata, so a broker that lacks the
controller's address cannot learn it from there.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence

from ottla.common.config.addresses import Address
from ottla.controller.raft.voters import KnownVoters, Voter, VoterSet
from ottla.model.ids import BrokerId
from ottla.model.replacing import replace


class VoterView:
    """Updated by :class:`~ottla.cluster.quorum.raft.links.QuorumLinks`. Used on one event loop."""

    def __init__(
        self,
        configured: Mapping[BrokerId, Address],
        *,
        known: KnownVoters | None = None,
        bootstrap_servers: Sequence[Address] = (),
        registered: Callable[[BrokerId], Address | None] = lambda _: None,
    ) -> None:
        """Start with ``known``, which defaults to the ``configured`` voters as founders."""
        founders = VoterSet.founders(configured)
        self._configured = configured
        self._known = known or KnownVoters(founders, founders)
        self._registered = registered
        self._changed = asyncio.Event()
        self.bootstrap_servers = bootstrap_servers
        self.offered: VoterSet | None = None
        """The set in a peer's greeting, while this broker has none: it says whom else to call."""
        self.reported: dict[BrokerId, VoterSet] = {}
        """By linked peer: the voters with the addresses that it last reported."""

    @property
    def known(self) -> KnownVoters:
        """The latest and the committed set."""
        return self._known

    @property
    def ids(self) -> frozenset[BrokerId]:
        """The latest voters; none until a new broker has reached its cluster."""
        return self._known.latest.ids

    @property
    def possible_ids(self) -> frozenset[BrokerId]:
        """The brokers that vote, or would if an uncommitted change were truncated."""
        return frozenset(voter.broker_id for voter in self._possible())

    def update(self, known: KnownVoters) -> None:
        """Take the engine's sets."""
        self._known, self.offered = known, None
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()

    async def wait_until(self, condition: Callable[[frozenset[BrokerId]], bool]) -> None:
        """Wait until the latest voters satisfy ``condition``."""
        while not condition(self.ids):
            await self._changed.wait()

    def addresses_of(self, broker_id: BrokerId) -> list[Address]:
        """Return where a broker may be, the most likely address first."""
        if broker_id in self._configured:
            return [self._configured[broker_id]]
        reported = (voter for each in self.reported.values() for voter in each.voters)
        in_sets = (v.address for v in (*self._possible(), *reported) if v.broker_id == broker_id)
        return list(dict.fromkeys(filter(None, (self._registered(broker_id), *in_sets))))

    def address_of(self, broker_id: BrokerId) -> Address | None:
        """Return the most likely address of a broker."""
        return next(iter(self.addresses_of(broker_id)), None)

    def committed_to_offer(self, cluster_id: str) -> VoterSet:
        """Return the committed set as a peer needs it: the founders get their addresses."""
        committed = self._known.committed
        return self.committed_to_report(cluster_id) if committed.is_founding else committed

    def committed_to_report(self, cluster_id: str) -> VoterSet:
        """Return the committed set with the most likely addresses."""
        committed = self._known.committed
        voters = (replace(v, address=self.address_of(v.broker_id)) for v in committed.voters)
        return VoterSet(committed.index, tuple(voters), cluster_id)

    def _possible(self) -> tuple[Voter, ...]:
        offered = () if self.offered is None else self.offered.voters
        return (*self._known.latest.voters, *self._known.committed.voters, *offered)
