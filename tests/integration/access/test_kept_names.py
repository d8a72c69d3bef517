"""A broker keeps no long name that a client has sent, whichever request and field it was in.

Each text field of each request gets long, distinct values in turn. Python's allocations show what
is left afterwards. Groups, offsets and transactional ids are state with a budget of its own, so the
user has no right to create them.
"""

import asyncio
import gc
import itertools
import tracemalloc
from contextlib import suppress
from functools import partial

import pytest
from google.protobuf.descriptor import FieldDescriptor

from compat.rights.messages import filled
from ottla.model.acls import PatternType
from ottla.model.image import QuotaEntity
from tests.integration.access.grpc_rows import BETWEEN_BROKERS, METHODS, call
from tests.integration.access.kafka_rows import VALUES, request_class, served_versions
from tests.integration.access.secured_broker import rule

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow, pytest.mark.timeout(600)]

NAME_BYTES = 30_000
REPEATS = 6
KEPT_BYTES_MAX = 4 * NAME_BYTES
"""Of the ``REPEATS`` names of a field. The latest request may still be there, twice."""

_OLDEST_VERSIONS = {"PRODUCE": 3, "FETCH": 11}
"""Older ones of Produce are advertised but not served; those of Fetch lack sessions or racks."""

_NUMBERS = itertools.count()


def long_name():
    return str(next(_NUMBERS)).ljust(NAME_BYTES, "x")


@pytest.fixture(autouse=True)
def traced():
    gc.collect()
    gc.freeze()
    tracemalloc.start()
    yield
    tracemalloc.stop()
    gc.unfreeze()


async def live_bytes():
    # A cancelled timer keeps its request's context until asyncio has over a hundred to discard.
    for _ in range(300):
        asyncio.get_running_loop().call_later(3600, int).cancel()
    await asyncio.sleep(0)
    gc.collect()
    return tracemalloc.get_traced_memory()[0]


async def keeps_names(send):
    """Return whether memory grows three times in a row; a first use may also load code."""
    for _ in range(3):
        before = await live_bytes()
        for _ in range(REPEATS):
            await send(long_name())
        if await live_bytes() - before < KEPT_BYTES_MAX:
            return False
        gc.freeze()
    return True


async def set_rights(broker, rights):
    every = {"pattern_type": PatternType.LITERAL}
    await broker.set_rules(*(rule(right, "*", **every) for right in rights))
    rates = dict.fromkeys(("producer_byte_rate", "consumer_byte_rate", "request_percentage"), 1e9)
    await broker.admin.alter_quotas(QuotaEntity(client_id=""), rates)


RIGHTS = pytest.mark.parametrize(
    "rights",
    [(), ("read topic", "write topic", "describe group", "describe transactional_id")],
    ids=["no rights", "all names"],
)


def kafka_text_fields(kind):
    for field in kind.FIELDS:
        if isinstance(field.kind, type):
            yield from kafka_text_fields(field.kind)
        elif field.kind == "string":
            yield field.name


async def send_to_kafka(broker, key, version, field, name):
    values = VALUES | {"topic_id": broker.topic_id, "session_epoch": 0, field: name}
    request = filled(request_class(key), version, values)
    broker.kafka.send(request, version, client_id=name if field == "header" else "test")
    await broker.kafka.receive(request.API_KEY, version)


@RIGHTS
async def test_no_kafka_request_leaves_a_long_name_behind(broker, rights):
    await set_rights(broker, rights)
    keeping = set()
    for key, versions in (await served_versions(broker)).items():
        if key.startswith("SASL_"):
            continue  # They would end the user's session.
        fields = ["header", *sorted(set(kafka_text_fields(request_class(key))))]
        sent = {_OLDEST_VERSIONS.get(key, versions[0]), versions[-1]}
        for version, field in itertools.product(sent, fields):
            if await keeps_names(partial(send_to_kafka, broker, key, version, field)):
                keeping.add((key, version, field))

    assert not keeping


def grpc_text_paths(descriptor, outer=()):
    for field in descriptor.fields:
        inner = field.message_type
        if field.type == FieldDescriptor.TYPE_STRING:
            yield (*outer, field)
        elif inner is not None and field not in outer and not inner.GetOptions().map_entry:
            yield from grpc_text_paths(inner, (*outer, field))


async def send_to_grpc(broker, method, path, value):
    for field in reversed(path):
        value = {field.name: [value] if field.is_repeated else value}
    with suppress(TimeoutError):  # A stream may wait for more requests.
        async with asyncio.timeout(0.1 if METHODS[method].server_streaming else None):
            await call(broker, method, **value)


@RIGHTS
async def test_no_grpc_request_leaves_a_long_name_behind(broker, rights):
    await set_rights(broker, rights)

    keeping = {
        (method, path[-1].full_name)
        for method in sorted(METHODS.keys() - BETWEEN_BROKERS)
        for path in grpc_text_paths(METHODS[method].input_type)
        if await keeps_names(partial(send_to_grpc, broker, method, path))
    }

    assert not keeping
