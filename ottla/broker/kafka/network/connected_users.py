"""Counts Kafka connections per user, and enforces their limit."""

from collections import Counter

from ottla.broker.kafka.handling import DisconnectError
from ottla.cluster.api.services import QuotasService

_USER = "User:"


class ConnectedUsers:
    """The number of Kafka connections that each user has to this broker."""

    def __init__(self, quotas: QuotasService) -> None:
        self._quotas = quotas
        self._by_number: dict[int, str] = {}
        self._counts: Counter[str] = Counter()

    def joined(self, number: int, principal: str) -> None:
        """Count a connection, now that its user is known.

        Raises :exc:`DisconnectError` if the user has too many.
        """
        user = principal.removeprefix(_USER)
        connections_max = self._quotas.connections_max(user)
        if connections_max is not None and self._counts[user] >= connections_max:
            raise DisconnectError(
                f"user {user} already has {connections_max} connections, the limit of its quota "
                "(max_connections)"
            )
        self._by_number[number] = user
        self._counts[user] += 1

    def left(self, number: int) -> None:
        """Forget a connection. Harmless if it was never counted."""
        user = self._by_number.pop(number, None)
        if user is not None:
            self._counts[user] -= 1
            if not self._counts[user]:
                del self._counts[user]
