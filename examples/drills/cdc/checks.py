"""Compares a captured topic with its table as other programs see it: by SQL, and byte by byte."""

import subprocess
import sys
from collections.abc import Callable
from contextlib import closing

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from database import Database

PATIENCE_S = 60
QUESTIONS = (
    "select count(*) from items",
    "select min(price), max(price), sum(price) from items",
    "select id from items order by price desc, id limit 3",
    "select count(*) from items where listed = '2026-12-02'",
    "select count(*) from items where listed between '2026-12-01' and '2026-12-07'",
    "select listed, sum(price) from items group by listed order by listed desc limit 2",
)


def answers_agree(
    database: Database, bootstrap: str, topic: str, say: Callable[[str], None]
) -> bool:
    """Ask PostgreSQL and ``ottla sql`` the same questions."""
    agree = True
    for question in QUESTIONS:
        query = question.replace("from items", f'from "{topic}"')
        command = [sys.executable, "-m", "ottla", "sql", query, "--bootstrap", bootstrap]
        ours = " ".join(subprocess.check_output(command, text=True).split())
        theirs = " ".join(database.run(question).replace("|", " ").split())
        say(f"{question}\n          PostgreSQL: {theirs}\n          ottla sql:  {ours}")
        agree &= ours == theirs
    return agree


def deletions_are_tombstones(
    database: Database, kafka: str, topic: str, say: Callable[[str], None]
) -> bool:
    """Check that the keys without a value are exactly those of the deleted rows."""
    latest = _latest_values(kafka, topic)
    existing = {b'{"id":%d}' % int(each) for each in database.run("select id from items").split()}
    deleted = latest.keys() - existing
    tombstones = {key for key, value in latest.items() if value is None}
    say(f"{len(deleted):,} rows were deleted; librdkafka reads {len(tombstones):,} tombstones")
    return bool(deleted) and deleted == tombstones


def _latest_values(kafka: str, topic: str) -> dict[bytes, bytes | None]:
    settings = {"group.id": "demo", "enable.auto.commit": False, "enable.partition.eof": True}
    latest = {}
    with closing(Consumer({"bootstrap.servers": kafka, "log_level": 0, **settings})) as consumer:
        unread = set(consumer.list_topics(topic, PATIENCE_S).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, each, OFFSET_BEGINNING) for each in unread])
        while unread:
            message = consumer.poll(PATIENCE_S)
            assert message is not None, f"the end of {topic} did not arrive"
            if message.error() is None:
                latest[message.key()] = message.value()
            else:
                assert message.error().code() == KafkaError._PARTITION_EOF, message.error()  # noqa: SLF001 -- public
                unread.discard(message.partition())
    return latest
