"""Old records and backups in a bucket. A broker, the store and then the whole cluster are killed.

    make demo-archive

Every acknowledged record must be read back at its offset, before and after the restore from the
backups. Then these are lost too, and every archived record must return from the archive alone.
"""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

from compat.object_stores import CLOUD_VARIABLES, SeaweedFs
from compat.polling import holds_within
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.common.runtime.stores import open_blocking_store
from ottla.model.wording import as_size
from ottla.testing.cluster_processes import ClusterProcesses

OTTLA = (sys.executable, "-m", "ottla")
TOPIC, PARTITIONS = "events", 3
RECORDS_PER_STEP, RECORD_BYTES = 20_000, 1_000
SEGMENT_BYTES = 1 << 20
PATIENCE_S = 180
CONFIGS = {
    "remote.storage.enable": "true",
    "local.retention.bytes": str(SEGMENT_BYTES),
    "segment.bytes": str(SEGMENT_BYTES),
    "min.insync.replicas": "2",
}

Ledger = dict[tuple[int, int], int]
"""The number of the record that was acknowledged at each partition and offset."""


def value_of(number: int) -> bytes:
    """Return a record's value, which does not compress."""
    return random.Random(number).randbytes(RECORD_BYTES)


def write(bootstrap: str, ledger: Ledger) -> None:
    """Write the next records, and note where they were acknowledged."""
    numbers = range(len(ledger), len(ledger) + RECORDS_PER_STEP)
    with Producer(bootstrap) as producer:
        sent = [producer.send(TOPIC, value_of(each), key=b"%d" % each) for each in numbers]
        for number, handle in zip(numbers, sent, strict=True):
            stored = handle.result()
            ledger[stored.partition, stored.offset] = number


def check(bootstrap: str, ledger: Ledger) -> None:
    """Read the whole topic, and exit unless it has exactly the acknowledged records."""
    missing, deadline_s = dict(ledger), time.monotonic() + PATIENCE_S
    with Consumer(TOPIC, bootstrap_servers=bootstrap, auto_offset_reset="earliest") as consumer:
        while missing and time.monotonic() < deadline_s:
            for records in consumer.getmany(timeout_ms=500).values():
                for record in records:
                    number = missing.pop((record.partition, record.offset), -1)
                    if (record.key, record.value) != (b"%d" % number, value_of(number)):
                        sys.exit(f"offset {record.offset} of {TOPIC}-{record.partition} is wrong")
        if missing or any(consumer.lag().values()):
            sys.exit(f"{len(missing):,} records are missing, or there are too many")
    print(f"   all {len(ledger):,} records are unchanged, at their offsets")


def wait_until(is_reached: Callable[[], bool], what: str) -> None:
    """Exit if it takes too long."""
    if not holds_within(is_reached, PATIENCE_S, interval_s=0.5):
        sys.exit(f"timed out waiting until {what}")


def partitions(bootstrap: str) -> list[dict[str, Any]]:
    """Describe the topic's partitions."""
    command = [*OTTLA, "topic", "describe", TOPIC, "--json", "--bootstrap", bootstrap]
    (topic,) = json.loads(subprocess.check_output(command))
    return list(topic["partitions"])


def local_bytes(bootstrap: str) -> int:
    """Return the size of the topic on its leaders' disks."""
    return sum(each["size_bytes"] for each in partitions(bootstrap))


def delete_objects(url: str) -> None:
    """Delete everything below a URL."""
    objects = open_blocking_store(url)
    objects.delete([each.name for each in objects.list()])


def show_archived(bootstrap: str, url: str) -> None:
    """Wait until the disks have only the local retention, and print both sizes."""
    local_max = PARTITIONS * 3 * SEGMENT_BYTES
    wait_until(lambda: local_bytes(bootstrap) <= local_max, "old records are archived")
    archived = sum(each.size_bytes for each in open_blocking_store(url).list())
    print(f"   {as_size(local_bytes(bootstrap))} on each disk, {as_size(archived)} in the archive")


def newest_backup_s(log: Path) -> float:
    """Return the time that the newest backup reaches, from the backup command's output."""
    lines = [line for line in log.read_text().splitlines(keepends=True) if line.endswith("}\n")]
    return datetime.fromisoformat(json.loads(lines[-1])["time"]).timestamp() if lines else 0


@contextmanager
def continuous_backups(url: str, bootstrap: str, log: Path) -> Iterator[None]:
    """Run the backup command, and kill it with the cluster."""
    command = [*OTTLA, "backup", "create", url, "--every=2s", "--keep=3", "--json"]
    with (
        log.open("wb") as output,
        subprocess.Popen([*command, "--bootstrap", bootstrap], stdout=output) as process,
    ):
        try:
            yield
        finally:
            process.kill()


def cluster_in(directory: Path, archive: str) -> ClusterProcesses:
    """Return three brokers that look for old segments every second."""
    settings = {"archive.location": archive, "log.retention.check.interval.ms": "1000"}
    return ClusterProcesses(data_directory=directory, settings=settings)


def use_and_lose_a_cluster(directory: Path, store: SeaweedFs) -> Ledger:
    """Write through failures, and return what was acknowledged."""
    ledger: Ledger = {}
    archive, log = store.url("archive"), directory / "backups.log"
    with (
        cluster_in(directory / "source", archive) as cluster,
        continuous_backups(store.url("backups"), bootstrap := cluster.bootstrap, log),
    ):
        with Admin(bootstrap) as admin:
            admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3, CONFIGS)])
        print("1. Writing to three brokers, with an archive and a backup every two seconds")
        write(bootstrap, ledger)
        show_archived(bootstrap, archive)

        print("2. Killing a broker, and writing")
        cluster.brokers[0].kill()
        write(bootstrap, ledger)
        show_archived(bootstrap, archive)
        cluster.brokers[0].start()

        print("3. Killing the store, and writing")
        store.kill()
        write(bootstrap, ledger)
        written_s = time.time()
        print(f"   {as_size(local_bytes(bootstrap))} on each disk: nothing unarchived is deleted")

        print("4. Restarting the store")
        store.start()
        show_archived(bootstrap, archive)
        check(bootstrap, ledger)
        wait_until(lambda: newest_backup_s(log) >= written_s, "a backup has the last record")

        print("5. Killing all brokers, and deleting their disks and their archive")
        cluster.kill()
    shutil.rmtree(directory / "source")
    delete_objects(archive)
    return ledger


def restore(directory: Path, store: SeaweedFs, ledger: Ledger) -> list[int]:
    """Restore the cluster from the backups, and lose it; return where its archives end."""
    print("6. Restoring the cluster from the bucket", flush=True)
    archive, data = store.url("restored"), directory / "restored"
    command = [*OTTLA, "restore", store.url("backups"), "--data", data, "--archive", archive]
    restored = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True)
    print("  ", restored.stdout.splitlines()[0])
    with cluster_in(data, archive) as cluster:
        check(cluster.bootstrap, ledger)
        show_archived(cluster.bootstrap, archive)

        print("7. Killing all brokers, and deleting their disks and the backups")
        archived = [each["archive"]["end_offset"] for each in partitions(cluster.bootstrap)]
        cluster.kill()
    shutil.rmtree(data)
    delete_objects(store.url("backups"))
    return archived


def recover(directory: Path, store: SeaweedFs, ledger: Ledger, archived: list[int]) -> None:
    """Restore the cluster from nothing but its archive, at least up to the ``archived`` offsets."""
    print("8. Restoring the cluster from its archive alone", flush=True)
    archive, data = store.url("restored"), directory / "recovered"
    command = [*OTTLA, "restore", archive, "--data", data, "--archive", archive, "--yes"]
    printed = subprocess.check_output(command, text=True)
    print(textwrap.indent(printed.partition("Start it")[0], "   "), end="")
    ends = [int(each) for each in re.findall(r"from offset (\d+)", printed)]
    if any(end < wanted for end, wanted in zip(ends, archived, strict=True)):
        sys.exit(f"the partitions end at {ends}, but were archived up to {archived}")
    with cluster_in(data, archive) as cluster:
        check(cluster.bootstrap, {at: n for at, n in ledger.items() if at[1] < ends[at[0]]})


def main() -> None:
    """Run the demonstration."""
    with (
        tempfile.TemporaryDirectory(prefix="ottla-archive-") as name,
        SeaweedFs(Path(name) / "store") as store,
    ):
        for variable in [each for each in os.environ if each.startswith(CLOUD_VARIABLES)]:
            del os.environ[variable]
        os.environ.update(store.environment)
        print(f"SeaweedFS serves S3 at {store.endpoint}")
        ledger = use_and_lose_a_cluster(Path(name), store)
        archived = restore(Path(name), store, ledger)
        recover(Path(name), store, ledger, archived)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("\ninterrupted; the brokers, the store and their data are gone")
