"""Everything that the transport and the result backend need from Celery beyond their interfaces.

Celery has no public way to withdraw a task that it has received, so that part uses private
attributes of its requests. The tests run it with every pool.
"""

import itertools
import os
import threading
import time
import weakref
from collections.abc import Callable
from functools import lru_cache, partial
from traceback import format_exception_only
from typing import Any, Final

from celery import signals
from celery._state import _get_active_apps
from celery.exceptions import WorkerLostError

from ottla.common.runtime.private_names import UnsupportedVersionError, require_private_names
from ottla.model.errors import OttlaError

_worker_pids: Final[set[int]] = set()
_DEATHS: Final = (WorkerLostError, SystemExit, KeyboardInterrupt)
_run_ids: Final = itertools.count(1)


class _WithdrawnError(Exception):
    """Ends a job of the thread pool before its task starts."""


def install() -> None:
    """Connect to the signals of Celery's workers."""
    signals.worker_init.connect(_worker_starts)
    signals.task_received.connect(_follow_run)  # first, because it replaces methods
    signals.task_received.connect(_task_received)
    signals.task_received.connect(_protect_chord)


def is_ours(backend: Any) -> bool:
    """Return whether a result backend is Ottla's, without importing that."""
    return getattr(backend, "is_ottla", False) is True


def is_worker() -> bool:
    """Return whether this is the main process of a worker."""
    return os.getpid() in _worker_pids


def is_event_exchange(name: str) -> bool:
    """Return whether Celery's events go through an exchange."""
    apps = (app for app in list(_get_active_apps()) if app.configured)
    return name == "celeryev" or any(name == app.conf.event_exchange for app in apps)


def _worker_starts(sender: Any, **_: Any) -> None:
    """Workers exchange revocations at startup, and gossip, only on the transports in two lists."""
    from celery.worker.consumer import Gossip, Mingle  # noqa: PLC0415 -- only workers load these

    from ottla.celery._internal import prefetch  # noqa: PLC0415

    try:
        require_private_names("celery for workers")
    except UnsupportedVersionError as error:
        raise SystemExit(str(error)) from None  # Celery only logs the exception of a signal
    _worker_pids.add(os.getpid())
    for step in (Gossip, Mingle):
        step.compatible_transports = {*step.compatible_transports, "ottla"}
    if sender.app.conf.get("worker_disable_prefetch"):
        prefetch.install(sender.app)
    if is_ours(sender.app.backend):
        from ottla.celery._internal.ends import WatchEnds  # noqa: PLC0415

        sender.app.steps["consumer"].add(WatchEnds)
        signals.task_prerun.connect(_task_starts)


def _task_starts(task: Any, **_: Any) -> None:
    task.request._ottla_began_s = time.monotonic()  # noqa: SLF001


def _task_received(sender: Any, request: Any, **_: Any) -> None:
    allow_withdrawal = getattr(request.message.channel, "allow_withdrawal", None)
    if allow_withdrawal is None:
        return  # another transport
    if type(sender.pool).__module__ == "celery.concurrency.thread":
        take = _guard_start(request)
    else:
        take = partial(_is_waiting_for_pool, request)
    allow_withdrawal(request.message.delivery_tag, partial(_withdraw, request, take))
    if request.task.acks_late:
        request.on_failure = partial(_on_failure, weakref.ref(request))


def _protect_chord(request: Any, **_: Any) -> None:
    """In two places, Celery skips a task whose success is stored, and with it the chord's body."""
    if not request.chord or not is_ours(request.task.backend):
        return
    request._success_was_stored = partial(_success_was_stored, weakref.ref(request))  # noqa: SLF001
    is_redelivered = request.delivery_info.get("redelivered")
    if is_redelivered and request.app.conf.worker_deduplicate_successful_tasks:
        request.delivery_info["redelivered"] = _has_rejoined(request)  # or else it runs again


def _follow_run(request: Any, **_: Any) -> None:
    """Tell the relay when a task without ``acks_late`` starts and ends; see ``running``."""
    if hasattr(request.message.channel, "start_run") and not request.task.acks_late:
        request.__class__ = _followed(request.__class__)


@lru_cache(maxsize=1024)
def _followed(base: Any) -> type:
    from celery.worker import state  # noqa: PLC0415

    class Request(base):
        run_id, has_failed = 0, False

        def on_accepted(self, *arguments: Any, **options: Any) -> None:
            self.run_id = next(_run_ids)
            self.message.channel.start_run(self.message.delivery_tag, self.run_id)
            super().on_accepted(*arguments, **options)

        def on_success(self, *arguments: Any, **options: Any) -> None:
            self._end_with(partial(super().on_success, *arguments, **options), has_returned=True)

        def on_failure(self, info: Any, *arguments: Any, **options: Any) -> None:
            is_death = isinstance(_error_in(info), _DEATHS)
            report = partial(super().on_failure, info, *arguments, **options)
            self._end_with(report, is_death=is_death)

        def on_timeout(self, soft: bool, timeout: float) -> None:  # noqa: FBT001
            report = partial(super().on_timeout, soft, timeout)
            report() if soft else self._end_with(report)

        def send_event(self, kind: str, **fields: Any) -> None:
            # After a death, Celery may instead find a stored success, or retry the task.
            self.has_failed |= kind == "task-failed"
            super().send_event(kind, **fields)
            if kind == "task-revoked":  # a terminated greenlet ends without a callback
                self._end_run(is_lost=False)

        def _end_with(
            self,
            report: Callable[[], object],
            *,
            has_returned: bool = False,
            is_death: bool = False,
        ) -> None:
            """There is no result if the report fails, or if a cold shutdown has ended the task."""
            is_lost = True
            try:
                report()
                is_cut_short = self._already_cancelled or state.should_terminate is not None
                is_lost = (is_cut_short and not has_returned) or (is_death and self.has_failed)
            finally:
                self._end_run(is_lost=is_lost)

        def _end_run(self, *, is_lost: bool) -> None:
            run_id, self.run_id = self.run_id, 0
            if run_id:
                self.message.channel.end_run(run_id, is_lost=is_lost)

    return Request


def _error_in(info: Any) -> Any:
    wrapped = getattr(info.exception, "exc", None)
    return wrapped if isinstance(wrapped, BaseException) else info.exception


def _success_was_stored(reference: Callable[[], Any]) -> Any:
    request = reference()
    meta = type(request)._success_was_stored(request)  # noqa: SLF001
    return meta and _has_rejoined(request) and meta


def _has_rejoined(request: Any) -> bool:
    try:
        request.task.backend.rejoin_chord(request._context)  # noqa: SLF001
    except OttlaError:
        return False
    return True


def _on_failure(reference: Callable[[], Any], info: Any, *arguments: Any, **options: Any) -> Any:
    """Celery rejects a task without a reason, and sends its signals in the pool's processes."""
    request, error = reference(), _error_in(info)
    texts = "".join(format_exception_only(error)), info.traceback or ""
    # A frame's texts are UTF-8, which has no lone surrogates.
    reason, traceback = (each.strip().encode(errors="backslashreplace").decode() for each in texts)
    request.message.channel.note_failure(request.message.delivery_tag, reason, traceback)
    return type(request).on_failure(request, info, *arguments, **options)


def _is_waiting_for_pool(request: Any) -> bool:
    return request._apply_result is None and not request.time_start  # noqa: SLF001


def _guard_start(request: Any) -> Callable[[], bool]:
    """The thread pool queues tasks itself. Either the start or a withdrawal gets the lock."""
    first, on_accepted = threading.Lock(), request.on_accepted

    def start(*arguments: Any) -> None:
        del request.on_accepted  # a reference cycle
        if not first.acquire(blocking=False):
            raise _WithdrawnError
        on_accepted(*arguments)

    request.on_accepted = start
    return partial(first.acquire, blocking=False)


def _withdraw(request: Any, take: Callable[[], bool]) -> bool:
    """Keep a task from starting, without a trace in events or results; return whether in time."""
    from celery.worker import state  # noqa: PLC0415

    if not take():
        return False
    request._already_revoked = True  # noqa: SLF001
    state.task_ready(request)
    return True
