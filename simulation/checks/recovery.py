"""Decides when a cluster has recovered, and checks the invariants that must hold then.

``Recovers``: after the faults, no broker is demoted; all partitions have leaders, are in sync and
are assigned; all requests have a response, and all records are committed and read.
"""

from collections.abc import Mapping, Sequence
from typing import Protocol

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.image import ClusterImage, PartitionImage
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.replication.leader import PartitionLeader
from simulation.checks.archives import WholeLog
from simulation.checks.checker import (
    check_compacted_partition,
    check_partition,
    read_whole_log,
)
from simulation.checks.history import History
from simulation.checks.ledger import Ledger
from simulation.checks.table import Table
from simulation.machines.node import BrokerMachine
from simulation.world import Violation


class Reader(Protocol):
    """What reads a partition to its end."""

    @property
    def name(self) -> str:
        """Which one it is."""

    @property
    def partition(self) -> TopicPartition:
        """What it reads."""

    @property
    def position(self) -> Offset:
        """How far it has come."""


def who_does_not_serve(machines: Sequence[BrokerMachine], image: ClusterImage) -> str | None:
    """Say which broker is not let in, or is demoted; ``None`` if none."""
    for machine in machines:
        broker = image.brokers.get(machine.id)
        serves = machine.process is not None and machine.process.is_serving
        if not serves or broker is None or broker.fenced:
            return f"broker {machine.id} does not serve"
        if broker.demotion is not None:
            return f"broker {machine.id} is demoted: {broker.demotion}"
    return None


def what_is_missing(
    machines: Sequence[BrokerMachine],
    image: ClusterImage,
    consumers: Sequence[Reader],
) -> str | None:
    """Say what is not as it was before all faults; ``None`` if everything is."""
    for topic in image.topics.values():
        for number, part in enumerate(topic.partitions):
            partition = TopicPartition(topic.name, number)
            readers = [consumer for consumer in consumers if consumer.partition == partition]
            missing = _missing_of_partition(partition, part, machines, readers)
            if missing is not None:
                return f"{partition}: {missing}"
    for machine in machines:
        if machine.may_be_damaged:
            return f"broker {machine.id} has not verified its logs"
    applied = {
        machine.id: machine.process.broker.wired.control.machine.image.metadata_offset
        for machine in machines
        if machine.process is not None
    }
    if len(set(applied.values())) > 1:
        return f"the metadata logs are applied up to {applied}"
    return None


def _missing_of_partition(
    partition: TopicPartition,
    image: PartitionImage,
    machines: Sequence[BrokerMachine],
    consumers: Sequence[Reader],
) -> str | None:
    if set(image.in_sync_replicas) != set(image.replicas):
        return f"in sync are {image.in_sync_replicas} of {image.replicas}"
    replicas = _replicas(partition, image, machines)
    leader = _leader(replicas, image)
    if leader is None:
        return f"broker {image.leader} does not lead"
    statistics = leader.statistics()
    end_offset = statistics.log_end_offset
    if statistics.high_watermark < end_offset:
        return f"not all is committed: {leader}"
    # Groups continue to commit, so the followers of their logs always have rounds to append.
    for replica in replicas if partition.topic != CONSUMER_OFFSETS else ():
        if replica.log.log_end_offset != end_offset:
            return f"{replica} does not end at {end_offset}"
    for consumer in consumers:
        if consumer.position < end_offset:
            return f"{consumer.name} has read up to {consumer.position} of {end_offset}"
    return None


def _replicas(
    partition: TopicPartition, image: PartitionImage, machines: Sequence[BrokerMachine]
) -> list[Partition]:
    return [
        hosted
        for machine in machines
        if machine.id in image.replicas
        and machine.process is not None
        and (hosted := machine.process.partition(partition)) is not None
    ]


def _leader(replicas: Sequence[Partition], image: PartitionImage) -> PartitionLeader | None:
    for replica in replicas:
        if replica.is_leader and replica.leader.leader_epoch == image.leader_epoch:
            return replica.leader
    return None


def what_is_not_compacted(
    machines: Sequence[BrokerMachine], partitions: Sequence[TopicPartition]
) -> str | None:
    """Name a replica that still has a superseded or aborted record; ``None`` if none has."""
    for partition in partitions:
        for broker, log in logs_of(machines, partition).items():
            if not Table(read_whole_log(log)).is_compact:
                return f"broker {broker} has not compacted {log}"
    return None


def logs_of(
    machines: Sequence[BrokerMachine], partition: TopicPartition
) -> dict[BrokerId, WholeLog]:
    """Return the replicas of a partition on the running brokers, each with the archive."""
    archives = machines[0].settings.archives
    return {
        machine.id: hosted.log if archives is None else archives.whole(hosted.log)
        for machine in machines
        if machine.process is not None
        and (hosted := machine.process.partition(partition)) is not None
    }


def check_everything(
    machines: Sequence[BrokerMachine], ledgers: Sequence[Ledger], history: History
) -> Mapping[TopicPartition, Mapping[Offset, bytes]]:
    """Return all committed values; raise :exc:`Violation` unless everybody agrees on everything."""
    values: dict[TopicPartition, Mapping[Offset, bytes]] = {}
    processes = [machine.process for machine in machines if machine.process is not None]
    for ledger in ledgers:
        partition = ledger.topic_partition
        logs, known = logs_of(machines, partition), history.of(partition)
        if ledger.is_compacted:
            values[partition] = check_compacted_partition(ledger, known, logs)
        else:
            values[partition] = check_partition(partition, known, list(logs.values()))
    if len({process.broker.wired.control.machine.snapshot() for process in processes}) > 1:
        raise Violation("MetadataLogMatching", "the brokers' metadata differs")
    return values
