"""The result backend, on the keys of one topic.

Celery's base class names the keys and encodes the values. This class replaces its polling with
waits in the broker, its check for a finished state with a condition, and its counter with
``chords``.
"""

from __future__ import annotations

import logging
import math
import operator
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import cached_property, partial
from typing import Any

from celery import exceptions, maybe_signature, states
from celery._state import get_current_worker_task
from celery.backends.base import KeyValueStoreBackend
from celery.result import ResultSet, allow_join_result
from celery.utils.functional import _regen
from kombu.utils.encoding import ensure_bytes

from ottla.celery._internal.chords import Added, Chord, Returned, Sized
from ottla.celery._internal.options import (
    layout_of,
    producer_options,
    result_connection,
    without_passwords,
)
from ottla.client.results import Progress, ResultStore, Watch, is_outage, until_stored

_log = logging.getLogger("ottla.celery")

_Meta = dict[str, Any]


class ResultBackend(KeyValueStoreBackend):
    """Celery creates one per thread or greenlet. Those with equal settings share their store."""

    supports_autoexpire = True
    supports_failure_expires = True
    supports_native_join = True
    supports_result_compression = True
    is_async = True  # a group then calls its `then` callbacks

    def __init__(self, app: Any, url: str | None = None, **options: Any) -> None:
        super().__init__(app, url=url or "ottla://", **{"expires_type": float, **options})

    def __reduce__(self, args: Any = (), kwargs: Any = None) -> Any:
        return super().__reduce__(args, {"url": self.url, "expires": self.expires})

    def as_uri(self, include_password: bool = False) -> Any:  # noqa: FBT001, FBT002
        return self.url if include_password else without_passwords(self.url)

    def exception_safe_to_retry(self, exc: Exception) -> bool:
        return is_outage(exc)

    @cached_property
    def _store(self) -> ResultStore:
        connection = result_connection(self.url, self.app.conf)
        kinds = (None, "result_failure_expires", "result_chord_expires")
        return ResultStore.of(
            layout_of(connection).shared_topic("states"),
            producer_options(connection),
            max(map(self._lifetime_s, kinds)),
        )

    def _lifetime_s(self, setting: str | None = None) -> float:
        own = setting and self.app.conf.get(setting)
        return (self.expires if own is None else self.prepare_expires(own, float)) or math.inf

    # --- Keys -----------------------------------------------------------------------------------

    def get(self, key: str | bytes) -> bytes | None:
        return self._store.get(ensure_bytes(key))

    def mget(self, keys: Iterable[str | bytes]) -> list[bytes | None]:
        wanted = list(map(ensure_bytes, keys))
        found = self._store.get_many(wanted)
        return [found[key].value if key in found else None for key in wanted]

    def set(self, key: str | bytes, value: str | bytes) -> None:
        self._store.put(ensure_bytes(key), ensure_bytes(value), self._lifetime_s())

    def delete(self, key: str | bytes) -> None:
        self._store.put(ensure_bytes(key), None)

    def _store_result(
        self,
        task_id: str,
        result: Any,
        state: str,
        traceback: str | None = None,
        request: Any = None,
        **_: Any,
    ) -> Any:
        meta = self._get_result_meta(result, state, traceback, request) | {"task_id": task_id}
        progress = Progress.FAILED if state in states.READY_STATES else Progress.UNFINISHED
        write = partial(
            self._store.advance,
            self.get_key_for_task(task_id),
            ensure_bytes(self.encode(meta)),
            Progress.SUCCEEDED if state == states.SUCCESS else progress,
            self._lifetime_s("result_failure_expires" if state == states.FAILURE else None),
        )
        if get_current_worker_task() is None:  # a sender, or a worker's main loop
            write()
        else:
            until_stored(write)
        return result

    # --- Waiting --------------------------------------------------------------------------------

    def wait_for(self, task_id: str, timeout: float | None = None, **options: Any) -> _Meta:
        return next(self.get_many([task_id], timeout, **options))[1]

    def wait_for_pending(
        self,
        result: Any,
        *,
        callback: Any = None,
        propagate: bool = True,
        on_interval: Any = None,
        on_message: Callable[[_Meta], None] | None = None,
        **options: Any,
    ) -> Any:
        """``on_interval`` is Celery's promise. It calls the application's function only once.

        Its own function reads all parents to raise their failure, so they are watched instead.
        """

        def report(meta: _Meta) -> None:
            if on_message and str(meta["task_id"]) == str(result.id):
                on_message(meta)

        if on_interval and any(on_interval.listeners):
            on_interval()
        parents = list(result._parents()) if on_interval and on_interval.fun else []  # noqa: SLF001
        options["on_message"] = on_message and report
        for _, meta in self._finishing([*parents, result], **options):
            if parents and meta["status"] in states.PROPAGATE_STATES:
                on_interval()
            if result._cache:  # noqa: SLF001
                break
        return result.maybe_throw(propagate=propagate, callback=callback)

    def iter_native(self, result: Any, **options: Any) -> Iterator[tuple[str, Any]]:
        """Also wait for the members of nested groups, which Celery reads without a timeout.

        If a chain fails before its last group is sent, only the group's own id gets the failure.
        """
        left = {each.id: each for each in result.results}
        unfinished = {each.id for each in _tasks_of(result.results)}
        group_id = getattr(result, "id", None) if unfinished else None
        own = [self.app.AsyncResult(group_id, backend=self)] if group_id else []
        for task_id, meta in self._finishing([*result.results, *own], **options):
            if task_id == group_id and meta["status"] == states.FAILURE:
                yield from ((each, meta) for each in left)
                return
            if task_id in left and not isinstance(left[task_id], ResultSet):
                del left[task_id]
                yield task_id, meta
            unfinished.discard(task_id)
            if not unfinished:
                break
        for group in left.values():
            yield group.id, list(group.results)

    def _finishing(self, results: Iterable[Any], **options: Any) -> Iterator[tuple[str, _Meta]]:
        """Yield the tasks of results and groups as they finish, and fulfil their result objects."""
        self._ensure_not_eager()
        waiting: dict[str, list[Any]] = {}
        for each in _tasks_of(results):
            if each._cache:  # noqa: SLF001
                yield each.id, each._cache  # noqa: SLF001
            else:
                waiting.setdefault(each.id, []).append(each)
        for task_id, meta in self.get_many(waiting, **options):
            for each in waiting[task_id]:
                each._maybe_set_cache(meta)  # noqa: SLF001
            yield task_id, meta

    def get_many(
        self,
        task_ids: Iterable[str],
        timeout: float | None = None,
        interval: float | None = 0.5,
        *,
        on_message: Callable[[_Meta], None] | None = None,
        on_interval: Callable[[], None] | None = None,
        max_iterations: int | None = None,
        READY_STATES: Collection[str] = states.READY_STATES,  # noqa: N803 -- Celery's signature
        **_: Any,
    ) -> Iterator[tuple[str, _Meta]]:
        """Yield tasks as they finish. ``interval`` only paces ``on_interval``."""
        ids = {self.get_key_for_task(each): each for each in task_ids}
        deadline_s = math.inf if timeout is None else time.monotonic() + timeout
        watch, iterations = Watch(self._store, ids, every_value=on_message is not None), 0
        step_s = (interval or 0.5) if on_interval or max_iterations else math.inf
        while (unfinished := len(watch.offsets)) and iterations < (max_iterations or math.inf):
            for record in watch.take(min(step_s, deadline_s - time.monotonic())):
                meta = self.decode_result(record.value)
                if on_message:
                    on_message(meta)
                if meta["status"] in READY_STATES and record.offset == watch.offsets[record.key]:
                    del watch.offsets[record.key]
                    yield ids[record.key], meta
            if len(watch.offsets) == unfinished:  # otherwise the response may have been full
                iterations += 1
                if time.monotonic() >= deadline_s:
                    raise exceptions.TimeoutError("The operation timed out.")
            if watch.offsets and on_interval:
                on_interval()

    # --- Chords ---------------------------------------------------------------------------------

    def apply_chord(self, header_result_args: Any, body: Any, **_: Any) -> None:  # noqa: ARG002
        """Save the shape of a header with nested groups. A generator must not be consumed here."""
        group_id, results = header_result_args
        if not isinstance(results, _regen) and any(isinstance(it, ResultSet) for it in results):
            shape = self.encode({"result": self.app.GroupResult(group_id, results).as_tuple()})
            self._store.put(self.get_key_for_group(group_id), ensure_bytes(shape))

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        self._chord(group_id).note(Sized(chord_size))

    def add_to_chord(self, group_id: str, result: Any) -> None:
        self._chord(group_id).note(Added(str(result.id)))

    def on_chord_part_return(self, request: Any, state: str, result: Any, **_: Any) -> None:
        if not request.id or not request.group:
            return
        encoded = ensure_bytes(self.encode([self.encode_result(result, state)]))
        has_failed = state in states.PROPAGATE_STATES
        member = Returned(str(request.id), request.group_index, has_failed, encoded)
        chord = self._chord(request.group)
        retrying = getattr(self, "_ensure_retryable", operator.call)  # new in Celery 5.7
        if (members := retrying(until_stored, partial(chord.join, member))) is None:
            return
        body = maybe_signature(request.chord, app=self.app)
        try:
            self._send_body(body, request.group, members)
        except exceptions.ChordError as error:
            _log.exception("chord %s failed", request.group)
            self.chord_error_from_stack(body, error)
        retrying(chord.close)

    def rejoin_chord(self, request: Any) -> None:
        """Complete the part of a task whose process may have died after it stored its success."""
        meta = self.get_task_meta(request.id)
        if meta["status"] == states.SUCCESS:
            self.on_chord_part_return(request, states.SUCCESS, meta["result"])

    def _chord(self, group_id: str) -> Chord:
        return Chord(self._store, self.get_key_for_chord(group_id))

    def _send_body(self, body: Any, group_id: str, members: list[Returned]) -> None:
        """The errors begin as those of Celery's own backends, because applications match them."""
        values = [self.decode(each.result)[0] for each in members]
        for member, value in zip(members, values, strict=True):
            if member.has_failed:
                cause = self.exception_to_python(value)
                raise exceptions.ChordError(
                    f"Dependency {member.task_id} raised {cause!r}"
                ) from cause
        try:
            header = self.restore_group(group_id)
            if header and any(isinstance(each, ResultSet) for each in header):
                with allow_join_result():
                    values = header.join_native(self.app.conf.result_chord_join_timeout)
            getattr(self.app.amqp, "_retry_publish", operator.call)(body.delay, values)
        except Exception as error:
            raise exceptions.ChordError(f"Callback error: {error!r}") from error


def _tasks_of(results: Iterable[Any]) -> Iterator[Any]:
    for each in results:
        yield from _tasks_of(each.results) if isinstance(each, ResultSet) else [each]
