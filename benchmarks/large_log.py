"""Does the size of a log matter: to producers beside a reader, to a restart, to append and read?

One broker, one partition. Old data is dropped from the page cache before the reader and before a
restart. Append and read are timed on the log alone, in short turns with a small one, because a
client and a disk wander by more than the 10 % that are asked about.
"""

import os
import random
import shutil
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.batches import ready_made_batch
from benchmarks.load.tool import AT_ONCE, BULK, BenchmarkError, Load
from benchmarks.machine import BATCH_BYTES
from benchmarks.report import Figure, percentile
from benchmarks.sizes import Sizes
from benchmarks.storage import open_log
from benchmarks.systems.ottla_brokers import Ottla
from ottla.common.record.batch import split_batches
from ottla.model.ids import LeaderEpoch, Offset
from ottla.model.replacing import replace
from ottla.storage.log.log import PartitionLog

RECORD_BYTES: Final = 1_000
SMALL_BYTES: Final = 20_000_000
CALLS: Final = 200
"""Of each kind, to each log, in a round."""


def measure(directory: Path, sizes: Sizes) -> list[Figure]:
    """Fill the log once, and ask all three."""
    if shutil.disk_usage(directory).free < 1.2 * sizes.log_gb * 1e9:
        raise BenchmarkError(f"no room for {sizes.log_gb:g} GB; lower --log-gb, or choose --data")
    with Ottla(directory, 1) as broker, broker.topic(record_bytes=RECORD_BYTES) as plain:
        load = plain.using(BULK | {"batch.size": str(BATCH_BYTES)})
        records = load.produce(records=int(sizes.log_gb * 1e9 / RECORD_BYTES)).records
        (folder,) = broker.home.rglob(f"{load.topic}-0")
        restarts_s = []
        for _ in range(sizes.rounds):
            records += load.produce(records=records // 100 + 1).records  # something to recover
            broker.kill(0)
            _drop_from_cache(folder)
            began_s = time.monotonic()
            broker.start()
            records += load.produce(records=1).records
            restarts_s.append(time.monotonic() - began_s)
        beside_reader = _beside_reader(
            broker, partial(_reading, load, records, folder), folder, sizes
        )
        broker.kill(0)
        return [
            Figure(
                name=f"a log of {sizes.log_gb:g} GB: start after kill -9, until a write succeeds",
                unit="s",
                rounds=restarts_s,
                goal=5,
                lower_is_better=True,
            ),
            *_beside_small_log(folder, Offset(records), sizes),
            *beside_reader,
        ]


def _drop_from_cache(folder: Path) -> None:
    os.sync()
    for path in folder.glob("0*"):
        with suppress(FileNotFoundError), path.open("rb") as file:  # snapshots come and go
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextmanager
def _reading(load: Load, records: int, folder: Path, seconds: float) -> Iterator[list[float]]:
    """Read from the beginning meanwhile, again if it ends early; give the MB/s of each time."""
    reader = replace(load, niceness=19)  # a real one does not take the broker's cores
    is_over = threading.Event()
    rates: list[float] = []

    def read() -> None:
        while not (rates and is_over.is_set()):
            moved = reader.consume(records=records, seconds=seconds + 0.5)
            rates.append(moved.megabytes / moved.seconds)
            _drop_from_cache(folder)

    _drop_from_cache(folder)
    with ThreadPoolExecutor() as pool:
        reading = pool.submit(read)
        try:
            yield rates
        finally:
            is_over.set()
        reading.result()


@contextmanager
def _reading_files(folder: Path) -> Iterator[None]:
    """Have another process read the same files meanwhile, and do nothing with them."""
    _drop_from_cache(folder)
    files = sorted(folder.glob("*.log"))
    with subprocess.Popen(["cat", *files], stdout=subprocess.DEVNULL) as reader:
        try:
            yield
        finally:
            reader.kill()


def _beside_reader(broker: Ottla, reading: Callable, folder: Path, sizes: Sizes) -> list[Figure]:
    alone_ms, ratios, rates, limits = [], [], [], []
    with broker.topic() as plain:
        paced = partial(plain.using(AT_ONCE).latencies_ms, "paced", seconds=sizes.seconds, rate=500)
        for _ in range(sizes.rounds):
            alone_ms.append(percentile(paced(), 99))
            with reading(sizes.seconds) as read:
                ratios.append(percentile(paced(), 99) / alone_ms[-1])
            rates += read
            with _reading_files(folder):
                limits.append(percentile(paced(), 99) / alone_ms[-1])
    return [
        Figure(name="p99 of a producer of 500 records/s", unit="ms", rounds=alone_ms),
        Figure(
            name="... beside a reader of old data",
            unit="times as long",
            rounds=ratios,
            goal=1.5,
            lower_is_better=True,
        ),
        Figure(name="... who reads", unit="MB/s", rounds=rates),
        Figure(name="... beside `cat` of the same files", unit="times as long", rounds=limits),
    ]


def _beside_small_log(folder: Path, synced: Offset, sizes: Sizes) -> list[Figure]:
    batches = split_batches(ready_made_batch(batch_bytes=BATCH_BYTES, record_bytes=RECORD_BYTES)[0])
    now_ms = int(time.time() * 1e3)

    def append(log: PartitionLog, _: float = 0) -> None:
        log.append(batches, leader_epoch=LeaderEpoch(1_000), now_ms=now_ms)

    def read(log: PartitionLog, place: float) -> None:
        end = log.log_end_offset
        log.read(Offset(int(end * place)), max_bytes=BATCH_BYTES, end_offset=end)

    def small_log(directory: Path) -> PartitionLog:
        """Opened again, like the large one."""
        with closing(open_log(directory)) as log:
            while log.size_bytes < SMALL_BYTES:
                append(log)
        return open_log(directory, recovery_point=log.log_end_offset)

    appends, reads = [], []
    with closing(open_log(folder, recovery_point=synced)) as large:
        for _ in range(3 * sizes.rounds):
            with (
                tempfile.TemporaryDirectory(dir=folder.parent) as other,
                closing(small_log(Path(other))) as small,
            ):
                places = [random.random() for _ in range(CALLS)]
                _speed_share(read, large, small, places)  # into the page cache
                reads.append(_speed_share(read, large, small, places))
                appends.append(_speed_share(append, large, small, places))
    unit = "% of the speed at 20 MB"
    return [
        Figure(name="... append of 64 KiB", unit=unit, rounds=appends, goal=90),
        Figure(
            name="... read of 64 KiB anywhere, cached, after a restart",
            unit=unit,
            rounds=reads,
            goal=90,
        ),
    ]


def _speed_share(
    call: Callable[[PartitionLog, float], None],
    large: PartitionLog,
    small: PartitionLog,
    places: list[float],
) -> float:
    taken_s = {large: [], small: []}
    for place in places:
        for log in random.sample([large, small], 2):
            began_s = time.perf_counter()
            call(log, place)
            taken_s[log].append(time.perf_counter() - began_s)
    return 100 * statistics.median(taken_s[small]) / statistics.median(taken_s[large])
