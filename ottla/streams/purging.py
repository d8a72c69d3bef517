"""Deletes the processed records of repartition topics that would otherwise stay for too long.

A shorter retention would also delete records that a stopped application has yet to process.

Brokers delete whole segments. The last one of a quiet partition ends in a transaction marker, past
which nobody commits, so it gets a *filler*: a record that the application skips, and commits.
"""

import ctypes
import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Any, Final

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from quixstreams import Application
from quixstreams.models import Topic

from ottla.streams.progress import ANSWER_TIMEOUT_S, end_offsets, probing_consumer, with_records
from ottla.streams.topics import cleaning_interval_s, is_purged

_log = logging.getLogger(__name__)

_FILLER: Final = [("ottla.filler", b"")]


@contextmanager
def purging(app: Application) -> Iterator[None]:
    """Purge in a thread, if a topic needs it."""
    lag_ms = app._topic_manager.lag_ms
    repartitions = list(app._topic_manager.repartition_topics.values())
    for topic in repartitions:  # an earlier run may have left fillers in any of them
        topic.row_deserialize = partial(_skip_filler, app, topic.row_deserialize)
    topics = [each for each in repartitions if is_purged(each.broker_config, lag_ms)]
    if not topics:
        yield
        return
    stopping = threading.Event()
    arguments = (app, topics, cleaning_interval_s(lag_ms), stopping)
    thread = threading.Thread(target=_run, args=arguments, name="ottla-purging", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()


def _skip_filler(app: Application, deserialize: Callable[..., Any], message: Message) -> Any:
    if message.value() is not None or message.headers() != _FILLER:
        return deserialize(message=message)
    app._processing_context.store_offset(message.topic(), message.partition(), message.offset())
    return None


def _run(
    app: Application, topics: list[Topic], interval_s: float, stopping: threading.Event
) -> None:
    connection = {**app.config.broker_address.as_librdkafka_dict(), "logger": _log}
    admin, producer = AdminClient(connection), Producer(connection)
    with closing(probing_consumer(connection, app.config.consumer_group)) as consumer:
        while not stopping.wait(interval_s):
            for topic in topics:
                try:
                    _purge(admin, consumer, producer, topic)
                except KafkaException as error:
                    _report(topic.name, error.args[0])


def _purge(admin: AdminClient, consumer: Consumer, producer: Producer, topic: Topic) -> None:
    ends = end_offsets(admin, topic.name, topic.broker_config.num_partitions)
    if not ends:
        return
    asked = [TopicPartition(*each) for each in ends]
    committed = {
        (each.topic, each.partition): each.offset
        for each in consumer.committed(asked, timeout=ANSWER_TIMEOUT_S)
        if each.offset > 0
    }
    if not committed:
        return
    processed = [TopicPartition(*each, offset) for each, offset in committed.items()]
    # The confluent-kafka that Quix Streams needs (2.12) drops a reference that it does not own.
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(processed))
    for deletion in admin.delete_records(processed, request_timeout=ANSWER_TIMEOUT_S).values():
        deletion.result()
    behind = {each: ends[each] for each, offset in committed.items() if offset < ends[each]}
    for _, partition in behind.keys() - with_records(consumer, behind, committed).keys():
        producer.produce(topic.name, partition=partition, headers=_FILLER)
    producer.flush(ANSWER_TIMEOUT_S)  # one that fails is sent again next time


def _report(topic: str, error: KafkaError) -> None:
    is_denied = error.code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
    reason = "the application's user needs delete on it" if is_denied else error.str()
    _log.warning("topic %s keeps processed records, and deleted values in them: %s", topic, reason)
