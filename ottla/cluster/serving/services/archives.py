"""Runs the checks of ``ottla archive``. One may take hours, so its client polls."""

import asyncio
from concurrent.futures import Executor
from typing import Final, NamedTuple

from ottla.cluster.api.access import AccessService
from ottla.cluster.replicas.archive.local_pieces import local_piece
from ottla.cluster.replicas.archive.repairer import Repairer
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.objects import StoreUnavailableError
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.archive_repair import ArchiveCheck, ArchiveReport, Piece
from ottla.model.errors import (
    InvalidUpdateVersionError,
    StorageError,
    ThrottlingQuotaExceededError,
    UnknownTopicIdError,
)
from ottla.model.ids import TopicPartition
from ottla.storage.chunks.pieces import PIECE_BYTES_MAX

PROGRESS_INTERVAL_MS: Final = 1_000

ABANDONED_MS: Final = 10_000
"""A check without a request for so long is cancelled, as after Ctrl-C."""

CHECKS_MAX: Final = 8
"""Each holds a chunk or two in memory."""

_Key = tuple[Partition, int]


class _Running(NamedTuple):
    task: asyncio.Future[ArchiveReport]
    progress: ArchiveReport
    expiry: asyncio.TimerHandle


class BrokerArchivesService:
    """See :class:`~ottla.cluster.api.archives.ArchivesService`."""

    def __init__(
        self,
        partitions: ReplicaManager,
        repairer: Repairer,
        access: AccessService,
        readers: Executor,
    ) -> None:
        self._partitions = partitions
        self._repairer = repairer
        self._access = access
        self._readers = readers
        self._running: dict[_Key, _Running] = {}

    async def check(
        self, topic_partition: TopicPartition, topic_id: bytes, check_id: int, check: ArchiveCheck
    ) -> ArchiveReport:
        self._authorize(Resource(ResourceType.TOPIC, topic_partition.topic), check)
        key = _of_topic(self._partitions.led(topic_partition), topic_id), check_id
        task, progress, _ = self._continued(key, check)
        await asyncio.wait([task], timeout=PROGRESS_INTERVAL_MS / 1000)
        if not task.done() or task.cancelled():
            return progress
        self._end(key)
        try:
            return task.result()
        except (StoreUnavailableError, InvalidUpdateVersionError) as error:
            raise StorageError(str(error)) from error  # which clients retry

    async def read_replica(
        self, topic_partition: TopicPartition, topic_id: bytes, offsets: range, bytes_max: int
    ) -> Piece | None:
        self._access.check(Operation.ALTER, CLUSTER)
        self._access.check(Operation.READ, Resource(ResourceType.TOPIC, topic_partition.topic))
        partition = _of_topic(self._partitions.hosted(topic_partition), topic_id)
        return await local_piece(partition, offsets, min(bytes_max, PIECE_BYTES_MAX), self._readers)

    def _authorize(self, topic: Resource, check: ArchiveCheck) -> None:
        alters = check.repairs or check.supplied is not None
        self._access.check(Operation.ALTER if alters else Operation.DESCRIBE, CLUSTER)
        self._access.check(Operation.DESCRIBE, topic)
        if check.supplied is not None:
            self._access.check(Operation.WRITE, topic)
        if check.give_up:
            self._access.check(Operation.DELETE, topic)

    def _continued(self, key: _Key, check: ArchiveCheck) -> _Running:
        if key in self._running:
            task, progress, expiry = self._running[key]
            expiry.cancel()
        elif len(self._running) >= CHECKS_MAX:
            raise ThrottlingQuotaExceededError(
                f"this broker is checking {CHECKS_MAX} archived partitions already; retry later"
            )
        else:
            progress = ArchiveReport()
            work = self._repairer.check(key[0], check, progress)
            task = may_go_unretrieved(asyncio.create_task(work, name="archive check"))
        expiry = asyncio.get_running_loop().call_later(ABANDONED_MS / 1000, self._end, key)
        self._running[key] = _Running(task, progress, expiry)
        return self._running[key]

    def _end(self, key: _Key) -> None:
        if running := self._running.pop(key, None):
            running.expiry.cancel()
            running.task.cancel()


def _of_topic(partition: Partition, topic_id: bytes) -> Partition:
    if topic_id and topic_id != partition.topic_id.bytes:
        raise UnknownTopicIdError(
            f"topic {partition.topic_partition.topic!r} was deleted and created again; repeat the "
            "command"
        )
    return partition
