"""Makes an idempotent producer refresh its metadata when a broker has left the cluster.

If a broker's machine disappears, its connections stay open. librdkafka then waits for
``socket.timeout.ms``, a minute, although other brokers lead the partitions after seconds. It gives
up the connection at once if its metadata no longer lists the broker, but it requests metadata only
after an error. So each remaining broker rejects one batch per connection, with an error that has
that effect.

Only batches with sequence numbers are rejected: without them, the retry could change the order.
"""

from collections.abc import Sequence
from typing import Final, Protocol

from ottla.broker.kafka.handling import KnownBrokers
from ottla.cluster.api.services import PartitionToAppend
from ottla.model.errors import LeaderNotAvailableError
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.replacing import replace

CHECK_INTERVAL_MS: Final = 500
"""How often a connection's brokers are compared with the cluster's, which not every request can
afford.
"""


class Brokers(Protocol):
    """The part of the cluster service that tells which brokers a client's metadata would list."""

    @property
    def image(self) -> ClusterImage:
        """This broker's current metadata."""

    def just_fenced(self) -> Sequence[BrokerImage]:
        """Return the fenced brokers that are still listed."""


def reject_if_broker_is_lost(
    parts: list[PartitionToAppend], known: KnownBrokers, cluster: Brokers, now_ms: int
) -> None:
    """Give one of ``parts`` a transient error, if a broker of ``known`` is no longer listed."""
    known.next_check_ms = now_ms + CHECK_INTERVAL_MS
    listed = {each.broker_id for each in cluster.image.brokers.values() if not each.fenced}
    listed.update(each.broker_id for each in cluster.just_fenced())
    lost, known.broker_ids = known.broker_ids - listed, listed
    if not lost:
        return
    for index, part in enumerate(parts):
        if part.batches and part.batches[0].header.has_producer:
            error = LeaderNotAvailableError(
                f"broker {min(lost)} has left the cluster; refresh the metadata, and retry"
            )
            parts[index] = replace(part, refusal=error)
            return
