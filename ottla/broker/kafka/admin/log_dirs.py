"""``DescribeLogDirs`` and ``AlterReplicaLogDirs``: this broker's data directory.

A broker has one directory, so replicas cannot move between directories. A request for the directory
that a replica is already in succeeds; any other is rejected, as in Kafka.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping

from ottla.broker.kafka.handling import Api, RequestContext, by_topic
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.alter_replica_log_dirs import (
    AlterReplicaLogDirPartitionResult,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopicResult,
)
from ottla.common.wire.messages.describe_log_dirs import (
    DescribeLogDirsPartition,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
    DescribeLogDirsTopic,
)
from ottla.model.acls import CLUSTER, Operation
from ottla.model.administration import LogDirectory
from ottla.model.errors import (
    ClusterAuthorizationError,
    LogDirNotFoundError,
    ReplicaNotAvailableError,
    StorageError,
)
from ottla.model.ids import TopicPartition


class DescribeLogDirsHandler:
    api = Api(ApiKey.DESCRIBE_LOG_DIRS, 1, 5)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._cluster = services.cluster

    async def __call__(
        self, _context: RequestContext, request: DescribeLogDirsRequest
    ) -> DescribeLogDirsResponse:
        """Describe the partitions named that are here; null asks for all of them."""
        try:
            self._access.check(Operation.DESCRIBE, CLUSTER)
        except ClusterAuthorizationError as error:
            return DescribeLogDirsResponse(error_code=error.code)
        wanted = None
        if request.topics is not None:
            wanted = {
                TopicPartition(topic.topic, partition)
                for topic in request.topics
                for partition in topic.partitions
            }
        broker = await self._cluster.describe_broker(only=wanted)
        return DescribeLogDirsResponse(results=list(map(_directory, broker.log_directories)))


class AlterReplicaLogDirsHandler:
    api = Api(ApiKey.ALTER_REPLICA_LOG_DIRS, 1, 2)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._cluster = services.cluster

    async def __call__(
        self, _context: RequestContext, request: AlterReplicaLogDirsRequest
    ) -> AlterReplicaLogDirsResponse:
        """Move nothing, and say of each partition whether it is where it is asked to be."""
        named = [
            TopicPartition(topic.name, partition)
            for requested in request.dirs
            for topic in requested.topics
            for partition in topic.partitions
        ]
        try:
            self._access.check(Operation.ALTER, CLUSTER)
            broker = await self._cluster.describe_broker(only=set(named))
        except ClusterAuthorizationError as error:
            return _response((each, error.code) for each in named)
        directories = {directory.path: directory for directory in broker.log_directories}
        here = {
            partition.topic_partition
            for directory in directories.values()
            for partition in directory.partitions
        }
        results = [
            (TopicPartition(topic.name, partition), code)
            for requested in request.dirs
            for topic in requested.topics
            for partition in topic.partitions
            for code in (
                _code_of_move(
                    TopicPartition(topic.name, partition), requested.path, directories, here
                ),
            )
        ]
        return _response(results)


def _response(results: Iterable[tuple[TopicPartition, int]]) -> AlterReplicaLogDirsResponse:
    return AlterReplicaLogDirsResponse(
        results=[
            AlterReplicaLogDirTopicResult(
                topic_name=topic_name,
                partitions=[
                    AlterReplicaLogDirPartitionResult(partition_index=partition, error_code=code)
                    for partition, code in of_topic
                ],
            )
            for topic_name, of_topic in by_topic(results).items()
        ]
    )


def _code_of_move(
    topic_partition: TopicPartition,
    path: str,
    directories: Mapping[str, LogDirectory],
    here: Collection[TopicPartition],
) -> int:
    directory = directories.get(path)
    if directory is None:
        return LogDirNotFoundError.code
    if directory.error is not None:
        return StorageError.code
    # The replica may come here later; it will be in this directory then.
    return 0 if topic_partition in here else ReplicaNotAvailableError.code


def _directory(directory: LogDirectory) -> DescribeLogDirsResult:
    result = DescribeLogDirsResult(
        log_dir=directory.path,
        total_bytes=directory.total_bytes,
        usable_bytes=directory.usable_bytes,
    )
    if directory.error is not None and not directory.is_full:
        result.error_code = directory.error.code
        return result
    result.topics = [
        DescribeLogDirsTopic(name=name, partitions=[partition for _, partition in of_topic])
        for name, of_topic in by_topic(_partitions(directory)).items()
    ]
    return result


def _partitions(
    directory: LogDirectory,
) -> Iterator[tuple[TopicPartition, DescribeLogDirsPartition]]:
    for hosted in directory.partitions:
        name = hosted.topic_partition
        yield (
            name,
            DescribeLogDirsPartition(
                partition_index=name.partition,
                partition_size=hosted.size_bytes,
                offset_lag=max(0, hosted.high_watermark - hosted.log_end_offset),
            ),
        )
