"""Demote one of three brokers and reinstate it, with both clients and with generated stubs."""

import asyncio

import grpc
from harness import running, until

from ottla import client
from ottla.client import Delays, Demotion, DemotionCause, NewTopic
from ottla.client.blocking import Admin
from ottla.model.administration import ChangeKind
from ottla.v1 import cluster_pb2, cluster_pb2_grpc


def demotions(admin):
    return [each.demotion for each in admin.describe_cluster().brokers if each.demotion]


def leaders(admin):
    return {each.leader for each in admin.describe_topics(["orders"])[0].partitions}


def changes(admin, kind):
    return [each for each in admin.list_recent_changes() if each.kind is kind]


def measurements(admin):
    delays = until(lambda: admin.describe_broker(0).delays)
    assert isinstance(delays, Delays) and set(delays.links_ms) <= {1, 2} and not (delays.is_disk_full or delays.has_disk_failed)
    assert min(delays.number, delays.disk_ms, delays.loop_ms, delays.written_bytes_per_second) >= 0
    assert {delays.is_busy, delays.is_starved} <= {True, False} and abs(delays.clock_ahead_ms) < 60_000


async def reinstate(servers):
    async with client.Admin(servers) as admin:
        await admin.set_demoted(2, demoted=False)


if __name__ == "__main__":
    up = "up --brokers 3 --ephemeral --json --grpc-port 0 --kafka-port 0 --http-port 0 --schema-registry-port 0"
    with running(*up.split()) as ready, Admin(ready["bootstrap"]) as admin:
        admin.create_topics([NewTopic("orders", 3, 3)])
        measurements(admin)
        admin.set_demoted(2, demoted=True)
        (demotion,) = until(lambda: demotions(admin))
        assert isinstance(demotion, Demotion) and demotion.cause is DemotionCause.OPERATOR and demotion.since_ms
        assert demotion.describe(2).startswith("Broker 2 was demoted") and demotion.probation_ms >= 0 and isinstance(demotion.reason, str)
        until(lambda: leaders(admin) == {0, 1})
        assert until(lambda: changes(admin, ChangeKind.BROKER_DEMOTED))[0].demotion == demotion
        asyncio.run(reinstate(ready["bootstrap"]))
        until(lambda: not demotions(admin) and changes(admin, ChangeKind.BROKER_REINSTATED))
        with grpc.insecure_channel(ready["brokers"][0]["grpc"]) as channel:
            cluster_pb2_grpc.ClusterStub(channel).SetDemoted(cluster_pb2.SetDemotedRequest(broker_id=1, demoted=True), timeout=60)
        until(lambda: demotions(admin))
    causes = (DemotionCause.UNKNOWN, DemotionCause.DISK, DemotionCause.LINK, DemotionCause.PROCESSOR, DemotionCause.CLOCK)
    assert [each.label for each in causes] == ["unknown", "disk", "link", "processor", "clock"]
    print("done")
