"""Entity tags of keys, and HTTP's preconditions as the condition of an append or a wait.

A tag has the topic's incarnation and the record's offset. An append can require only one state of a
key, whereas ``If-Match: *`` or a list accepts several. Those are evaluated here, against the key's
current state, and the append then requires that state. After a conflict, this is repeated.
"""

import asyncio
import re
from typing import Final

from msgspec.structs import replace

from ottla.broker.http.port.preconditions import ANY_TAG, Preconditions
from ottla.cluster.api.keys import KeyAppend, KeyAppended, KeysService, KeyTopic
from ottla.common.record.records import Record
from ottla.model.errors import ConflictError, ThrottlingQuotaExceededError, TopicReplacedError
from ottla.model.keys import ABSENT

CONTENTION_MS_DEFAULT: Final = 30_000
"""How long a write without ``timeout_ms`` is repeated while other writers overtake it."""

_NEVER: Final = 2**62
"""No key has this offset. Requiring it reveals the key's state, or that the append is a repeat."""

_TAG: Final = re.compile(r'"([0-9a-f]{16})-(0|[1-9][0-9]{0,17})"')


def tag_of(incarnation: str, offset: int) -> str:
    """Return the entity tag of a record."""
    return f'"{incarnation}-{offset}"'


def failed_precondition(offset: int) -> ConflictError:
    """Return the error for a key that is at this offset."""
    state = "is absent" if offset == ABSENT else f"is at offset {offset}"
    return ConflictError(f"the precondition failed, because the key {state}; read it again")


async def read_changed(
    service: KeysService, topic: KeyTopic, key: bytes, wanted: Preconditions, wait_ms: int
) -> tuple[str, Record | None]:
    """Return the incarnation and the key's record, once that differs from what the client has.

    The client has the tags of ``If-None-Match``, or else nothing. A wait holds no memory, so a
    record that is still unchanged after it lacks its content.
    """
    clock = asyncio.get_running_loop()
    deadline_s = clock.time() + wait_ms / 1000
    found = await service.get(topic, [key])
    topic, record = replace(topic, incarnation=found.incarnation), found.states.pop().record
    while (left_ms := int((deadline_s - clock.time()) * 1000)) > 0:
        after = record.offset if record else _known_offset(wanted, topic.incarnation)
        if record is None:
            if wanted.none_match and after == ABSENT:
                break
        elif wanted.passes_none_match(tag_of(topic.incarnation, record.offset)):
            break
        else:
            record = record._replace(value=b"", headers=())
        assert topic.reservation is not None
        topic.reservation.release()
        found = await service.wait(topic, {key: after}, left_ms)
        if not found.states:
            break
        if (record := found.states.pop().record) is None:
            break
    return topic.incarnation, record


def _known_offset(wanted: Preconditions, incarnation: str) -> int:
    """Return the offset of the last record that the client has, which may be a deletion."""
    tags = filter(None, map(_TAG.search, wanted.none_match))
    return max((int(tag[2]) for tag in tags if tag[1] == incarnation), default=ABSENT)


async def append_if(
    service: KeysService, topic: KeyTopic, key: bytes, append: KeyAppend, wanted: Preconditions
) -> KeyAppended:
    """Append, or raise :exc:`ConflictError` if the key does not pass the preconditions."""
    if not wanted:
        return await service.append(topic, append)
    try:
        if (state := _only_state(wanted)) is None:
            return await _append_at_current(service, topic, key, append, wanted)
        return await service.append(
            replace(topic, incarnation=state[0]), replace(append, conditions={key: state[1]})
        )
    except TopicReplacedError as error:
        raise ConflictError(str(error)) from None


def _only_state(wanted: Preconditions) -> tuple[str, int] | None:
    """Return the incarnation and the offset, if the preconditions accept just one."""
    if not wanted.match and wanted.none_match == ANY_TAG:
        return "", ABSENT
    if not wanted.none_match and (found := _TAG.fullmatch(",".join(wanted.match))):
        return found[1], int(found[2])
    return None


async def _append_at_current(
    service: KeysService, topic: KeyTopic, key: bytes, append: KeyAppend, wanted: Preconditions
) -> KeyAppended:
    clock, timeout_ms = asyncio.get_running_loop(), topic.timeout_ms or CONTENTION_MS_DEFAULT
    deadline_s = clock.time() + timeout_ms / 1000
    offset = _NEVER
    while True:
        try:
            return await service.append(topic, replace(append, conditions={key: offset}))
        except ConflictError as error:
            topic, offset = replace(topic, incarnation=error.incarnation), error.offset
        tag = None if offset == ABSENT else tag_of(topic.incarnation, offset)
        if not (wanted.passes_match(tag) and wanted.passes_none_match(tag)):
            raise failed_precondition(offset)
        if clock.time() > deadline_s:
            raise ThrottlingQuotaExceededError(
                f"other writers changed the key before each attempt for {timeout_ms} ms, so "
                "nothing was written; retry later"
            )
