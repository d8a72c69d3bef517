"""Keeps clients from committing transactions with markers, which only a coordinator may do."""

from collections.abc import Sequence

from ottla.cluster.api.transactions import Outcome, TransactionMarker, TransactionMarkersService
from ottla.model.errors import ClusterAuthorizationError


class AbortOnlyMarkersService:
    """A ``TransactionMarkersService`` for callers that are not authenticated as brokers."""

    def __init__(self, inner: TransactionMarkersService) -> None:
        self._inner = inner

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        if any(marker.commit for marker in markers):
            raise ClusterAuthorizationError(
                "only brokers may write a marker that commits a transaction; commit it with its "
                "producer, or abort it"
            )
        return await self._inner.write_markers(markers)
