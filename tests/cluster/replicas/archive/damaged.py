"""A leader whose archive has three levels of pages, and the ways in which a store harms objects."""

from itertools import count

from ottla.cluster.replicas.archive.failures import ReadFailures
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.repairer import Repairer
from ottla.common.record.batch import split_batches
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.common.runtime.objects import StoreError
from ottla.model.archive_repair import ArchiveCheck
from ottla.storage.chunks.manifest import chunk_at
from ottla.storage.chunks.names import parse_name
from tests.cluster.replicas.archive.archived import records_of
from tests.cluster.replicas.archive.keeping import DELAY_MS
from tests.cluster.replicas.archive.test_archiver import Archiving
from tests.cluster.world import START_MS
from tests.support.batches import batch

END = 27
"""Twelve chunks of two records, and one of an aborted transaction."""
ABORTED = range(24, END)

HARMS = {
    "delete": lambda bucket, name: bucket.lose(name),
    "damage": lambda bucket, name: bucket.damage(name),
    "deny": lambda bucket, name: bucket.deny(name),
    "truncate": lambda bucket, name: bucket.put(name, bucket.objects[name][:-1]),
    "empty": lambda bucket, name: bucket.put(name, b""),
}


def pair(offset, text=b"right", **options):
    values = (b"%s %03d" % (text, each) for each in (offset, offset + 1))
    return split_batches(batch(*values, **options))[0]


def records(*, end=END, without=()):
    return {n: b"right %03d" % n for n in range(end) if n not in ABORTED and n not in without}


class Damaged(Archiving):
    async def start(self):
        self._uniques = count()
        await super().start()
        await self.round()
        for chunks in (4, 1, 5, 2):
            await self.upload(chunks)
        marker = marker_batch(
            MarkerRecord(aborted=True, coordinator_epoch=0),
            producer_id=7,
            producer_epoch=0,
            timestamp_ms=START_MS,
        )
        aborted = pair(24, producer_id=7, producer_epoch=0, sequence=0, transactional=True)
        await self.write(aborted, marker)
        await self.round()
        await self.clean_up()
        assert (self.archived, self.root.height) == (range(END), 3)
        self.restart()

    def unique(self):
        return f"u{next(self._uniques)}"

    def restart(self):
        """Forget everything that the archive's parts have in memory."""
        self.keep_archive(self.bucket)
        self.make_archiver()
        self.failures = ReadFailures()
        self.repairer = Repairer(
            self.replicas,
            self.objects,
            self.archiver,
            self.failures,
            readers=self.readers,
            clock=self.clock,
            delay_ms=DELAY_MS,
        )

    async def upload(self, chunks=1):
        await self.write(*(pair(self.log_end() + 2 * n) for n in range(chunks)))
        await self.round()

    def empty_the_disk(self):
        self.partition().delete_records_before(END)

    def saved(self):
        return dict(self.bucket.objects), self.partition().archive, self.image.archive

    async def return_to(self, saved, *, objects=True):
        if objects:
            self.bucket.objects, self.bucket.denied = dict(saved[0]), set()
        await self.set_archive(saved[1])
        await self.publish(archive=saved[2])
        self.restart()

    @property
    def root(self):
        return self.partition().archive.manifest

    def path(self, name):
        return f"{self.objects.directory(self.partition())}/{name}"

    def chunk(self, offset):
        return next(each for each in self.stored(".log") if offset_of(each) == offset)

    def lose_pages(self):
        for name in self.stored(".page"):
            self.bucket.lose(name)

    async def check(self, **options):
        return await self.repairer.check(self.partition(), ArchiveCheck(**options))

    async def repair(self, **options):
        """Return the offsets that stay unreadable."""
        report = await self.check(repairs=True, **options)
        return [each.offsets for each in report.faults if not each.source]

    async def collect_all(self):
        await self.clean_up()
        await self.collect()

    async def read(self):
        """Return the records that a broker without caches reads, and the offsets that fail."""
        objects, partition = (
            ArchiveObjects(self.bucket.client(), self.metadata, self.clock),
            self.partition(),
        )
        found, failed = {}, []
        for offset in self.archived:
            try:
                chunk = await chunk_at(self.root, offset, objects.loader(partition))
                content = await objects.get(partition, chunk)
            except StoreError:
                failed.append(offset)
            else:
                found |= {
                    n: it for n, it in (records_of(content) if content else ()) if n == offset
                }
        return found, failed


def offset_of(name):
    return parse_name(name.split("/", 3)[3]).start_offset
