"""The result backend. This top layer replaces Celery's polling with waits in the broker.

``result_keys`` stores states, and ``workflows`` acts on the end of a task.
"""

import math
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from functools import cached_property
from typing import Any, Final

from celery import exceptions, states
from celery._state import task_join_will_block
from celery.result import ResultSet

from ottla.celery._internal import job_headers
from ottla.celery._internal.awaited import Awaited
from ottla.celery._internal.workflows import WorkflowBackend
from ottla.client.results import Watch
from ottla.model.errors import RequestTimedOutError

_PAUSE_MAX_S: Final = 0.5
"""Waits that follow each other within this time count as one, as those of ``join`` must."""

_EXPIRY_SETTINGS: Final = (None, "result_failure_expires")

_Meta = dict[str, Any]


class ResultBackend(WorkflowBackend):
    """See above."""

    supports_native_join = True
    is_async = True  # a group then calls its `then` callbacks

    _waited_from_s = _waited_until_s = -math.inf

    @cached_property
    def _awaited(self) -> Awaited:
        return Awaited.of(self.store)

    def cleanup(self) -> None:
        """Free the space of expired results now. Workers do that regularly."""
        from ottla.client.result_sweep import sweep  # noqa: PLC0415 -- senders do not need it

        while sweep(self.store, self.is_needed):
            pass

    # --- Expecting ------------------------------------------------------------------------------

    def on_task_call(self, producer: Any, task_id: str) -> None:  # noqa: ARG002
        job_headers.last_call.set((task_id, self))
        if not task_join_will_block():
            self._awaited.add(self.get_key_for_task(task_id), is_sent=True)

    def add_pending_result(self, result: Any, weak: bool = False, **_: Any) -> Any:  # noqa: ARG002, FBT001, FBT002
        if result.id and not task_join_will_block():
            self._awaited.add(self.get_key_for_task(result.id))
        return result

    def remove_pending_result(self, result: Any) -> Any:
        if result.id and "_awaited" in vars(self):  # a finalizer must not read the settings
            self._awaited.remove(self.get_key_for_task(result.id))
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
        watch, iterations = self._watch(ids, every_value=on_message is not None), 0
        step_s = (interval or 0.5) if on_interval or max_iterations else math.inf
        records = list(filter(None, map(self._awaited.take, ids)))
        watch.offsets |= {each.key: each.offset for each in records}
        while (unfinished := len(watch.offsets)) and iterations < (max_iterations or math.inf):
            records = records or watch.take(min(step_s, deadline_s - time.monotonic()))
            for record in records:
                meta = self.decode_result(self._value_of(record))
                if on_message:
                    on_message(meta)
                if meta["status"] in READY_STATES and record.offset == watch.offsets[record.key]:
                    del watch.offsets[record.key]
                    self._waited_until_s = time.monotonic()
                    yield ids[record.key], meta
            records = []
            if len(watch.offsets) == unfinished:  # otherwise the response may have been full
                iterations += 1
                if time.monotonic() >= deadline_s:
                    raise exceptions.TimeoutError("The operation timed out.")
                with suppress(RequestTimedOutError):  # the wait itself outlasts an outage
                    self._awaited.collect(min(map(self._lifetime_s, _EXPIRY_SETTINGS)))
            if watch.offsets and on_interval:
                on_interval()

    def _watch(self, keys: Iterable[bytes], *, every_value: bool) -> Watch:
        if time.monotonic() > self._waited_until_s + _PAUSE_MAX_S:
            self._waited_from_s = time.monotonic()
        since_s = {key: self._awaited.since_s(key, self._waited_from_s) for key in keys}
        return Watch(self.store, since_s, every_value=every_value)


def _tasks_of(results: Iterable[Any]) -> Iterator[Any]:
    for each in results:
        yield from _tasks_of(each.results) if isinstance(each, ResultSet) else [each]
