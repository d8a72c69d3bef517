"""A leader whose archive has the records of several customers, and the parts that erase them."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from ottla.cluster.replicas.archive.cache import ChunkCache
from ottla.cluster.replicas.archive.erasing import ArchiveErasing
from ottla.cluster.replicas.archive.holdings import ArchiveHoldings
from ottla.cluster.replicas.archive.reader import ArchiveReader
from ottla.common.record.batch import split_batches
from tests.cluster.replicas.archive.damaged import Damaged
from tests.cluster.replicas.archive.keeping import DELAY_MS
from tests.cluster.replicas.archive.test_archiver import Archiving
from tests.cluster.world import until
from tests.support.erasure_values import erasure_of, keyed

KEYS = [b"ann", b"bob", b"cy", b"cy", b"ann", b"ann", b"bob", b"ann", b"cy", b"bob"]
"""By offset; each chunk has two records."""


def value(offset, key):
    return b"secret of %s at %d" % (key, offset)


def without(*keys):
    return {n: value(n, key) for n, key in enumerate(KEYS) if key not in keys}


class Erased(Damaged):
    async def start(self):
        self._uniques = iter(range(10**6))
        await Archiving.start(self)
        await self.round()
        await self.write_keys(*KEYS)
        await self.round()
        await self.clean_up()
        self.restart()

    def restart(self):
        super().restart()
        self.erasing = ArchiveErasing(
            self.replicas,
            self.objects,
            self.archiver,
            self.collector,
            metadata=self.metadata,
            clock=self.clock,
        )
        self.chunk_cache = ChunkCache(
            self.objects,
            directory=self.directory,
            file_system=self.disk,
            threads=lambda: ThreadPoolExecutor(1),
            clock=self.clock,
            instruments=self.counted,
            bytes_max=1 << 20,
            in_memory_bytes_max=0,
        )
        self.reader = ArchiveReader(self.chunk_cache, self.clock)
        self._tasks.append(asyncio.create_task(self.reader.run()))
        self._holdings = ArchiveHoldings(
            self.replicas, self.chunk_cache, self.erasing, self.metadata
        )

    async def write_keys(self, *keys):
        first = self.log_end()
        records = [(key, value(first + n, key)) for n, key in enumerate(keys)]
        pairs = (records[n : n + 2] for n in range(0, len(records), 2))
        await self.write(*(split_batches(keyed(*pair))[0] for pair in pairs))

    async def erase(self, *keys, **options):
        topic = self.image.topics["web"]
        name = f"e{len(self.image.erasures)}"
        erasure = erasure_of(name, topic, keys, **{"end_offset": self.log_end(), **options})
        await self.publish(erasures=(*self.image.erasures, erasure))

    async def scan(self):
        while await self.erasing.run_due():
            pass

    async def work(self, delays=4):
        """Run all parts for some of the collector's delays."""
        await self.allow_deletion()
        for _ in range(2 * delays):
            await self.round()
            await self.scan()
            await self.erasing.sweep_due()
            await self.collect(DELAY_MS // 2)

    async def holdings(self):
        await until(lambda: not self.chunk_cache.has_old_files)
        return list(await self._holdings(self.image.erasures))

    def has(self, key):
        return any(key in bytes(content) for content in self.bucket.objects.values())
