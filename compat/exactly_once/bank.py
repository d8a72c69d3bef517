"""Money is moved between accounts, as :mod:`compat.exactly_once.transfers` describes.

A reader of committed records looks again and again, while programs and brokers are killed. The
markers of a transaction are written one after another, so it may see one half first; then the other
must follow. At the end another reader reads everything.
"""

import random
import time
from collections.abc import Collection
from contextlib import closing
from dataclasses import dataclass, field
from typing import Final

import confluent_kafka
from confluent_kafka import TopicPartition

from compat.exactly_once.programs import Programs, hurt
from compat.exactly_once.transfers import Transfers, acknowledged
from ottla.testing.cluster_processes import ClusterProcesses
from simulation.checks.guarantees import LAST_READER

ACCOUNTS: Final = 12
PARTITIONS: Final = 6
SECONDS_BETWEEN_KILLS: Final = (1.0, 4.0)
READ_WITHIN_S: Final = 60.0


class NotReadError(Exception):
    """What was committed did not come in time, or not whole."""


@dataclass(slots=True)
class Reader:
    """Reads committed records of all partitions."""

    bootstrap: str
    topic: str
    transfers: Transfers
    name: str = "reader"
    _next: dict[int, int] = field(default_factory=lambda: dict.fromkeys(range(PARTITIONS), 0))
    """Offset by partition."""
    _consumer: confluent_kafka.Consumer = field(init=False)

    def __post_init__(self) -> None:
        self._consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": self.bootstrap,
                "group.id": "nobody",
                "enable.auto.commit": False,
                "enable.partition.eof": True,
                "isolation.level": "read_committed",
                "reconnect.backoff.max.ms": 1000,
                "log_level": 0,
            }
        )

    def look(self, expected: Collection[str] = ()) -> None:
        """Read every partition to its end, and until what was seen or expected is whole."""
        # The client tells once that it has come to an end; so it begins anew where it was.
        self._consumer.assign([TopicPartition(self.topic, *each) for each in self._next.items()])
        unread = set(range(PARTITIONS))
        deadline_s = time.monotonic() + READ_WITHIN_S
        while unread:
            self._read(deadline_s, unread)
        awaited = self.transfers.seen(self.name).union(expected)
        while awaited := self.transfers.awaited(self.name, awaited):
            self._read(deadline_s, unread, awaited)

    def close(self) -> None:
        """Read no more."""
        self._consumer.close()

    def _read(self, deadline_s: float, unread: set[int], awaited: Collection[str] = ()) -> None:
        if time.monotonic() > deadline_s:
            what = f"partitions {sorted(unread)}" if unread else f"transfers {sorted(awaited)}"
            raise NotReadError(f"{self.name}: {what} did not come in time")
        for message in self._consumer.consume(10_000, 0.2):
            error, partition, offset = message.error(), message.partition(), message.offset()
            assert partition is not None
            if error is None:
                assert offset is not None
                self.transfers.read(self.name, partition, offset, message.value() or b"")
                self._next[partition] = offset + 1
            elif error.code() == confluent_kafka.KafkaError._PARTITION_EOF:  # noqa: SLF001
                unread.discard(partition)


def move_money(
    *,
    bootstrap: str,
    cluster: ClusterProcesses | None,
    programs: Programs,
    topic: str,
    kills: int,
    draw: random.Random,
) -> str:
    """Have money moved while programs and brokers are killed; return what was wrong, or nothing."""
    transfers = Transfers(PARTITIONS)
    try:
        with closing(Reader(bootstrap, topic, transfers)) as reader:
            programs.start()
            for _ in range(kills):
                time.sleep(draw.uniform(*SECONDS_BETWEEN_KILLS))
                hurt(cluster, programs, draw)
                reader.look()
                programs.tell(f"{len(transfers.seen(reader.name))} transfers were seen")
                if wrong := transfers.mistakes_so_far(reader.name, programs.said()):
                    return wrong
            programs.start()
            programs.end()
            said = programs.said()
            committed = acknowledged(said)
            reader.look(committed)
        with closing(Reader(bootstrap, topic, transfers, LAST_READER)) as last:
            last.look(transfers.seen(reader.name))
    except NotReadError as error:
        return str(error)
    finally:
        programs.stop()
    programs.tell(f"{len(transfers.seen(LAST_READER))} transfers, {len(committed)} acknowledged")
    return transfers.mistakes(said) or ("" if committed else "no transfer was acknowledged")
