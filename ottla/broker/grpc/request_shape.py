"""Counts the items of a large request before protobuf parses it.

An item of two bytes takes over a hundred once it is parsed, so a request that fits into memory as
bytes may not fit as a message. This walks its encoding without building anything, and stops at the
first limit. Small requests are parsed without it.
"""

import asyncio
import re
from collections.abc import Mapping
from functools import cache
from typing import Final, NamedTuple

from google.protobuf import descriptor_pool
from google.protobuf.descriptor import Descriptor, FieldDescriptor

from ottla.cluster.api.publish import PUBLISH_HEADERS_MAX, PUBLISH_RECORDS_MAX
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.varint import read_uvarint
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    MessageTooLargeError,
    OttlaError,
)
from ottla.model.keys import KEYS_PER_REQUEST_MAX
from ottla.model.limits import KIB, PARTITIONS_PER_REQUEST_MAX, RECORDS_PER_BATCH_MAX
from ottla.model.memory_budget import GRPC_ITEM_BYTES, MemoryBudget

LIST_ITEMS_MAX: Final = 250_000
"""Items in a list that has no limit of its own. The services accept far fewer in most lists."""

INLINE_FIELDS_MAX: Final = 2_000
"""Fields that are walked on the event loop, in about a millisecond; more take a thread."""

_FIELDS_PER_ITEM: Final = 5
"""A record and its four fields. Unknown and repeated fields take time, so they are bounded too."""

_OTHER_FIELDS_MAX: Final = 1_000
"""Fields of one message that are not items of its lists."""

_LISTS: Final[Mapping[str, tuple[int, type[OttlaError]]]] = {
    "ottla.v1.PublishRequest.records": (PUBLISH_RECORDS_MAX, InvalidRequestError),
    "ottla.v1.ReadKeysRequest.keys": (KEYS_PER_REQUEST_MAX, InvalidRequestError),
    "ottla.v1.WaitForKeysRequest.after": (KEYS_PER_REQUEST_MAX, InvalidRequestError),
    "ottla.v1.AppendIfRequest.records": (KEYS_PER_REQUEST_MAX, InvalidRequestError),
    "ottla.v1.AppendIfRequest.conditions": (KEYS_PER_REQUEST_MAX, InvalidRequestError),
    "ottla.v1.KeyCalls.calls": (KEYS_PER_REQUEST_MAX, InvalidRequestError),
    "ottla.v1.ProduceRequest.partitions": (PARTITIONS_PER_REQUEST_MAX, InvalidRequestError),
    "ottla.v1.PartitionRecords.records": (RECORDS_PER_BATCH_MAX, MessageTooLargeError),
}
_LISTS_OF_PUBLISH: Final = {"headers": (PUBLISH_HEADERS_MAX, InvalidRecordError)}

_LARGE_BYTES: Final = 64 * KIB
_SHORT_BYTES: Final = 0x80
"""A tag or a length below this takes one byte."""

_RUN_ITEMS: Final = 32
_VARINT, _FIXED_64, _DELIMITED, _FIXED_32 = 0, 1, 2, 5
_ITEM_TYPES: Final = (
    FieldDescriptor.TYPE_MESSAGE,
    FieldDescriptor.TYPE_STRING,
    FieldDescriptor.TYPE_BYTES,
)


class _Field(NamedTuple):
    name: str
    items_max: int
    """0 unless it is a list."""
    error: type[OttlaError]
    is_number: bool
    shape: Shape | None

    @property
    def has_lists(self) -> bool:
        return any(each.items_max or each.has_lists for each in (self.shape or {}).values())


Shape = Mapping[int, _Field]
"""The lists and messages of a message, by field number."""


@cache
def shape_of(method: str) -> Shape:
    """Return the shape of the requests of a method such as ``/ottla.v1.Log/Produce``."""
    found = descriptor_pool.Default().FindMethodByName(method[1:].replace("/", "."))
    return _shape(found.input_type, is_publish=found.input_type.name == "PublishRequest")


def _shape(message: Descriptor, *, is_publish: bool) -> Shape:
    shape = {}
    for field in message.fields:
        items_max, error = _LISTS.get(field.full_name, (LIST_ITEMS_MAX, InvalidRequestError))
        if is_publish:
            items_max, error = _LISTS_OF_PUBLISH.get(field.name, (items_max, error))
        inner = field.message_type
        if (is_list := field.is_repeated) or inner is not None:
            shape[field.number] = _Field(
                field.name,
                items_max if is_list else 0,
                error,
                field.type not in _ITEM_TYPES,
                None if inner is None else _shape(inner, is_publish=is_publish),
            )
    return shape


async def parsed_bytes(message: bytes, shape: Shape, budget: MemoryBudget) -> int:
    """Return the memory that a request's items will take; raise if it exceeds a limit."""
    try:
        return _Walk(message, budget, INLINE_FIELDS_MAX).run(shape)
    except _TooManyFieldsError:
        pass
    fields_max = _FIELDS_PER_ITEM * budget.grpc_items
    try:
        return await asyncio.to_thread(_Walk(message, budget, fields_max).run, shape)
    except _TooManyFieldsError:
        raise InvalidRequestError(
            f"the request has more than {fields_max} fields; send less at a time"
        ) from None


class _TooManyFieldsError(Exception):
    pass


class _Walk:
    def __init__(self, message: bytes, budget: MemoryBudget, fields_max: int) -> None:
        self._view = memoryview(message)
        self._budget = budget
        self._fields_left = fields_max
        self._items = 0

    def run(self, shape: Shape) -> int:
        try:
            self._large_message(shape, 0, len(self._view))
        except IndexError, MalformedError:
            raise InvalidRequestError(
                f"the request of {len(self._view)} bytes is truncated, or is not valid protobuf"
            ) from None
        return self._items * GRPC_ITEM_BYTES

    def _large_message(self, shape: Shape, start: int, end: int) -> None:
        """A list that is too long is found soonest without looking into its items."""
        before = self._items
        self._message(shape, start, end, descends=False)
        self._items = before
        self._message(shape, start, end, descends=True)

    def _message(self, shape: Shape, position: int, end: int, *, descends: bool) -> None:
        view, others = self._view, 0
        counts: dict[int, int] = {}
        while position < end:
            self._fields_left -= 1
            if self._fields_left < 0:
                raise _TooManyFieldsError
            tag, start = read_uvarint(view, position)
            if is_delimited := tag & 7 == _DELIMITED:
                size_bytes, start = read_uvarint(view, start)
                position = start + size_bytes
            else:
                position = _skipped(view, tag & 7, start)
            if position > end:
                raise IndexError(position)
            field = shape.get(number := tag >> 3)
            if descends and is_delimited and field is not None and field.shape is not None:
                self._inner_message(field.shape, start, position)
            if field is None or not field.items_max:
                if (others := others + 1) > _OTHER_FIELDS_MAX:
                    raise InvalidRequestError(
                        f"a message in the request has more than {_OTHER_FIELDS_MAX} fields that "
                        "are unknown or repeated; specify each field once"
                    )
                continue
            # A packed number takes at least one byte.
            count = position - start if field.is_number and is_delimited else 1
            counts[number] = count = self._counted(field, counts.get(number, 0), count)
            if count % _RUN_ITEMS == 1 and count > 1 and is_delimited:
                position, counts[number] = self._runs(
                    field, tag, range(position, end), count, descends=descends
                )

    def _inner_message(self, shape: Shape, start: int, end: int) -> None:
        if end - start > _LARGE_BYTES:
            self._large_message(shape, start, end)
        else:
            self._message(shape, start, end, descends=True)

    def _runs(
        self, field: _Field, tag: int, rest: range, count: int, *, descends: bool
    ) -> tuple[int, int]:
        """Count the short items that follow; return the position and count after them."""
        position = rest.start
        if field.is_number or tag >= _SHORT_BYTES or (descends and field.has_lists):
            return position, count
        while run := _run_of(tag).match(self._view, position, rest.stop):
            count = self._counted(field, count, _RUN_ITEMS)
            position = run.end()
        return position, count

    def _counted(self, field: _Field, before: int, count: int) -> int:
        if before + count > field.items_max:
            raise field.error(
                f"the request has more than {field.items_max} {field.name} in one list; send fewer "
                "at a time"
            )
        self._items += count
        if self._items > self._budget.grpc_items:
            raise MessageTooLargeError(
                f"the request has more than {self._budget.grpc_items} records, headers and other "
                f"items, the limit of a broker with {self._budget.limit_bytes} bytes of memory; "
                "send less at a time"
            )
        return before + count


@cache
def _run_of(tag: int) -> re.Pattern[bytes]:
    """Return what matches ``_RUN_ITEMS`` short items, some twenty times faster than a loop."""
    item = b"|".join(rb"\x%02x.{%d}" % (size, size) for size in range(_SHORT_BYTES))
    return re.compile(rb"(?:\x%02x(?:%s)){%d}" % (tag, item, _RUN_ITEMS), re.DOTALL)


def _skipped(view: memoryview, wire_type: int, position: int) -> int:
    """Return the position after a value without a length. The tags of groups have no value."""
    if wire_type == _VARINT:
        for last in range(position, position + 10):
            if view[last] < _SHORT_BYTES:
                return last + 1
        raise IndexError(position)
    return position + {_FIXED_64: 8, _FIXED_32: 4}.get(wire_type, 0)
