"""A lookup of offsets is not disturbed by metadata that changes while it runs."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

from ottla.client.addresses import Address
from ottla.client.cluster_metadata import ClusterMetadata, PartitionLeader, TopicLeaders
from ottla.client.connections import Connections
from ottla.client.offset_lookup import EARLIEST, OffsetLookup
from ottla.client.settings import ConnectionSettings
from ottla.model.ids import TopicPartition

WEB = TopicPartition("web", 0)


async def test_leader_that_leaves_the_metadata_meanwhile_is_still_asked(cluster):
    (broker,) = cluster.brokers
    known = ClusterMetadata(
        brokers={broker.id: Address("127.0.0.1", broker.port)},
        topics={"web": TopicLeaders((PartitionLeader(broker.id, 0),), None)},
    )
    metadata = SimpleNamespace(snapshot=known, explaining=nullcontext)
    settings = ConnectionSettings()
    connections = Connections(settings)
    asyncio.get_running_loop().call_soon(setattr, metadata, "snapshot", ClusterMetadata())

    found, failures = await OffsetLookup(connections, metadata, settings).call_once(
        {WEB: EARLIEST}, timeout_ms=30_000
    )

    await connections.close()
    assert (found[WEB].offset, failures) == (0, {})
