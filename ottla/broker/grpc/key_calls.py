"""Translates the requests of ``ottla.v1.Keys``, for unary calls and streams alike."""

from collections.abc import Iterable
from itertools import islice

from ottla.broker.grpc.record_messages import records_in
from ottla.cluster.api.keys import HistoryRange, KeyAppend, KeysService, KeyStates, KeyTopic
from ottla.common.grpc.keys import offset_in, version_message
from ottla.common.record.records import Record
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import give_way
from ottla.model.errors import ConflictError, InvalidRequestError
from ottla.model.keys import (
    ABSENT,
    ANY_INCARNATION,
    HISTORY_RECORDS_DEFAULT,
    KEYS_PER_REQUEST_MAX,
    LISTED_KEYS_DEFAULT,
    UNPACED_ITEMS,
    is_permanent,
    shown_key,
)
from ottla.v1 import keys_pb2 as pb
from ottla.v1 import types_pb2

_ITEMS_MAX = KEYS_PER_REQUEST_MAX + 1
"""Enough of a list for the service to reject it."""


async def read(keys: KeysService, request: pb.ReadKeysRequest, memory: Reservation) -> pb.KeyStates:
    """Serve ``ReadKeys``."""
    return await _states(await keys.get(_topic(request, (), memory), request.keys[:_ITEMS_MAX]))


async def wait(
    keys: KeysService, request: pb.WaitForKeysRequest, memory: Reservation
) -> pb.KeyStates:
    """Serve ``WaitForKeys``."""
    after = await _offsets(request.after)
    topic = _topic(request, after.values(), memory)
    return await _states(await keys.wait(topic, after, request.wait_ms))


async def history(
    keys: KeysService, request: pb.ReadHistoryRequest, memory: Reservation
) -> pb.ReadHistoryResponse:
    """Serve ``ReadHistory``."""
    after = request.after if request.HasField("after") else None
    before = request.before if request.HasField("before") else None
    limit = request.limit or HISTORY_RECORDS_DEFAULT
    page = await keys.history(
        _topic(request, (after, before), memory),
        HistoryRange(request.key, after, before, request.newest_first, limit),
    )
    response = pb.ReadHistoryResponse(
        incarnation=page.incarnation, partition=page.partition, has_more=page.has_more
    )
    for index, record in enumerate(page.records):
        if index >= UNPACED_ITEMS:
            await give_way()
        _fill(response.records.add(), record)
    return response


async def list_keys(
    keys: KeysService, request: pb.ListKeysRequest, memory: Reservation
) -> pb.ListKeysResponse:
    """Serve ``ListKeys``."""
    topic = KeyTopic(request.topic, "", request.timeout_ms, memory)
    page = await keys.list_keys(topic, request.cursor, request.limit or LISTED_KEYS_DEFAULT)
    return pb.ListKeysResponse(keys=page.keys, cursor=page.cursor)


async def append(
    keys: KeysService, request: pb.AppendIfRequest, memory: Reservation
) -> pb.AppendIfResponse:
    """Serve ``AppendIf``."""
    conditions, records = await _offsets(request.conditions), []
    for index, record in enumerate(records_in(request.records[:_ITEMS_MAX])):
        if index >= UNPACED_ITEMS:
            await give_way()
        records.append(record)
    response = pb.AppendIfResponse()
    try:
        appended = await keys.append(
            _topic(request, conditions.values(), memory),
            KeyAppend(records, conditions, request.publisher, request.sequence),
        )
    except ConflictError as error:
        response.conflict.current.CopyFrom(version_message(error.key, error.offset))
        response.conflict.permanent = is_permanent(error, conditions)
        response.conflict.incarnation = error.incarnation
        return response
    written = response.written
    written.incarnation, written.partition = appended.incarnation, appended.partition
    written.first_offset, written.last_offset = appended.first_offset, appended.last_offset
    written.duplicate = appended.is_repeat
    return response


def _topic(
    request: pb.ReadKeysRequest
    | pb.WaitForKeysRequest
    | pb.ReadHistoryRequest
    | pb.AppendIfRequest,
    offsets: Iterable[int | None],
    memory: Reservation,
) -> KeyTopic:
    incarnation = request.incarnation
    if not incarnation and not {ABSENT, None}.issuperset(offsets):
        raise InvalidRequestError(
            "the request has an offset but no incarnation; copy it from the response that had the "
            f"offset, or specify {ANY_INCARNATION!r}"
        )
    checked = "" if incarnation == ANY_INCARNATION else incarnation
    return KeyTopic(request.topic, checked, request.timeout_ms, memory)


async def _offsets(versions: Iterable[pb.KeyVersion]) -> dict[bytes, int]:
    offsets: dict[bytes, int] = {}
    for version in islice(versions, _ITEMS_MAX):
        if len(offsets) >= UNPACED_ITEMS:
            await give_way()
        if (key := version.key) in offsets:
            raise InvalidRequestError(f"key {shown_key(key)} has two states; specify it once")
        offsets[key] = offset_in(version)
    return offsets


async def _states(found: KeyStates) -> pb.KeyStates:
    response = pb.KeyStates(incarnation=found.incarnation)
    for index, state in enumerate(found.states):
        if index >= UNPACED_ITEMS:
            await give_way()
        added = response.states.add(key=state.key, partition=state.partition)
        if state.record is not None:
            _fill(added.record, state.record)
    return response


def _fill(message: types_pb2.Record, record: Record) -> None:
    message.offset, message.timestamp_ms = record.offset, record.timestamp_ms
    message.key = record.key or b""
    if record.value is not None:
        message.value = record.value
    for name, value in record.headers:
        message.headers.add(key=name, value=value)
