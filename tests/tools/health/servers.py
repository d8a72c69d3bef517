"""The facts of a cluster with several brokers on each of the servers s0, s1 and so on."""

from ottla.client.addresses import Address
from ottla.client.admin.values import BrokerAddress, PartitionDescription
from ottla.model.administration import QuorumNode
from ottla.model.replacing import replace
from tests.tools.health.test_checks import SOUND, answered


def cluster_of(sizes, *, dead=(), replicas=3):
    """Ids go round the servers, as in a cluster that grew by hand. ``dead`` has broker ids."""
    places = sorted((index, server) for server, size in enumerate(sizes) for index in range(size))
    brokers = tuple(
        BrokerAddress(
            broker_id=at,
            address=Address(f"s{server}", 7092 + index),
            rack="",
            is_fenced=at in dead,
            version="0.2.0",
        )
        for at, (index, server) in enumerate(places)
    )
    on = [
        [at for at, (_, its) in enumerate(places) if its == server] for server in range(len(sizes))
    ]
    partitions = []
    for number in range(len(brokers)):
        servers = [on[(number + step) % len(on)] for step in range(replicas)]
        ids = tuple(each[number // len(on) % len(each)] for each in servers)
        alive = tuple(each for each in ids if each not in dead)
        leader = alive[0] if alive else -1
        partitions.append(
            PartitionDescription(
                partition=number,
                leader=leader,
                leader_epoch=1,
                replicas=ids,
                in_sync_replicas=alive,
                eligible_leader_replicas=(),
                log_start_offset=-1,
                high_watermark=-1,
                size_bytes=-1,
            )
        )
    return replace(
        SOUND,
        cluster=replace(SOUND.cluster, brokers=brokers),
        topics=(replace(SOUND.topics[0], partitions=tuple(partitions)),),
        quorum=replace(
            SOUND.quorum,
            nodes=tuple(
                QuorumNode(
                    broker_id=at,
                    is_voter=True,
                    is_connected=at not in dead,
                    offered_directory_id=None,
                )
                for at in range(3)
            ),
        ),
        answers={
            at: answered(at, machine_id=f"s{server}")
            for at, (_, server) in enumerate(places)
            if at not in dead
        },
    )


def ids_on(facts, host):
    return [each.broker_id for each in facts.cluster.brokers if each.address.host == host]


def without(host, sizes, **options):
    return cluster_of(sizes, dead=ids_on(cluster_of(sizes), host), **options)
