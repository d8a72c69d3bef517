"""The words of a novel, counted by a stream processor with a kill every few seconds.

The program writes a record for each word of each line, with how often the word was there until
then. So every word must have the counts 1, 2, 3 and so on, each once, up to what an independent
count says: a repeated, lost or disordered step would show.
"""

import random
import time
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

import confluent_kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from compat.exactly_once.programs import Programs, hurt
from ottla.testing.cluster_processes import ClusterProcesses

PARTITIONS: Final = 4
SECONDS_BETWEEN_KILLS: Final = (2.0, 6.0)
COUNTED_WITHIN_S: Final = 900.0
"""After the last kill, on a busy machine."""
STALL_MAX_S: Final = 240.0
"""How long the count may stand still during that time."""
_DELIVERED_WITHIN_S: Final = 60.0


@dataclass(slots=True, kw_only=True)
class Counts:
    """What the program has written, as a reader of committed records sees it."""

    bootstrap: str
    topic: str
    records: int = 0
    by_word: defaultdict[str, list[int]] = field(default_factory=lambda: defaultdict(list))
    _consumer: confluent_kafka.Consumer = field(init=False)

    def __post_init__(self) -> None:
        self._consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": self.bootstrap,
                "group.id": "nobody",
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
                "reconnect.backoff.max.ms": 1000,
                "log_level": 0,
            }
        )
        self._consumer.assign([TopicPartition(self.topic, n, 0) for n in range(PARTITIONS)])

    def read(self, seconds: float) -> int:
        """Read for that long; return how many records came."""
        before = self.records
        deadline_s = time.monotonic() + seconds
        while (left_s := deadline_s - time.monotonic()) > 0:
            for message in self._consumer.consume(10_000, min(left_s, 0.5)):
                if message.error() is None:
                    word, count = message.key() or b"", message.value() or b""
                    self.by_word[word.decode()].append(int(count))
                    self.records += 1
        return self.records - before

    def close(self) -> None:
        """Read no more."""
        self._consumer.close()


def mistakes(counted: Mapping[str, Sequence[int]], expected: Counter[str]) -> str:
    """Say which words do not have the counts 1, 2, 3 and so on; nothing if all have."""
    bad = {
        word: counts
        for word, counts in counted.items()
        if list(counts) != list(range(1, expected[word] + 1))
    }
    missing = expected.keys() - counted.keys()
    if not bad and not missing:
        return ""
    words = f"{len(bad)} words are counted wrong and {len(missing)} are missing"
    shown = [f"{word!r}: {expected[word]} times, counted {list(bad[word][-5:])}" for word in bad]
    return "; ".join([words, *shown[:3]])


def words_of(line: str) -> list[str]:
    """Return the words of a line: what is between spaces."""
    return [word for word in line.split(" ") if word]


def create_topics(bootstrap: str, *names: str, partitions: int = PARTITIONS) -> None:
    """Create topics, with as many copies as the cluster gives them by default."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for created in admin.create_topics([NewTopic(name, partitions) for name in names]).values():
        created.result()


def count_words(
    *,
    bootstrap: str,
    cluster: ClusterProcesses | None,
    programs: Programs,
    topics: tuple[str, str],
    lines: Sequence[str],
    kills: int,
    draw: random.Random,
) -> str:
    """Have the lines counted from one topic to the other; return what was wrong, or nothing."""
    source, target = topics
    producer = confluent_kafka.Producer(
        {
            "bootstrap.servers": bootstrap,
            "enable.idempotence": True,
            "reconnect.backoff.max.ms": 1000,
            "log_level": 0,
        }
    )
    counts = Counts(bootstrap=bootstrap, topic=target)
    expected = Counter(word for line in lines for word in words_of(line))
    try:
        programs.start()
        for number in range(kills):
            for place in range(number, len(lines), kills):
                producer.produce(source, lines[place], str(place))
                producer.poll(0)
            counts.read(draw.uniform(*SECONDS_BETWEEN_KILLS))
            programs.tell(f"{counts.records} of {expected.total()} words are counted")
            hurt(cluster, programs, draw)
        if left := producer.flush(_DELIVERED_WITHIN_S):
            return f"{left} lines were not acknowledged"
        final_deadline_s = time.monotonic() + COUNTED_WITHIN_S
        deadline_s = time.monotonic() + STALL_MAX_S
        while counts.records < expected.total() and time.monotonic() < deadline_s:
            if counts.read(1.0):
                deadline_s = min(time.monotonic() + STALL_MAX_S, final_deadline_s)
            programs.start()
        programs.tell(f"{counts.records} of {expected.total()} words are counted")
        programs.end()
        while counts.read(3.0):  # what should not be there
            pass
    finally:
        programs.stop()
        counts.close()
    return mistakes(counts.by_word, expected)
