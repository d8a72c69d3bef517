"""Changes of the voters of the metadata quorum."""

from collections.abc import Callable, Iterable

from ottla.client.admin.cluster import ClusterAdmin
from ottla.model.errors import BrokerIdNotRegisteredError, InvalidRequestError
from ottla.v1 import cluster_pb2


class VoterAdmin(ClusterAdmin):
    """The methods of :class:`ottla.client.Admin` that change the voters."""

    async def add_voter(self, broker_id: int) -> list[int]:
        """Make a running broker a voter, unless it is one, and return the voters.

        Raises BrokerIdNotRegisteredError; or InvalidRequestError if the broker or a majority of
        the new voters is not running, or an upgrade is unfinished.
        """
        response = await self._usable().call_any(
            lambda broker: broker.cluster.AddVoter, cluster_pb2.AddVoterRequest(broker_id=broker_id)
        )
        return list(response.voters)

    async def remove_voter(self, broker_id: int) -> list[int]:
        """Make a voter an observer, unless it is one, and return the voters.

        The broker may be the controller, or be down. Raises InvalidRequestError if a majority of
        the remaining voters is not running, or an upgrade is unfinished.
        """
        response = await self._usable().call_any(
            lambda broker: broker.cluster.RemoveVoter,
            cluster_pb2.RemoveVoterRequest(broker_id=broker_id),
        )
        return list(response.voters)

    async def set_voters(
        self, broker_ids: Iterable[int], *, on_change: Callable[[list[int]], None] | None = None
    ) -> list[int]:
        """Add and then remove voters, one at a time, until ``broker_ids`` are the voters.

        ``on_change`` is called with the voters after each change. If the call fails or is
        cancelled, repeat it. Raises the errors of :meth:`add_voter` and :meth:`remove_voter`.
        """
        wanted = sorted(set(broker_ids))
        if not wanted:
            raise InvalidRequestError("the list of voters is empty; specify at least one broker")
        cluster, quorum = await self.describe_cluster(), await self.describe_quorum()
        voters = [node.broker_id for node in quorum.nodes if node.is_voter]
        is_running = {each.broker_id: not each.is_fenced for each in cluster.brokers}
        for broker_id in wanted:
            if broker_id not in voters and broker_id not in is_running:
                raise BrokerIdNotRegisteredError(
                    f"there is no broker {broker_id}; the brokers are "
                    f"{', '.join(map(str, sorted(is_running)))}"
                )

        def note(changed: list[int]) -> list[int]:
            if changed != voters and on_change is not None:
                on_change(changed)
            return changed

        # Also those that seem to be voters: only the controller's response is current.
        for broker_id in sorted(wanted, key=lambda each: is_running.get(each, False)):
            voters = note(await self.add_voter(broker_id))
        # Voters that are down go first, which protects the majority, and the controller last.
        for broker_id in sorted(
            set(voters).difference(wanted),
            key=lambda each: (is_running.get(each, False), each == cluster.controller_id, each),
        ):
            voters = note(await self.remove_voter(broker_id))
        return voters
