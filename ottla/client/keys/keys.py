"""Read a topic by key, and append on a condition. The topic needs ``key.index=true``.

    async with Keys("orders", bootstrap_servers="127.0.0.1:7092", value_type=dict) as keys:
        await keys.put("o-7", {"state": "created"}, if_offset=ABSENT)
        last = await keys.get("o-7")
        await keys.put("o-7", {"state": "paid"}, if_offset=last.offset)

A read sees every write that was acknowledged before it began. An append is written at most once,
however often the client retries it. If it raises :exc:`OutcomeUnknownError`, or is cancelled, it
may be written; after any other error it is not.

A topic that is recreated or restored uses its offsets again, as a new *incarnation*. A call with an
offset raises :exc:`TopicReplacedError` unless the topic has the call's ``incarnation``. By default,
that is the first one that the object has seen.
"""

import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Self, Unpack, overload

from ottla.client import forks, host_process
from ottla.client.conforming import asks_for_schemas
from ottla.client.contracts import KnownContract
from ottla.client.errors import ClientClosedError, DeserializationError
from ottla.client.headers import checked_headers
from ottla.client.keys.arguments import checked_list, checked_offset, checked_timeout_s, in_requests
from ottla.client.keys.session import KeysSession
from ottla.client.keys.settings import KeysOptions, KeysSettings, UntypedKeysOptions
from ottla.client.keys.values import ANY, AnyOffset, Appended, KeyPage, KeyRecord
from ottla.client.producer.declaring import serialized
from ottla.client.record_types import Generic, Key, Value
from ottla.client.schemas.reading import SchemaPendingError, TypedRecords
from ottla.client.serialization import (
    RAW_TYPES,
    GivenHeaders,
    QuotedKeyError,
    deserializer_for,
    key_bytes,
)
from ottla.client.settings import BOOTSTRAP_DEFAULT, read_settings
from ottla.common.grpc.keys import version_message
from ottla.common.record.builder import Headers
from ottla.model.errors import ConflictError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.keys import (
    ABSENT,
    ANY_INCARNATION,
    HISTORY_RECORDS_MAX,
    KEYS_PER_REQUEST_MAX,
    KEYS_PER_RESPONSE_MAX,
    LISTED_KEYS_DEFAULT,
    LISTED_KEYS_MAX,
    shown_key,
)
from ottla.model.topic_names import check_topic_name
from ottla.v1 import keys_pb2 as pb
from ottla.v1 import types_pb2

if TYPE_CHECKING:
    from typing_extensions import TypeForm

    from ottla.client.record_types import Unspecified


type GivenRecord = tuple[object, object] | tuple[object, object, GivenHeaders]
type Conditions = Mapping[Any, int | AnyOffset] | Iterable[tuple[object, int | AnyOffset]]


class Keys(Generic[Key, Value]):
    """Reads and writes one topic by key; :mod:`ottla.client.keys.keys` describes its guarantees.

    Args:
        topic: a topic that was created with ``key.index=true``.
        bootstrap_servers: ``host:port`` of the gRPC port of one or more brokers.
        **options: the connection settings, and those by which producers and consumers convert keys
            and values, such as ``value_type``. A call retries for ``request_timeout_ms``.

    Raises:
        InvalidConfigError: a setting is invalid.
        TypeError: there is no such setting.

    It connects at its first use. Any number of tasks of that event loop may call it at a time.
    """

    @overload
    def __init__(
        self: Keys[Any, Any],
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: Unspecified = None,
        value_type: Unspecified = None,
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: TypeForm[Key],
        value_type: Unspecified = None,
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: Unspecified = None,
        value_type: TypeForm[Value],
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        *,
        key_type: TypeForm[Key],
        value_type: TypeForm[Value],
        **options: Unpack[UntypedKeysOptions],
    ) -> None: ...

    @overload
    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[KeysOptions],
    ) -> None: ...

    def __init__(
        self,
        topic: str,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[KeysOptions],
    ) -> None:
        check_topic_name(topic)
        self._topic = topic
        self._settings = settings = read_settings(KeysSettings, bootstrap_servers, options)
        self._writing = settings.for_writing()
        self._contract = KnownContract(topic)
        self._asks_for_schemas = asks_for_schemas(self._writing)
        read_key = deserializer_for(settings.key_type, "key_type") or settings.key_deserializer
        read_value = deserializer_for(settings.value_type) or settings.value_deserializer
        self._reading = TypedRecords(
            replace(
                settings.for_reading(), key_deserializer=read_key, value_deserializer=read_value
            )
        )
        self._has_types = settings.key_type is not None or settings.value_type is not None
        self._first_incarnation = ""
        self._session: KeysSession | None = None
        self._is_stopped = False
        forks.session_owners.add(self)

    async def start(self) -> None:
        """Connect now instead of at first use.

        Raises:
            NoBrokersAvailableError: no broker responded within ``connect_timeout_ms``.
            ClientClosedError: the client was stopped; create a new one.
        """
        await self._run(KeysSession.start)

    async def stop(self) -> None:
        """End the calls in progress, and disconnect. Does nothing if already stopped."""
        host_process.notice_fork()
        session, self._session, self._is_stopped = self._session, None, True
        if session is not None:
            await session.stop()
            await self._reading.lookups.stop()

    async def __aenter__(self) -> Self:
        try:
            await self.start()
        except BaseException:
            await self.stop()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    # --- Reading ---

    async def get(self, key: object) -> KeyRecord[Key, Value] | None:
        """Return the key's last record, or ``None`` if it was never written, deleted or expired.

        Raises:
            UnknownTopicOrPartitionError: the topic does not exist.
            PolicyViolationError: the topic has no key index.
            DeserializationError: the record does not have the configured type.
            RetriableError: the partition was unavailable for ``request_timeout_ms``.
        """
        return (await self._get([await self._key(key)]))[0]

    async def get_many(self, keys: Iterable[object]) -> list[KeyRecord[Key, Value] | None]:
        """Return what :meth:`get` would for each key, in order. This is not a snapshot."""
        given = checked_list("keys", keys, "use get for one key")
        return await self._get([await self._key(each) for each in given])

    async def history(
        self,
        key: object,
        *,
        after: int | None = None,
        before: int | None = None,
        newest_first: bool = False,
        limit: int | None = None,
        incarnation: str | None = None,
    ) -> list[KeyRecord[Key, Value]]:
        """Return the key's records between two offsets, which are both excluded.

        A deletion has the value ``None``. For the next page, pass the last offset as ``after``, or
        with ``newest_first`` as ``before``. A compacted topic raises :exc:`PolicyViolationError`.
        """
        if limit is not None and (type(limit) is not int or limit < 0):
            raise ValueError(f"limit is {limit!r}; pass a number of records, or None for all")
        request = pb.ReadHistoryRequest(
            key=await self._key(key),
            after=None if after is None else checked_offset("after", after),
            before=None if before is None else checked_offset("before", before),
            newest_first=newest_first,
            incarnation=self._incarnation(incarnation, (after, before)),
        )
        records: list[KeyRecord] = []
        while (left := math.inf if limit is None else limit - len(records)) > 0:
            request.limit = int(min(left, HISTORY_RECORDS_MAX))
            page = await self._run(KeysSession.call, request.key, request)
            request.incarnation = seen = self._seen(page.incarnation)
            records += [await self._record(each, page.partition, seen) for each in page.records]
            if not page.has_more:
                break
            setattr(request, "before" if newest_first else "after", records[-1].offset)
        return records

    async def wait(
        self,
        key: object,
        *,
        after: int = ABSENT,
        timeout: float | None = None,  # noqa: ASYNC109 -- the broker waits
        incarnation: str | None = None,
    ) -> KeyRecord[Key, Value] | None:
        """Return the key's last record once it is beyond ``after``, or ``None`` once it is deleted.

        By default, this waits until the key exists. If ``after`` is the offset of a deletion, it
        waits for a later record. After ``None`` for a key that has expired, pass ``ABSENT``.

        Raises:
            TimeoutError: no change was seen within ``timeout`` seconds.
        """
        offsets = {await self._key(key): checked_offset("after", after)}
        (record,) = (await self._wait(offsets, timeout, incarnation)).values()
        return record

    async def wait_any(
        self,
        keys: Mapping[Any, int] | Iterable[object],
        *,
        timeout: float | None = None,  # noqa: ASYNC109 -- the broker waits
        incarnation: str | None = None,
    ) -> dict[Any, KeyRecord[Key, Value] | None]:
        """Wait for the first change among several keys, as :meth:`wait` does for one.

        A mapping gives the ``after`` of each key.
        Returns the keys that have changed, as far as they fit one response.
        """
        if not isinstance(keys, Mapping):
            keys = dict.fromkeys(checked_list("keys", keys, "use wait for one key"), ABSENT)
        if not keys:
            raise ValueError("keys is empty; pass at least one key to wait for")
        given = {await self._key(key): key for key in keys}
        offsets = {raw: checked_offset("a key's offset", keys[key]) for raw, key in given.items()}
        changed = await self._wait(offsets, timeout, incarnation)
        return {given[raw]: record for raw, record in changed.items()}

    async def list_keys(
        self, *, cursor: str | None = None, limit: int = LISTED_KEYS_DEFAULT
    ) -> KeyPage[Key]:
        """Return the first page of the keys that have a value, or the one for a page's ``cursor``.

        There is no promised order. A key that exists throughout a listing is in exactly one page,
        and no key is in two. A page may have fewer than ``limit`` keys although more follow.

        Raises:
            TopicReplacedError: the topic was recreated or restored since the previous page.
        """
        if type(limit) is not int or limit < 1:
            raise ValueError(f"limit is {limit!r}; pass a positive number of keys")
        if not isinstance(cursor, str | None):
            raise TypeError(f"cursor is {cursor!r:.80}; pass the cursor of the previous page")
        while True:
            request = pb.ListKeysRequest(cursor=cursor, limit=min(limit, LISTED_KEYS_MAX))
            page = await self._run(KeysSession.call, request.cursor.encode(), request)
            if not (cursor := page.cursor or None) or page.keys:
                return KeyPage(
                    keys=[await self._listed_key(each) for each in page.keys], cursor=cursor
                )

    async def iter_keys(self) -> AsyncIterator[Key]:
        """Yield the keys of all pages of :meth:`list_keys`."""
        cursor = None
        while True:
            page = await self.list_keys(cursor=cursor, limit=LISTED_KEYS_MAX)
            for key in page.keys:
                yield key
            if (cursor := page.cursor) is None:
                return

    async def partition_for(self, key: object) -> int:
        """Return the partition of a key. One append can cover only the keys of one partition."""
        return await self._run(KeysSession.partition_for, await self._key(key))

    # --- Writing ---

    async def append(
        self,
        key: object,
        values: Iterable[object],
        *,
        if_offset: int | AnyOffset = ANY,
        headers: GivenHeaders = (),
        incarnation: str | None = None,
    ) -> Appended:
        """Append a record for each value, all or none, and return when they are committed.

        Args:
            key: the key of all records.
            values: a list; ``None`` in it deletes the key.
            if_offset: the offset that the key's last record must have, or ``ABSENT``.
            headers: the headers of each record.
            incarnation: that of the record which had ``if_offset``.

        Raises:
            ConflictError: the key has another offset.
            OutcomeUnknownError: the records may be written. After other errors they are not.
            TopicReplacedError: the topic was recreated or restored since ``if_offset`` was read.
        """
        given = checked_list("values", values, "use put for one value")
        shared = checked_headers(headers) if headers else ()
        records = [(key, value, shared) for value in given]
        return await self._append(records, [(key, if_offset)], incarnation)

    async def put(
        self,
        key: object,
        value: object,
        *,
        if_offset: int | AnyOffset = ANY,
        headers: GivenHeaders = (),
        incarnation: str | None = None,
    ) -> Appended:
        """Append one value, as :meth:`append` does for several."""
        return await self._append([(key, value, headers)], [(key, if_offset)], incarnation)

    async def delete(
        self, key: object, *, if_offset: int | AnyOffset = ANY, incarnation: str | None = None
    ) -> Appended:
        """Append a tombstone, as in :meth:`append`. The key is then ``ABSENT``, with no offset."""
        return await self._append([(key, None, ())], [(key, if_offset)], incarnation)

    async def append_many(
        self,
        records: Iterable[GivenRecord],
        *,
        if_offsets: Conditions = (),
        incarnation: str | None = None,
    ) -> Appended:
        """Append records for several keys of one partition, as :meth:`append` does for one key.

        Args:
            records: tuples of a key, a value, and optionally headers.
            if_offsets: the condition of each key that has one, even if it is not written.
            incarnation: that of the records which had these offsets.

        Raises:
            InvalidRequestError: the keys are in different partitions.
        """
        complete = []
        for index, each in enumerate(checked_list("records", records, "a dictionary's items()")):
            if not isinstance(each, tuple | list) or len(each) not in (2, 3):
                raise TypeError(
                    f"record {index} is {each!r:.80}; pass (key, value) or (key, value, headers)"
                )
            complete.append((*each, ())[:3])
        pairs = if_offsets.items() if isinstance(if_offsets, Mapping) else if_offsets
        return await self._append(complete, pairs, incarnation)

    # --- Requests ---

    async def _run[T](self, work: Callable[..., Awaitable[T]], *arguments: object) -> T:
        """Return ``await work(session, *arguments)``. Calls wait nowhere else."""
        host_process.notice_fork()
        self._check_open()
        if self._session is None:
            self._session = KeysSession(self._topic, self._settings, contract=self._contract)
        return await work(self._session, *arguments)

    def _check_open(self) -> None:
        if self._is_stopped:
            raise ClientClosedError("the client was stopped; create a new one")

    async def _get(self, keys: list[bytes]) -> list[KeyRecord | None]:
        found: dict[bytes, KeyRecord | None] = {}
        for some in in_requests(keys, KEYS_PER_RESPONSE_MAX):
            while left := [key for key in some if key not in found]:
                request = pb.ReadKeysRequest(keys=left)
                found |= await self._states(await self._run(KeysSession.call, left[0], request))
        return [found[key] for key in keys]

    async def _wait(
        self, offsets: dict[bytes, int], timeout_s: float | None, incarnation: str | None
    ) -> dict[bytes, KeyRecord | None]:
        timeout_ms = checked_timeout_s(timeout_s) * 1000
        checked = self._incarnation(incarnation, offsets.values())
        requests = [
            pb.WaitForKeysRequest(
                incarnation=checked, after=[version_message(key, offsets[key]) for key in some]
            )
            for some in in_requests(offsets, KEYS_PER_REQUEST_MAX)
        ]
        changed = await self._run(KeysSession.wait, requests, timeout_ms)
        if changed is None:
            what = f"key {shown_key(*offsets)}" if len(offsets) == 1 else f"{len(offsets)} keys"
            raise TimeoutError(f"no change of {what} was seen within {timeout_s} s")
        return await self._states(changed)

    async def _append(
        self,
        records: Iterable[tuple[Any, ...]],
        if_offsets: Iterable[tuple[object, int | AnyOffset]],
        incarnation: str | None,
    ) -> Appended:
        conditions: dict[bytes, int] = {}
        given: dict[bytes, object] = {}
        request = pb.AppendIfRequest()
        for key, offset in if_offsets:
            if offset is not ANY:
                raw = await self._key(key)
                given[raw], conditions[raw] = key, checked_offset("if_offset", offset)
                request.conditions.append(version_message(raw, conditions[raw]))
        for record in records:
            await self._add(request, *record)
        if not request.records:
            raise ValueError("there is nothing to append; pass at least one value")
        request.incarnation = self._incarnation(incarnation, conditions.values())
        first_key = request.records[0].key
        try:
            written = await self._run(KeysSession.append, first_key, request, conditions)
        except ConflictError as error:
            error.key = given[error.key]
            self._seen(error.incarnation)
            raise
        seen = self._seen(written.incarnation)
        return Appended(
            partition=written.partition,
            first_offset=written.first_offset,
            offset=written.last_offset,
            incarnation=seen,
        )

    def _incarnation(self, given: str | None, offsets: Iterable[int | None]) -> str:
        if given or {ABSENT, None}.issuperset(offsets):
            return given or ""
        return self._first_incarnation or ANY_INCARNATION

    def _seen(self, incarnation: str) -> str:
        self._first_incarnation = self._first_incarnation or incarnation
        return incarnation

    # --- Conversion ---

    def _may_have_schema(self, content: object) -> bool:
        known = self._contract
        is_plain = known.is_announced and not (known.has_schemas or self._asks_for_schemas)
        return not (is_plain or isinstance(content, RAW_TYPES))

    async def _key(self, key: object) -> bytes:
        settings = self._settings
        if settings.key_serializer is None and self._may_have_schema(key):
            key, _ = await self._run(KeysSession.encode, key, None)
        serialize = partial(key_bytes, key, settings.key_serializer, self._topic)
        try:
            raw = serialize(has_plain_keys=False)
        except QuotedKeyError:  # only these keys need the topic's metadata
            if not (await self._run(KeysSession.topic)).has_plain_keys:
                raise
            raw = serialize(has_plain_keys=True)
        if raw is None:
            raise TypeError("key is None; every record of a topic with a key index needs a key")
        return raw

    async def _add(
        self, request: pb.AppendIfRequest, key: object, value: object, headers: GivenHeaders
    ) -> None:
        if self._settings.value_serializer is None and self._may_have_schema(value):
            _, value = await self._run(KeysSession.encode, None, value)
        raw, headers = serialized(self._writing, value, headers)
        added = request.records.add(key=await self._key(key), value=raw)
        for name, content in checked_headers(headers) if headers else ():
            added.headers.add(key=name, value=content)
        if self._has_types:
            await self._check_readable(added)

    async def _check_readable(self, record: types_pb2.Record) -> None:
        """Reject a record for which :meth:`get` would raise :exc:`DeserializationError`."""
        try:
            await self._record(record, 0, "")
        except DeserializationError as error:
            raise TypeError(
                f"the record of key {shown_key(record.key)} was not written, because it does not "
                f"match key_type or value_type: {error.__cause__}"
            ) from None
        except OttlaError:
            pass  # An unavailable schema registry does not make the record unreadable.

    async def _states(self, response: pb.KeyStates) -> dict[bytes, KeyRecord | None]:
        seen = self._seen(response.incarnation)
        return {
            state.key: await self._record(state.record, state.partition, seen)
            if state.HasField("record")
            else None
            for state in response.states
        }

    async def _record(self, found: types_pb2.Record, partition: int, seen: str) -> KeyRecord:
        topic, offset = self._topic, found.offset
        headers = tuple((each.key, _value_in(each)) for each in found.headers)
        key, value = await self._converted(found.key, _value_in(found), headers, partition, offset)
        return KeyRecord(
            topic=topic,
            partition=partition,
            offset=offset,
            timestamp_ms=found.timestamp_ms,
            key=key,
            value=value,
            headers=headers,
            incarnation=seen,
        )

    async def _listed_key(self, key: bytes) -> Key:
        listed: Key = (await self._converted(key, None, (), None, ABSENT))[0]
        return listed

    async def _converted(
        self, key: bytes, value: bytes | None, headers: Headers, partition: int | None, offset: int
    ) -> tuple[Any, Any]:
        """Deserialize a record, or a listed key, which has no ``partition``."""
        topic = self._topic
        while True:
            try:
                return self._reading.read(key, value, headers, topic)
            except SchemaPendingError as pending:
                await self._run(lambda _, id_: self._reading.lookups.load(id_), pending.schema_id)
            except Exception as error:
                what = f"the record of key {shown_key(key)} at offset {offset}"
                if partition is None:
                    what = f"key {shown_key(key)}"
                    partition = await self._run(KeysSession.partition_for, key)
                raise DeserializationError(
                    f"{what} of {topic}-{partition} cannot be deserialized: {error}; check "
                    "key_type and value_type",
                    topic_partition=TopicPartition(topic, partition),
                    offset=offset,
                ) from error


def _value_in(message: types_pb2.Record | types_pb2.Header) -> bytes | None:
    return message.value if message.HasField("value") else None
