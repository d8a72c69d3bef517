"""A topic is deleted by mistake, and restored while a producer keeps writing to it.

The operator's restores are interrupted at random, and repeated until one completes.

``RestoredIsTheLog``   the topic begins with the backup's records, at their offsets
``InterimIsKept``      it also has every record that was acknowledged after the deletion
"""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.values import NewTopic
from ottla.common.config.topic_settings import replaced_ids
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.controller.requests import DeleteTopics
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.image import TopicImage
from ottla.replication.leader import ACKS_ALL
from ottla.tools.backup import interim
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.restore_deleted import restore_deleted
from ottla.tools.backup.selection import Selection
from ottla.v1.log_pb2 import ProduceRequest
from simulation.checks.watcher import REUSED_NAME
from simulation.workloads.clients.admin_client import SimulatedAdmin
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

PARTITIONS: Final = 2
INTERRUPTED_AFTER_MS: Final = (10, 500)
INTERRUPTIONS_MAX: Final = 3


class Writer(CoroutineClient):
    """Writes to the topic, and recreates it like a producer with automatic creation."""

    def __init__(self, site: Site, plan: Plan) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._admin = SimulatedAdmin(site.network, self, site.brokers)
        self._plan = plan
        self.deleted_id: TopicId | None = None
        self.interim: set[bytes] = set()
        """The acknowledged values that were sent after all brokers had deleted that topic."""

    @property
    def topic(self) -> TopicImage | None:
        """The topic that has the name now."""
        return self._plan.invariants.image.topics.get(REUSED_NAME)

    async def live(self) -> None:
        for serial in count():
            await self.wait(1, 300 if self.deleted_id is None else 20)
            if self.ending:
                return
            with suppress(OttlaError):
                if (topic := self.topic) is not None:
                    await self._write(b"%d:%d" % (self.number, serial), len(topic.partitions))
                else:
                    partitions = PARTITIONS if self.deleted_id is None else 1
                    await self._admin.create_topics(
                        [NewTopic(REUSED_NAME, partitions, len(self._brokers))]
                    )

    async def _write(self, value: bytes, partitions: int) -> None:
        is_interim = self.deleted_id is not None and not any(
            self.deleted_id in each.process.broker.wired.control.machine.image.topic_names
            for each in self._plan.machines
            if each.process is not None and each.process.is_serving
        )
        leaders, request = Leaders(self._admin), ProduceRequest(acks=ACKS_ALL, timeout_ms=1_000)
        partition = TopicPartition(REUSED_NAME, self.world.random.randrange(partitions))
        request.partitions.add(**partition._asdict()).records.add(key=value, value=value)
        send = partial(leaders.session.call_at, method=lambda to: to.log.Produce, request=request)
        response = await leaders.call(partition, send)
        if is_interim and not response.partitions[0].error.code:
            self.interim.add(value)


class Mistake:
    """The operator's part."""

    def __init__(self, operator: CoroutineClient, admin: Admin, plan: Plan, writer: Writer) -> None:
        self._operator = operator
        self._admin = admin
        self._plan = plan
        self._writer = writer

    async def make_and_repair(
        self, selection: Selection, failed: Callable[[str, OttlaError], None]
    ) -> None:
        """Delete the topic of a backup, restore it, and check the result."""
        operator, writer = self._operator, self._writer
        writer.deleted_id = deleted_id = TopicId(selection.topics[0].topic_id)
        while deleted_id in self._plan.invariants.image.topic_names:
            process = self._plan.machines[operator.any_broker()].process
            if process is not None and process.is_serving:
                process.submit(DeleteTopics(topic_ids=(deleted_id,)))
            await operator.wait(50, 300)
        await operator.wait(1, 1_000)
        await self._restore(selection, failed)
        writer.ending = True
        while not writer.has_ended:
            await operator.wait(20, 100)
        logs = [await self._read(TopicPartition(REUSED_NAME, each)) for each in range(PARTITIONS)]
        _check(selection, logs, writer.interim)
        operator.world.counts["restored deleted topics"] += 1
        operator.world.counts["interim records"] += len(writer.interim)

    async def _restore(
        self, selection: Selection, failed: Callable[[str, OttlaError], None]
    ) -> None:
        world = self._operator.world
        interruptions = world.between(0, INTERRUPTIONS_MAX)
        while not _is_restored(self._writer.topic):
            limit_s = world.between(*INTERRUPTED_AFTER_MS) / 1000 if interruptions > 0 else None
            interruptions -= 1
            try:
                async with asyncio.timeout(limit_s):
                    await restore_deleted(self._admin, selection, advance=lambda *_: None)
            except TimeoutError:
                world.counts["interrupted restores"] += 1
            except OttlaError as error:
                failed("failed restores", error)
            await self._operator.wait(100, 500)

    async def _read(self, partition: TopicPartition) -> list[Record]:
        while True:
            with suppress(OttlaError):
                leaders = Leaders(self._admin)
                pieces = interim.read(leaders, partition, await interim.bounds(leaders, partition))
                return _records_in([each async for batches, _ in pieces for each in batches])
            await self._operator.wait(100, 500)


def _is_restored(topic: TopicImage | None) -> bool:
    if topic is None:
        return False
    return len(topic.partitions) == PARTITIONS and not replaced_ids(topic.configs)


def _records_in(batches: Iterable[RecordBatch]) -> list[Record]:
    return [record for batch in batches for record in iterate_records(batch)]


def _check(selection: Selection, logs: Sequence[list[Record]], acknowledged: set[bytes]) -> None:
    for backup, log in zip(selection.topics[0].partitions, logs, strict=True):
        with selection.store.threads(1, "reader") as reader:
            wanted = _records_in(selection.committed(backup, selection.cut(backup), reader))
        if log[: len(wanted)] != wanted:
            raise Violation("RestoredIsTheLog", f"{REUSED_NAME} has {log}, not first {wanted}")
    if lost := acknowledged - {record.value for log in logs for record in log}:
        raise Violation("InterimIsKept", f"{REUSED_NAME} lacks {sorted(lost)}")
