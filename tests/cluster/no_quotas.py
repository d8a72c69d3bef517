"""Stands in for the quotas of a broker that has none."""

from collections.abc import Iterable

from ottla.cluster.api.services import ClientRate


class NoQuotas:
    """Every client may send and be sent what it likes."""

    has_quotas = False
    limits_time = False

    def producer_rate(self, user: str, client_id: str, topics: Iterable[str]) -> None:
        del user, client_id, topics

    def consumer_rate(self, user: str, client_id: str, topics: Iterable[str]) -> None:
        del user, client_id, topics

    def time_rate(self, user: str, client_id: str) -> ClientRate | None:
        del user, client_id
        return None

    def mutation_rate(self, user: str, client_id: str) -> ClientRate | None:
        del user, client_id
        return None

    def connection_rate(self, host: str) -> ClientRate | None:
        del host
        return None

    def connections_max(self, user: str) -> int | None:
        del user
        return None
