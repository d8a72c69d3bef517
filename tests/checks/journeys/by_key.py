"""The ways from a topic with a key index to rows. Each also asks for the keys that are gone."""

import json
import subprocess
from decimal import Decimal
from pathlib import Path
from urllib.parse import urlencode

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from tests.checks.journeys.postgres import PATIENCE_S, STREAMS_PYTHON
from tests.checks.journeys.site import json_rows

KEY_ABSENT = 3


def command(site, question, topic=None):
    words = ("key", "get", topic or question.topic, *question.keys)
    return json_rows(site.ottla(*words, success=KEY_ABSENT))


def http(site, question):
    records = []
    for start in range(0, len(question.keys), 250):
        query = urlencode({"key": question.keys[start : start + 250], "schema": "true"}, doseq=True)
        body = site.http(f"/v1/topics/{question.topic}/keys?{query}")
        records += json.loads(body, parse_float=Decimal)["records"]
    return [each.get("value_decoded") or each["value"] for each in records if each]


def restored(site, question):
    backup, copy = site.folder / "backup", f"{question.topic}-restored"
    if not backup.exists():  # All tables have entered by now.
        site.ottla("backup", "create", backup)
    site.ottla("restore", backup, "--topic", question.topic, "--as", copy)
    return command(site, question, copy)


def copied_by_librdkafka(site, question):
    """The copy has another number of partitions, so the producer places each key anew."""
    copy, servers = f"{question.topic}-copied", {"bootstrap.servers": site.cluster.kafka_bootstrap}
    site.create(copy, partitions=2, is_compacted=False, is_indexed=True)
    producer = Producer(servers | {"partitioner": "murmur2_random", "enable.idempotence": True})
    consumer = Consumer(servers | {"group.id": copy, "enable.partition.eof": True})
    try:
        unread = set(consumer.list_topics(question.topic).topics[question.topic].partitions)
        consumer.assign([TopicPartition(question.topic, n, OFFSET_BEGINNING) for n in unread])
        while unread:
            record = consumer.poll(PATIENCE_S)
            if record.error():
                assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
                unread.discard(record.partition())
            else:
                producer.produce(copy, record.value(), record.key())
    finally:
        consumer.close()
    assert not producer.flush(PATIENCE_S)
    return command(site, question, copy)


def stream(site, topics):
    """Copy each topic to ``TOPIC-streamed`` with ``ottla.streams``."""
    program = [STREAMS_PYTHON, "-P", Path(__file__).with_name("stream.py")]
    subprocess.check_call([*program, site.cluster.kafka_bootstrap, *topics], cwd=site.folder)


def streamed(site, question):
    return command(site, question, f"{question.topic}-streamed")
