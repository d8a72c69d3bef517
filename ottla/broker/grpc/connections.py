"""Counts gRPC connections per address and per user, and enforces their limits.

gRPC does not report when a connection opens or closes, only the peer of each call. So a connection
counts while one of its calls is being served; an idle one costs the broker almost nothing.
"""

from ottla.cluster.api.access import Caller
from ottla.cluster.api.services import QuotasService
from ottla.model.errors import ThrottlingQuotaExceededError

_USER = "User:"


class Connections:
    """Of all gRPC ports of a broker."""

    def __init__(self, quotas: QuotasService, *, per_host_max: int) -> None:
        self._quotas = quotas
        self._per_host_max = per_host_max
        self._of_hosts: dict[str, dict[str, int]] = {}
        """How many calls each connection serves, by its address."""
        self._of_users: dict[str, dict[str, int]] = {}

    def began(self, connection: str, caller: Caller) -> None:
        """Count a call.

        Raises :exc:`ThrottlingQuotaExceededError` if its address or its user has too many
        connections.
        """
        host, user = caller.host, caller.principal.removeprefix(_USER)
        if _is_full(self._of_hosts.get(host), connection, self._per_host_max):
            raise ThrottlingQuotaExceededError(
                f"{host} already has {self._per_host_max} connections, the broker's limit "
                "(max.connections.per.ip); close some, or share one"
            )
        per_user_max = self._quotas.connections_max(user)
        if _is_full(self._of_users.get(user), connection, per_user_max):
            raise ThrottlingQuotaExceededError(
                f"user {user} already has {per_user_max} connections, the limit of its quota "
                "(max_connections); close some, or share one"
            )
        for calls in (self._of_hosts.setdefault(host, {}), self._of_users.setdefault(user, {})):
            calls[connection] = calls.get(connection, 0) + 1

    def ended(self, connection: str, caller: Caller) -> None:
        """Forget a call that :meth:`began`."""
        _forget(self._of_hosts, caller.host, connection)
        _forget(self._of_users, caller.principal.removeprefix(_USER), connection)


def _is_full(calls: dict[str, int] | None, connection: str, connections_max: int | None) -> bool:
    if connections_max is None:
        return False
    return len(calls or ()) >= connections_max and connection not in (calls or ())


def _forget(counted: dict[str, dict[str, int]], name: str, connection: str) -> None:
    calls = counted[name]
    calls[connection] -= 1
    if not calls[connection]:
        del calls[connection]
    if not calls:
        del counted[name]
