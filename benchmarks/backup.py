"""Compares ``ottla backup create`` and ``ottla restore`` with ``cp`` and ``sync`` of the same log.

    python -m benchmarks.backup --gb 10 --data /mnt/disk

One broker, with batches of 1 KB records. Every run is a whole process, including its start, and
begins with its input dropped from the page cache. The disk needs three times the size.
"""

import argparse
import asyncio
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks.machine import caption
from compat.checkout import commit_if_clean
from compat.installation import ROOT
from ottla.client import Admin, NewTopic
from ottla.client.admin.session import session_of
from ottla.common.record.builder import BatchBuilder
from ottla.testing.broker_process import BrokerProcess
from ottla.v1 import log_pb2

RECORD_BYTES: Final = 1_000
REQUEST_BYTES: Final = 4_000_000
OTTLA: Final = (sys.executable, "-m", "ottla")


async def _fill(address: str, size_bytes: int, partitions: int, batch_bytes: int) -> None:
    builder = BatchBuilder()
    for _ in range(max(1, batch_bytes // RECORD_BYTES)):
        builder.append(
            key=None, value=os.urandom(RECORD_BYTES), timestamp_ms=int(time.time() * 1e3)
        )
    batch = bytes(builder.build())
    batches = batch * (REQUEST_BYTES // len(batch))
    async with Admin(address) as admin:
        await admin.create_topics([NewTopic("web", partitions)])
        for number in range(size_bytes // len(batches)):
            part = {"topic": "web", "partition": number % partitions, "batches": batches}
            request = log_pb2.ProduceRequest(acks=-1, partitions=[part])
            response = await session_of(admin).call_any(lambda each: each.log.Produce, request)
            assert not response.partitions[0].error.code, response


def _drop_from_cache(directory: Path) -> None:
    os.sync()
    for path in directory.rglob("*.log"):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _run(command: Sequence[object], *, reads: Path) -> tuple[float, int]:
    """Return the seconds until the output is durable, and the peak memory in bytes."""
    _drop_from_cache(reads)
    began_s = time.monotonic()
    with subprocess.Popen([str(word) for word in command], stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        sys.exit(f"{command} failed")
    os.sync()
    return time.monotonic() - began_s, usage.ru_maxrss * 1024


def _round(home: Path, address: str) -> dict[str, tuple[float, int]]:
    data, backups, copy = home / "data", home / "backups", home / "copy"
    connect = ("--bootstrap", address)
    runs = {"cp and sync": _run(("cp", "-r", "--reflink=never", data, copy), reads=data)}
    shutil.rmtree(copy)
    runs["backup"] = _run((*OTTLA, "backup", "create", backups, *connect), reads=data)
    runs["backup, unchanged"] = _run((*OTTLA, "backup", "create", backups, *connect), reads=data)
    runs["verify"] = _run((*OTTLA, "backup", "verify", backups), reads=backups)
    runs["restore"] = _run((*OTTLA, "restore", backups, "--data", copy), reads=backups)
    shutil.rmtree(copy)
    as_topic = ("--topic", "web", "--as", "copy", *connect)
    runs["restore --topic"] = _run((*OTTLA, "restore", backups, *as_topic), reads=backups)
    subprocess.run(
        (*OTTLA, "topic", "delete", "copy", "--yes", *connect), check=True, capture_output=True
    )
    shutil.rmtree(backups)
    while any(data.rglob("copy-*")):
        time.sleep(0.1)
    return runs


def main() -> None:
    """Measure, and print the medians as a table for ``docs/benchmarks.md``."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gb", type=float, default=1.0, help="size of the topic (1)")
    parser.add_argument("--partitions", type=int, default=4, help="of the topic (4)")
    parser.add_argument("--batch-bytes", type=int, default=64_000, help="of a batch (64000)")
    parser.add_argument("--rounds", type=int, default=1, help="repetitions (1)")
    parser.add_argument("--data", type=Path, help="a directory on the disk to measure")
    options = parser.parse_args()
    size_bytes = int(options.gb * 1e9)
    with tempfile.TemporaryDirectory(prefix="ottla-backup-", dir=options.data) as name:
        home = Path(name)
        if shutil.disk_usage(home).free < 3.1 * size_bytes:
            sys.exit(f"{home} has no space for 3 times {options.gb:g} GB; lower --gb")
        arguments = ("--set", "log.segment.delete.delay.ms=0")
        with BrokerProcess(data_directory=home / "data", arguments=arguments) as broker:
            address = broker.grpc_address
            asyncio.run(_fill(address, size_bytes, options.partitions, options.batch_bytes))
            rounds = [_round(home, address) for _ in range(options.rounds)]
    seconds = {step: statistics.median(each[step][0] for each in rounds) for step in rounds[0]}
    print(f"| {options.gb:g} GB | time | speed | relative to `cp` | memory, at most |")
    print("| --- | --: | --: | --: | --: |")
    for step, took_s in seconds.items():
        print(
            f"| {step} | {took_s:.1f} s | {size_bytes / took_s / 1e6:,.0f} MB/s "
            f"| {seconds['cp and sync'] / took_s:.2f} "
            f"| {max(each[step][1] for each in rounds) / 2**20:.0f} MiB |"
        )
    print(f"\n{caption(commit_if_clean(ROOT))}")


if __name__ == "__main__":
    main()
