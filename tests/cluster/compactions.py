"""Compaction of the logs of a :class:`tests.cluster.world.World`, without a process of its own."""

from collections.abc import AsyncGenerator, Callable
from pathlib import Path

from ottla.cluster.replicas.compaction.compactor import Compactor
from ottla.cluster.replicas.compaction.messages import (
    CompactionJob,
    JobStarved,
    Report,
    decode_job,
    decode_report,
    encode_job,
    encode_report,
)
from ottla.cluster.replicas.compaction.worker import work
from ottla.common.config.brokers.compaction_settings import CompactorConfig
from ottla.common.record.batch import RecordBatch, restamped
from ottla.common.runtime.files import FileSystem
from ottla.storage.compaction.rules import CompactionRules, SegmentToCompact
from ottla.storage.compaction.space import AskForSpace
from tests.cluster.world import START_MS, World
from tests.storage.compacting import keyed, records_in

MIB = 1 << 20
LARGE = b"v" * 600_000
LOG = f"{0:020d}.log"
CONFIG = CompactorConfig(
    is_enabled=True, backoff_ms=1, key_bytes_max=1 << 20, bytes_per_second=1e300
)


class CompactionsHere:
    """Does the work in this process; messages go through the pipe's format."""

    def __init__(self, file_system: FileSystem) -> None:
        self._file_system = file_system
        self.between: Callable[[Report], None] = lambda _: None
        """Called before each report arrives."""
        self.is_starved = False
        """Whether others leave no processor to what gives way."""
        self.gave_way: list[bool] = []
        self.stops = 0

    async def run(self, job: CompactionJob, ask: AskForSpace) -> AsyncGenerator[Report]:
        sent = decode_job(encode_job(job))
        assert sent == job
        self.gave_way.append(sent.gives_way)

        if self.is_starved and sent.gives_way:
            yield JobStarved()
            return
        for report in work(sent, file_system=self._file_system, has_read=lambda _: None, ask=ask):
            self.between(report)
            yield decode_report(encode_report(report))

    async def stop(self) -> None:
        self.stops += 1


def compactor_of(
    world: World, compactions: CompactionsHere | None = None, config: CompactorConfig = CONFIG
) -> Compactor:
    """Make what compacts the logs of ``world``."""
    return Compactor(
        world.replicas,
        logs=world.logs,
        directory=world.directory,
        compactions=compactions or CompactionsHere(world.disk),
        file_system=world.disk,
        clock=world.clock,
        log_thread=world.log_thread,
        config=lambda: config,
        instruments=world.counted,
    )


def large(key: bytes, *, deletes: bool = False) -> RecordBatch:
    return keyed((key, None if deletes else LARGE), at_ms=START_MS)


async def fill(world: World, *keys: bytes, **settings: str) -> None:
    """Make a compacted topic whose segments hold one batch each."""
    await world.create_topic(
        "table", segment_bytes=str(MIB), **{"cleanup_policy": "compact", **settings}
    )
    await fill_more(world, *keys)


async def fill_more(world: World, *keys: bytes) -> None:
    for key in keys:
        await world.appended(bytes(large(key).view), name="table")


def keys_in(world: World) -> list[tuple[int, bytes | None]]:
    return [(offset, key) for offset, key, _ in records_in(world.partition("table").log)]


def job_in(
    directory: Path, *, next_offset: int = 3, gives_way: bool = False, keys=(b"a",) * 3
) -> CompactionJob:
    """Write a segment with three records, and say what to do with it."""
    content = b""
    for offset, key in enumerate(keys):
        batch = keyed((key, b"%d" % offset))
        content += b"".join(restamped(batch, base_offset=offset, leader_epoch=1))
    (directory / LOG).write_bytes(content)
    segment = SegmentToCompact(base_offset=0, next_offset=next_offset, size_bytes=len(content))
    return CompactionJob(
        directory=str(directory),
        rules=CompactionRules(now_ms=0, delete_retention_ms=0),
        start_offset=0,
        groups=((segment,),),
        key_bytes_max=1,
        index_interval_bytes=4096,
        bytes_per_second=1e300,
        gives_way=gives_way,
    )
