"""Fetches whole batches for the console, so that a search can skip a batch without decoding it.

This extends :class:`~ottla.client.Admin`, which is already connected; a consumer would have to
connect for every page.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ottla.client.addresses import Address
from ottla.client.admin.admin import Admin
from ottla.client.admin.pieces import PIECE_BYTES_MAX, Piece, read_pieces
from ottla.model.ids import TopicPartition


class LogReader(Admin):
    """An admin client that can also fetch."""

    @property
    def cluster_id(self) -> str:
        """The id of the cluster."""
        return self._usable().metadata.snapshot.cluster_id

    @property
    def broker_addresses(self) -> Sequence[Address]:
        """Where clients reach the brokers, by id."""
        brokers = self._usable().metadata.snapshot.brokers
        return [brokers[broker_id] for broker_id in sorted(brokers)]

    async def read(
        self,
        begins: Mapping[TopicPartition, int],
        *,
        committed: bool = False,
        bytes_max: int = PIECE_BYTES_MAX,
        partition_bytes_max: int = 0,
    ) -> dict[TopicPartition, Piece]:
        """See :func:`~ottla.client.admin.pieces.read_pieces`."""
        return await read_pieces(
            self,
            begins,
            committed=committed,
            bytes_max=bytes_max,
            partition_bytes_max=partition_bytes_max,
        )
