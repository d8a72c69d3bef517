"""An operator who deletes, recreates and restores one topic, and erases from each of that name.

After each erasure, every backup of that name is read as a restore would read it. A record is known
by its value, partition and offset, which a restore keeps.

``RestoreKeepsErased``  it has no record that was erased, and no earlier record of an erased key
``RestoreKeepsOthers``  it has every other record, and is in doubt only about a range of times
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import count
from math import inf
from typing import Final

from ottla.client.admin.erasures import start_erasure
from ottla.client.admin.values import NewTopic
from ottla.common.config.topic_settings import is_being_restored
from ottla.common.record.batch import RecordBatch
from ottla.common.record.records import Record
from ottla.controller.requests import DeleteTopics
from ottla.model.erasure_requests import ErasureRequest, OffsetRange
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.image import TopicImage
from ottla.model.replacing import replace
from ottla.replication.leader import ACKS_ALL
from ottla.storage.chunks.batches import batches_in
from ottla.tools.backup.errors import DoubtfulErasureError
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.restore_erasures import Decisions
from ottla.tools.backup.restore_topic import restore_topic
from ottla.tools.backup.selection import Selection
from ottla.v1.log_pb2 import ProduceRequest
from simulation.checks.checker import read_whole_log
from simulation.checks.erasures import Erasures, Requested, records_in
from simulation.checks.restored import KEEP_RECORDS, Source
from simulation.checks.watcher import REUSED_NAME
from simulation.workloads.erasure_backups import ErasureBackups
from simulation.workloads.workload import Site
from simulation.world import Violation

PARTITIONS: Final = 2
KEYS: Final = (b"ann", b"bob", b"cy", b"dee")
ROUNDS: Final = range(2, 7)
"""At least so many complete, and at most so many begin, so that every lineage is recorded whole."""

type _Placed = tuple[int, Record]
"""A record with its partition."""


@dataclass(slots=True)
class _Erased:
    request: Requested
    found: set[_Placed]
    """The matching records that the topic had committed before the request."""
    backups: Sequence[int]
    """Those that existed then."""
    written_before: float = inf
    """How many records had been sent when it was confirmed."""

    def must_lack(self, placed: _Placed, backup: int) -> bool:
        is_earlier = self.request.is_by_keys_alone and backup in self.backups
        is_confirmed = self.written_before < inf
        return is_confirmed and (placed in self.found or (is_earlier and self._selects(placed)))

    def may_lack(self, placed: _Placed) -> bool:
        if self.request.request.offsets is not None:
            return placed in self.found
        return self._selects(placed) and int(placed[1].value or b"") < self.written_before

    def _selects(self, placed: _Placed) -> bool:
        return self.request.selects(TopicPartition(REUSED_NAME, placed[0]), placed[1])


class NamesakeBackups(ErasureBackups):
    """See the module."""

    def __init__(
        self, site: Site, source: Source, judge: Erasures, partitions: Sequence[TopicPartition]
    ) -> None:
        super().__init__(site, source, judge, partitions)
        self._written = 0
        self._first_ms = self.clock.wall_ms()
        self._erased: list[_Erased] = []
        self._completed = 0

    @property
    def _topic(self) -> TopicImage | None:
        return self._source.plan.invariants.image.topics.get(REUSED_NAME)

    async def live(self) -> None:
        for begun in count():
            while begun >= ROUNDS[-1] and not self.ending:
                await self._pause()
            if self.ending and self._completed >= ROUNDS[0]:
                break
            try:
                await self._round()
            except OttlaError as error:
                self._failed("failed rounds with namesakes", error)
            await self._pause()
        while not await self._store_erasures():
            await self.wait(50, 200)

    async def _round(self) -> None:
        if self._topic is None or is_being_restored(self._topic.configs):
            await self._replace(restores=False)
        await self._write()
        if not await self._back_up():
            return
        if self.world.chance(1 / 2):
            await self._write()
        if self.world.chance(5 / 6):
            await self._replace(restores=self.world.chance(2 / 3))
            await self._write()
        await self._erase()
        if await self._store_erasures():
            for number in self._backups():
                self._check(number)
            self._completed += 1

    def _backups(self) -> list[int]:
        manifests = self._store.newest_first()
        return [each.number for each in manifests if each.topic(REUSED_NAME) and not each.gaps()]

    async def _replace(self, *, restores: bool) -> None:
        """Requests name the topic by its id, because they may arrive late."""
        while (topic := self._topic) is not None:
            process = self._source.plan.machines[self.any_broker()].process
            if process is not None and process.is_serving:
                process.submit(DeleteTopics(topic_ids=(topic.topic_id,)))
            await self.wait(50, 300)
        if restores and (numbers := self._backups()) and await self._store_erasures():
            selection = self._selection(self.world.random.choice(numbers))
            await restore_topic(self._admin, selection, REUSED_NAME, advance=lambda *_: None)
            self.world.counts["restored namesakes"] += 1
        else:
            wanted = NewTopic(REUSED_NAME, PARTITIONS, min(3, len(self._brokers)), KEEP_RECORDS)
            await self._admin.create_topics([wanted])
            self.world.counts["recreated namesakes"] += 1

    async def _write(self) -> None:
        leaders = Leaders(self._admin)
        for number in range(PARTITIONS):
            request = ProduceRequest(acks=ACKS_ALL, timeout_ms=1_000)
            records = request.partitions.add(topic=REUSED_NAME, partition=number).records
            for serial in range(self._written, self._written + self.world.between(2, 5)):
                key, time_ms = self.world.random.choice(KEYS), self._first_ms + serial
                records.add(key=key, value=b"%d" % serial, timestamp_ms=time_ms)
            self._written += len(records)
            send = partial(
                leaders.session.call_at, method=lambda to: to.log.Produce, request=request
            )
            await leaders.call(TopicPartition(REUSED_NAME, number), send)

    async def _erase(self) -> None:
        if (topic := self._topic) is None or is_being_restored(topic.configs):
            return
        if not (present := self._committed_in(topic)):
            return
        request = Requested(self._draw(topic, present))
        found = {it for it in present if request.selects(TopicPartition(topic.name, it[0]), it[1])}
        self._erased.append(erased := _Erased(request, found, self._backups()))
        self.note(f"requests {request.request}, with keys {request.request.keys}")
        await start_erasure(self._admin, request.request)
        erased.written_before = self._written
        self.world.counts["erasures of namesakes"] += 1

    def _committed_in(self, topic: TopicImage) -> set[_Placed]:
        """Return nothing unless every partition has a running leader."""
        present: set[_Placed] = set()
        for number, image in enumerate(topic.partitions):
            machines = [each for each in self._source.plan.machines if each.id == image.leader]
            process = machines[0].process if machines else None
            hosted = process and process.partition(TopicPartition(topic.name, number))
            if not hosted or hosted.topic_id != topic.topic_id:
                return set()
            placed = _placed(number, read_whole_log(hosted.log))
            present |= {each for each in placed if each[1].offset < hosted.high_watermark}
        return present

    def _draw(self, topic: TopicImage, present: set[_Placed]) -> ErasureRequest:
        world = self.world
        partition, record = world.random.choice(sorted(present, key=lambda it: (it[0], it[1][0])))
        request = ErasureRequest(
            erasure_id=f"namesake{len(self._erased)}",
            topics=(topic.name,),
            topic_ids=(topic.topic_id,),
        )
        conditions = world.random.choice(("k", "t", "o", "ko", "to", "ko", "to"))
        if "k" in conditions:
            request = replace(request, keys=(record.key or b"",))
        if "t" in conditions:
            from_ms = self._first_ms + world.random.choice((0, world.between(0, self._written - 1)))
            request = replace(request, from_ms=from_ms, until_ms=self._first_ms + self._written)
        if "o" in conditions:
            start = world.random.choice((0, 0, world.between(0, record.offset)))
            some = OffsetRange(
                partition=partition, start_offset=start, end_offset=record.offset + 1
            )
            request = replace(request, offsets=(some,))
        return request

    def _selection(self, number: int, skipped: frozenset[str] = frozenset()) -> Selection:
        selection = self.selection_type(self._store, number=number, topic=REUSED_NAME)
        selection.decide_erasures(Decisions(skipped=skipped))
        try:
            selection.check_erasures()
        except DoubtfulErasureError as error:
            requests = (each.request.request for each in self._erased)
            times = {it.erasure_id for it in requests if it.keys is None and it.offsets is None}
            if skipped or not times.issuperset(error.erasure_ids):
                raise Violation("RestoreKeepsOthers", f"of backup {number}: {error}") from error
            return self._selection(number, frozenset(error.erasure_ids))
        return selection

    def _check(self, number: int) -> None:
        selection = self._selection(number)
        for index, partition in enumerate(selection.topics[0].partitions):
            contents = (self._store.read(chunk.file) for chunk in partition.chunks)
            stored = _placed(index, (batch for each in contents for batch in batches_in(each)))
            with self._store.threads(1, "reader") as reader:
                batches = selection.committed(partition, selection.cut(partition), reader)
                restored = _placed(index, batches)
            for placed in sorted(stored, key=lambda each: each[1].offset):
                what = f"{placed[1]} of {REUSED_NAME}-{index} in backup {number}"
                if placed not in restored:
                    if not any(each.may_lack(placed) for each in self._erased):
                        raise Violation("RestoreKeepsOthers", f"a restore lacks {what}")
                    self.world.counts["records erased from namesakes"] += 1
                elif any(each.must_lack(placed, number) for each in self._erased):
                    raise Violation("RestoreKeepsErased", f"a restore has {what}")


def _placed(partition: int, batches: Iterable[RecordBatch]) -> set[_Placed]:
    return {(partition, record._replace(headers=())) for record in records_in(batches)}
