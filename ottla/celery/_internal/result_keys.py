"""The lowest layer of the result backend: values and task states, on the keys of one topic.

Celery's base class names the keys and encodes the values. This class replaces its check for a
finished state with a condition, and lets a worker wait until its writes succeed.
"""

# ruff: noqa: ANN401 -- Celery has no types

import math
import operator
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property, partial
from typing import Any, Final

from celery import exceptions, states
from celery.backends.base import KeyValueStoreBackend
from kombu.utils.encoding import ensure_bytes

from ottla.celery._internal import origins, patience
from ottla.celery._internal.options import (
    layout_of,
    producer_options,
    result_connection,
    without_passwords,
)
from ottla.client.keys.values import KeyRecord
from ottla.client.result_records import Ending, Progress, ResultAddress, ending_of, progress_of
from ottla.client.results import ResultStore, is_outage, until_stored
from ottla.model.errors import ConflictError, MessageTooLargeError
from ottla.model.keys import ABSENT
from ottla.model.share_delivery import LOST_CAUSE

_SHORTENED_CHARACTERS: Final = 100_000
"""Of the text and of the traceback of an exception that is too large to store."""


class KeyBackend(KeyValueStoreBackend):
    """Celery creates one per thread or greenlet. Those with equal settings share their store."""

    is_ottla = True
    supports_autoexpire = True
    supports_failure_expires = True
    supports_result_compression = True

    def __init__(self, app: Any, url: str | None = None, **options: Any) -> None:
        super().__init__(app, url=url or "ottla://", **{"expires_type": float, **options})

    def __reduce__(self, args: Any = (), kwargs: Any = None) -> Any:
        return super().__reduce__(args, {"url": self.url, "expires": self.expires})

    def as_uri(self, include_password: bool = False) -> Any:  # noqa: FBT001, FBT002
        return self.url if include_password else without_passwords(self.url)

    def exception_safe_to_retry(self, exc: Exception) -> bool:
        return is_outage(exc)

    @cached_property
    def store(self) -> ResultStore:
        """The topic of results."""
        connection = result_connection(self.url, self.app.conf)
        kinds = (None, "result_failure_expires", "result_chord_expires")
        return ResultStore.of(
            layout_of(connection).shared_topic("states"),
            producer_options(connection),
            max(map(self._lifetime_s, kinds)),
        )

    def address_of(self, task_id: str, *, has_followers: bool) -> ResultAddress:
        """Return where a task's result is stored; the id is empty if it is ignored."""
        key = self.get_key_for_task(task_id) if task_id else b""
        return self.store.address(key, self._lifetime_s(), has_followers=has_followers)

    def _lifetime_s(self, setting: str | None = None) -> float:
        own = setting and self.app.conf.get(setting)
        return (self.expires if own is None else self.prepare_expires(own, float)) or math.inf

    def _insist[T](self, call: Callable[..., T], *arguments: Any, **options: Any) -> T:
        """A worker repeats a call until it succeeds. Others get the error, or Celery's retries."""
        bound = partial(call, *arguments, **options)
        if not patience.is_in_worker():
            return bound()
        return despite_soft_limit(partial(until_stored, bound, gives_up=patience.gives_up))

    def _retrying[T](self, call: Callable[..., T], *arguments: Any, **options: Any) -> T:
        """For the calls that Celery does not wrap in its retries itself."""
        retrying = getattr(self, "_ensure_retryable", operator.call)  # new in Celery 5.7
        result: T = retrying(partial(self._insist, call, *arguments, **options))
        return result

    # --- Keys -----------------------------------------------------------------------------------

    def get(self, key: str | bytes) -> bytes | None:
        return self.mget([key])[0]

    def mget(self, keys: Iterable[str | bytes]) -> list[bytes | None]:
        wanted = list(map(ensure_bytes, keys))
        found = self._records(wanted)
        return [self._value_of(found[key]) if key in found else None for key in wanted]

    def set(self, key: str | bytes, value: str | bytes, expires: float | None = None) -> None:
        lifetime_s = self._lifetime_s() if expires is None else expires or math.inf
        self._insist(self.store.put, ensure_bytes(key), ensure_bytes(value), lifetime_s)

    def delete(self, key: str | bytes) -> None:
        self._insist(self.store.put, ensure_bytes(key), None)

    def expire(self, key: str | bytes, value: Any) -> bool:
        """Let a key expire in ``value`` seconds or after a ``timedelta``, as Redis does."""
        raw, lifetime_s = ensure_bytes(key), max(0, self.prepare_expires(value, float) or 0)
        while record := self._records([raw]).get(raw):  # repeated for another client's write
            with suppress(ConflictError):
                self.store.renew(record, math.inf if value is None else lifetime_s)
                return True
        return False

    def incr(self, key: str | bytes) -> int:
        """Add one to a counter, which expires like a result."""
        raw = ensure_bytes(key)
        while True:  # repeated for another client's write
            last = self.store.get_many([raw], ago_s=math.inf).get(raw)
            count = 1 + (int(last.value) if last and self.store.is_live(last) else 0)
            with suppress(ConflictError):
                offset = last.offset if last else ABSENT
                self.store.put(raw, b"%d" % count, self._lifetime_s(), offset)
                return count

    def _records(self, keys: list[bytes], ago_s: float = 0) -> dict[bytes, KeyRecord]:
        read = partial(self.store.get_many, keys, ago_s=ago_s)
        return self._insist(read) if patience.is_finishing() else read()

    def _value_of(self, record: KeyRecord) -> bytes:
        """Another client may have ended the task, without knowing the format of its result."""
        value: bytes = record.value
        if ending := ending_of(record):
            error, state = failure_of(ending)
            result, traceback = self.prepare_exception(error), ending.traceback or None
            meta = self._get_result_meta(result, state, traceback, None) | {
                "task_id": self._strip_prefix(record.key),
                "children": [],
                "date_done": datetime.fromtimestamp(record.timestamp_ms / 1000, UTC).isoformat(),
            }
            value = ensure_bytes(self.encode(meta))
        return value

    # --- States ---------------------------------------------------------------------------------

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
        origin = origins.of_request(request)
        try:
            self._advance(meta, origin)
        except MessageTooLargeError:
            if state not in states.EXCEPTION_STATES:
                raise
            error = shortened(self.exception_to_python(result))
            meta |= dict.fromkeys(meta.keys() & {"args", "kwargs"})  # of `result_extended`
            traceback = traceback and traceback[:_SHORTENED_CHARACTERS]
            self._advance(
                meta | {"result": self.prepare_exception(error), "traceback": traceback}, origin
            )
        return result

    def _advance(self, meta: dict[str, Any], origin: bytes) -> None:
        """A failure gives way to a later run's state, and to ``PENDING``, which resets it."""
        state, task, since_ms = meta["status"], patience.running_task(), -math.inf
        progress = Progress.FAILED if state in states.READY_STATES else Progress.UNFINISHED
        if state == states.PENDING:
            since_ms = math.inf
        elif task is not None and task.request.id == meta["task_id"]:
            ran_s = time.monotonic() - task.request.get("_ottla_began_s", -math.inf)
            since_ms = self.store.now_ms() - ran_s * 1000
        self._insist(
            self.store.advance,
            self.get_key_for_task(meta["task_id"]),
            ensure_bytes(self.encode(meta)),
            Progress.SUCCEEDED if state == states.SUCCESS else progress,
            self._lifetime_s("result_failure_expires" if state == states.FAILURE else None),
            since_ms=since_ms,
            origins=[origin, *origins.current()],
        )

    def _final_meta(self, task_id: str) -> dict[str, Any] | None:
        """Return a task's result, if a worker or the application has stored a final one."""
        key = self.get_key_for_task(task_id)
        record = self._records([key]).get(key)
        if record is None or progress_of(record) is Progress.UNFINISHED or ending_of(record):
            return None
        meta: dict[str, Any] = self.decode_result(record.value)
        return meta


def failure_of(ending: Ending) -> tuple[Exception, str]:
    """Return the exception and the state of a task whose job has ended without its worker."""
    if ending.kind == "cancelled":
        return exceptions.TaskRevokedError(ending.reason), states.REVOKED
    is_lost = ending.kind == "lost" or ending.reason.endswith(LOST_CAUSE)
    kind = exceptions.WorkerLostError if is_lost else exceptions.TaskError
    return kind(ending.reason), states.FAILURE


def shortened(error: BaseException) -> Exception:
    """Return what stands for an exception that is too large to store."""
    text = f"{type(error).__qualname__}: {str(error)[:_SHORTENED_CHARACTERS]}"
    result: Exception = exceptions.TaskError(
        f"{text} (shortened, because it is too large to store)"
    )
    return result


def despite_soft_limit[T](call: Callable[[], T]) -> T:
    """Repeat a call that the soft time limit interrupts, if the task itself has ended in time."""
    try:
        return call()
    except exceptions.SoftTimeLimitExceeded:
        if not patience.is_finishing():
            raise
    return call()
