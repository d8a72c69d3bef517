"""One ``ottla mirror run`` copies a topic of another cluster throughout, and is never restarted."""

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from ottla.client import NewTopic, blocking
from ottla.model.limits import MIB
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak.deployment import SHORTENED
from tests.checks.soak.ledger import Ledger, SoakError

MIRRORED_TOPIC: Final = "shop-mirrored"


class Mirroring(NamedTuple):
    source: str
    """The source's address, for ``ottla.client``."""
    process: subprocess.Popen[bytes]

    def require_running(self) -> None:
        if (status := self.process.poll()) is not None:
            raise SoakError(f"the mirror has exited with status {status}")


class MirroredLedger(Ledger):
    """The source has one partition and no faults, so a record's offset there is its number."""

    def receive(self, value: bytes, partition: int, offset: int) -> None:
        super().receive(value, partition, offset)
        if not value.startswith(b"%d:" % offset):
            raise SoakError(f"{self.topic}: record {value[:12]!r} was copied to offset {offset}")


@contextmanager
def mirroring(connection: Sequence[object], log: Path) -> Iterator[Mirroring]:
    """Start the source, and a mirror into the cluster that the flags of ``connection`` reach."""
    with ClusterProcesses(size=1, settings=SHORTENED) as source, log.open("ab") as output:
        topic = NewTopic(MIRRORED_TOPIC, 1, configs={"retention.bytes": str(2 * MIB)})
        with blocking.Admin(source.bootstrap) as admin:
            admin.create_topics([topic])
        command = ("mirror", "run", "--from", f"kafka://{source.kafka_bootstrap}", *connection)
        with subprocess.Popen(
            [sys.executable, "-m", "ottla", *map(str, command)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        ) as process:
            try:
                yield Mirroring(source.bootstrap, process)
            finally:
                process.kill()
