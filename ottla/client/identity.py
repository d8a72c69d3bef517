"""Keeps a client in the cluster that it means (:mod:`ottla.model.cluster_identity`).

Only the setting ``cluster_id`` or a bootstrap address says which cluster that is. Each call names
it, so that brokers of others reject the call.

An address that leads to another cluster is *foreign*. That may be transient: the cluster was
recreated, or the address of a dead broker is in use again. It counts as permanent if the address
has never led to the right cluster, although that still responds; or if all addresses are foreign.
"""

import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING

from ottla.client.addresses import Address, parse_addresses
from ottla.client.errors import TransientWrongClusterError, WrongClusterError
from ottla.client.rpc import (
    MisdirectedError,
    StatusError,
    cluster_reached,
)
from ottla.client.settings import ConnectionSettings
from ottla.model.cluster_identity import CLUSTER_ID_HEADER, is_misdirected, misdirection

if TYPE_CHECKING:
    import grpc

_log = logging.getLogger(__name__)


class ClusterIdentity:
    """Which cluster one client means, and what it has found at each address."""

    def __init__(self, settings: ConnectionSettings) -> None:
        self.cluster_id = ""
        """Empty until the first response, unless it is pinned."""
        self.headers: tuple[tuple[str, str], ...] = ()
        """What each call carries."""
        self._is_pinned = settings.cluster_id is not None
        self._bootstrap = parse_addresses(settings.bootstrap_servers)
        self._once_right: set[Address] = set()
        self._foreign: dict[Address, str] = {}
        """The cluster that each leads to."""
        self._permanent: set[Address] = set()
        if settings.cluster_id is not None:
            self._mean(settings.cluster_id)

    def is_foreign(self, address: Address) -> bool:
        """Return whether ``address`` led to another cluster when it was last tried."""
        return address in self._foreign

    def check(self, address: Address, reached: str) -> None:
        """Note that cluster ``reached`` is at ``address``; raises :exc:`WrongClusterError`."""
        if is_misdirected(meant=self.cluster_id, reached=reached):
            self._foreign[address] = reached
            raise self._error(address)
        if reached and not self.cluster_id and address in self._bootstrap:
            self._mean(reached)
        self._once_right.add(address)
        self._foreign.pop(address, None)
        self._permanent.discard(address)

    def responded(self, address: Address, meant: str) -> None:
        """Note that ``address`` has served a call that named the cluster ``meant``."""
        if meant and meant == self.cluster_id:
            self.check(address, meant)

    def rejection(
        self, address: Address, error: StatusError | grpc.aio.AioRpcError
    ) -> MisdirectedError | None:
        """Return the error for a call that ``address`` has rejected as meant for others, if so."""
        if reached := cluster_reached(error):
            try:
                self.check(address, reached)
            except WrongClusterError as wrong:
                return MisdirectedError(wrong)
        return None

    def confirm(self) -> None:
        """Note that the cluster has just sent its metadata, so it was not recreated."""
        self._permanent = self._foreign.keys() - self._once_right

    def follow_bootstrap(self, errors: Mapping[Address, WrongClusterError]) -> Address | None:
        """Mean the cluster that has replaced this one, if any, and return its bootstrap address.

        Call it when no address leads to the cluster, with the errors of the foreign ones.
        """
        address = next((each for each in self._bootstrap if each in errors), None)
        if self._is_pinned or address is None:
            return None
        if (reached := errors[address].reached) != self.cluster_id:  # or another call was first
            _log.warning(
                "the bootstrap address %s now leads to cluster %s, which is used instead of %s",
                *(address, reached, self.cluster_id),
            )
            self._mean(reached)
        return address

    def lost(self, errors: Mapping[Address, WrongClusterError]) -> WrongClusterError:
        """Note that all addresses are foreign, and return the error."""
        self._foreign = {address: error.reached for address, error in errors.items()}
        self._permanent = set(errors)
        return self._error(self._bootstrap[0])

    def _mean(self, cluster_id: str) -> None:
        self.cluster_id = cluster_id
        self.headers = ((CLUSTER_ID_HEADER, cluster_id),)
        self._once_right, self._foreign, self._permanent = set(), {}, set()

    def _error(self, address: Address) -> WrongClusterError:
        kind = WrongClusterError if address in self._permanent else TransientWrongClusterError
        reached = self._foreign[address]
        failure = misdirection(meant=self.cluster_id, reached=reached)
        if address not in self._bootstrap:
            return kind.at_advertised(address, failure, reached)
        remedy = "list only brokers of one cluster, and check their advertised addresses"
        if self._is_pinned:
            remedy = "correct it, or cluster_id in the profile or the client's settings"
        return kind(f"at the bootstrap address {address}, {failure}; {remedy}", reached)
