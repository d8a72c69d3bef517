"""The least that a Python script needs for the work of a command. It checks nothing.

python floors.py produce SETTINGS TOPIC FILE
python floors.py consume SETTINGS TOPIC COUNT
python floors.py sql QUERY

Each floor imports only its own library, because the time includes the start.
"""

# ruff: noqa: PLC0415

import json
import sys


def produce(settings: str, topic: str, file: str) -> None:
    """Send lines in the format of ``ottla consume --json`` with confluent-kafka."""
    from confluent_kafka import Producer

    producer = Producer(json.loads(settings) | {"enable.idempotence": True})
    producer.list_topics(topic)
    with open(file, "rb") as lines:  # noqa: PTH123
        for record in map(json.loads, lines):
            headers = [(each["key"], each["value"]) for each in record["headers"]]
            producer.produce(topic, record["value"], record["key"], headers=headers)
    producer.flush()


def consume(settings: str, topic: str, count: str) -> None:
    """Print records in that format."""
    from confluent_kafka import Consumer, TopicPartition

    quickly = {"enable.auto.commit": False, "fetch.queue.backoff.ms": 10, "fetch.wait.max.ms": 10}
    with Consumer(json.loads(settings) | quickly | {"group.id": topic}) as consumer:
        partitions = consumer.list_topics(topic).topics[topic].partitions
        consumer.assign([TopicPartition(topic, each, 0) for each in partitions])
        left = int(count)
        while left:
            for record in consumer.consume(min(left, 1_000)):
                pairs = record.headers() or ()
                headers = [{"key": name, "value": text.decode()} for name, text in pairs]
                key, value = record.key().decode(), record.value().decode()
                print(json.dumps({"key": key, "value": value, "headers": headers}))
                left -= 1


def sql(query: str) -> None:
    """Print the rows of a query of DuckDB."""
    import duckdb

    for row in duckdb.sql(query).fetchall():
        print(*row, sep="\t")


if __name__ == "__main__":
    {"produce": produce, "consume": consume, "sql": sql}[sys.argv[1]](*sys.argv[2:])
