"""A consumer without fetch sessions, whose responses are compared with those of the plain path."""

import asyncio
import gc
import sys
from itertools import count, groupby

import pytest

from ottla.common.wire.codec import read_message, write_message
from ottla.common.wire.frames import EncodedResponse
from ottla.common.wire.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from ottla.storage.log.log import PartitionLog
from tests.broker.kafka.data.server import connection, context, disconnect, encoded

_NUMBERS = count(1_000)


class ListingConsumer:
    """Lists all its partitions in every request, on one connection."""

    def __init__(self, server, version=16, **fields):
        self.server, self.version, self.fields = server, version, {"min_bytes": 1} | fields
        self.connection = connection(next(_NUMBERS))
        self.rows = []
        """The name and id of a topic, and a ``FetchPartition``."""
        self.was_implicit = False

    def add(self, name, *numbers, offset=0):
        topic = name, self.server.topic_id(name)
        self.rows += [
            (topic, FetchPartition(partition=number, fetch_offset=offset, partition_max_bytes=MIB))
            for number in numbers
        ]
        return self

    def body(self, **fields):
        topics = [
            FetchTopic(topic=name, topic_id=topic_id, partitions=[row for _, row in rows])
            for (name, topic_id), rows in groupby(self.rows, key=lambda each: each[0])
        ]
        return write_message(FetchRequest(topics=topics, **self.fields | fields), self.version)

    def send(self, body):
        on = replace(context(self.version), connection=self.connection)
        return self.server.fetch_handler(on, body)

    async def fetch(self, body=None, **fields):
        """Return the response, which must have the same bytes as on the plain path."""
        body, version = body or self.body(**fields), self.version
        request = read_message(FetchRequest, version, body)
        plain = self.server.fetch_handler.handle_decoded(context(version), request)
        responses = await asyncio.gather(self.send(body), plain)
        self.was_implicit = isinstance(responses[0], EncodedResponse)
        sent, expected = (encoded(each, version) for each in responses)
        response = read_message(FetchResponse, version, sent)
        assert sent == expected, (request, response, read_message(FetchResponse, version, expected))
        return response

    def disconnect(self):
        disconnect(self.connection)


def entries(response):
    return [entry for topic in response.responses for entry in topic.partitions]


def calls_of(send):
    """Count the Python and C calls of a fetch, without those inside ``PartitionLog.read``."""
    calls, in_read = 0, False

    def note(frame, event, _):
        nonlocal calls, in_read
        if frame.f_code is PartitionLog.read.__code__ and event in ("call", "return"):
            in_read = event == "call"
        calls += event in ("call", "c_call") and not in_read

    gc.disable()
    sys.setprofile(note)
    try:
        with pytest.raises(StopIteration):
            send().send(None)
    finally:
        sys.setprofile(None)
        gc.enable()
    return calls
