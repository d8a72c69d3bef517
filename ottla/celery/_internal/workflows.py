"""The middle layer of the result backend: what follows from the end of a task.

Every failure goes through ``mark_as_failure``: those that Celery reports, revocations, and the jobs
that end without a worker. It stores the result, tells the task's chord, fails all that would have
followed, and calls the error callbacks. Each step can be repeated. A mark after the last one keeps
a later report of the same failure, such as its dead letter, from repeating the callbacks.
"""

# ruff: noqa: ANN401 -- Celery has no types

import logging
import operator
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, Final

from celery import exceptions, maybe_signature, signals, states
from celery.app.task import Context
from celery.backends.base import KeyValueStoreBackend
from celery.exceptions import QueueNotFound
from celery.result import ResultSet, allow_join_result
from celery.utils.functional import _regen, maybe_list
from kombu.exceptions import EncodeError
from kombu.utils.encoding import ensure_bytes

from ottla.celery._internal import origins, patience, worker_hooks
from ottla.celery._internal.canvas import Signature, unsent_in
from ottla.celery._internal.chords import BODY_SUFFIX, Chord, Returned, Sized, chord_key_of
from ottla.celery._internal.options import layout_of
from ottla.celery._internal.result_keys import KeyBackend, despite_soft_limit, failure_of, shortened
from ottla.client.job_origins import origin_of
from ottla.client.result_records import JobEnd, Progress, progress_of
from ottla.client.results import Watch
from ottla.common.erasing.origins import Origin
from ottla.model.errors import MessageTooLargeError, OriginErasedError

_log = logging.getLogger("ottla.celery")

_REPORTED: Final = ".reported"
_REPORTED_LIFETIME_S: Final = 60
"""A dead letter that is written later than this is taken for the end of another run."""

_OUTAGE_MIN_S: Final = 1
_HEAD_START_S: Final = 10
"""After an outage, a process beyond its hard time limit gets this long to store its result."""

_called: Final[ContextVar[list[str]]] = ContextVar("called")
"""The error callbacks that have run, while a chord fails."""


class WorkflowBackend(KeyBackend):
    """See above."""

    # --- Ends that Celery reports ---------------------------------------------------------------

    def mark_as_done(self, *arguments: Any, **options: Any) -> None:
        with patience.finishing():
            super().mark_as_done(*arguments, **options)

    def mark_as_retry(self, *arguments: Any, **options: Any) -> Any:
        with patience.finishing():
            return super().mark_as_retry(*arguments, **options)

    def mark_as_revoked(
        self,
        task_id: str,
        reason: str = "",
        request: Any = None,
        store_result: bool = True,  # noqa: FBT001, FBT002 -- Celery's signature
        state: str = states.REVOKED,
    ) -> None:
        error = exceptions.TaskRevokedError(reason)
        self.mark_as_failure(task_id, error, None, request, store_result, False, state)  # noqa: FBT003

    def mark_as_failure(  # noqa: PLR0917 -- Celery's signature
        self,
        task_id: str,
        exc: BaseException,
        traceback: str | None = None,
        request: Any = None,
        store_result: bool = True,  # noqa: FBT001, FBT002 -- Celery's signature
        call_errbacks: bool = True,  # noqa: FBT001, FBT002
        state: str = states.FAILURE,
    ) -> None:
        with patience.finishing(), origins.writing_for(origins.of_request(request)):
            if request and self._has_ended_in_time(task_id, exc):
                self.rejoin_chord(request)
                return
            if store_result:
                self.store_result(task_id, exc, state, traceback=traceback, request=request)
            if request:
                self._fail_followers(request, exc, traceback, state, call_errbacks=call_errbacks)

    def _fail_followers(
        self,
        request: Any,
        error: BaseException,
        traceback: str | None,
        state: str,
        *,
        call_errbacks: bool,
        trusts_bodies: bool = True,
    ) -> None:
        chain, errbacks = getattr(request, "chain", None), call_errbacks and request.errbacks
        if request.chord:
            self.on_chord_part_return(request, state, error)
        self._fail_chain(chain, error, traceback, state=state, trusts_bodies=trusts_bodies)
        if errbacks:
            self._call_task_errbacks(request, error, traceback)
        if (request.chord or chain or errbacks) and patience.is_finishing():
            self.set(self.get_key_for_task(request.id, _REPORTED), b"", _REPORTED_LIFETIME_S)

    def _fail_chain(
        self,
        chain: Iterable[Signature] | None,
        exc: BaseException,
        traceback: str | None = None,
        *,
        state: str = states.FAILURE,
        trusts_bodies: bool = True,
        called: Collection[str] = (),
        **_: Any,
    ) -> None:
        """Unlike Celery's, this reaches into groups and chords. The last step comes first."""
        if state not in states.PROPAGATE_STATES or not (unsent := list(unsent_in(chain or ()))):
            return
        keys = [self.get_key_for_task(each.id) for each in unsent]
        found = self._records(keys)
        for key, (task_id, signature, membership) in zip(keys, unsent, strict=True):
            options = signature["options"]
            request = Context({**signature, **options}, id=task_id, group=options.get("group_id"))
            is_final = key in found and progress_of(found[key]) is not Progress.UNFINISHED
            if not is_final and self.stores_failure(signature.get("task"), options):
                self.store_result(task_id, exc, state, traceback=traceback, request=request)
            if membership:
                request.group, request._ottla_called = membership.group_id, called  # noqa: SLF001
                request.chord = membership.body if trusts_bodies else self.body_of(request.group)
                if request.chord:
                    self.on_chord_part_return(request, state, exc)

    def _has_ended_in_time(self, task_id: str, error: BaseException) -> bool:
        """A process may reach its hard time limit while it only waits to store a success."""
        if not isinstance(error, exceptions.TimeLimitExceeded) or not worker_hooks.is_worker():
            return False
        began_s, meta = time.monotonic(), self._final_meta(task_id)
        if meta is None and time.monotonic() > began_s + _OUTAGE_MIN_S:
            watch = Watch(self.store, {self.get_key_for_task(task_id): began_s}, every_value=False)
            deadline_s = time.monotonic() + _HEAD_START_S
            while meta is None and (left_s := deadline_s - time.monotonic()) > 0:
                self._insist(watch.take, left_s)
                meta = self._final_meta(task_id)
        return meta is not None and meta["status"] == states.SUCCESS

    def stores_failure(self, name: str | None, options: Signature) -> bool:
        """Return whether a task that is sent with these options stores its failure."""
        task, settings = self.app.tasks.get(name), self.app.conf
        is_ignored = options.get("ignore_result")
        if is_ignored is None:
            is_ignored = task.ignore_result if task else settings.task_ignore_result
        anyway = task.store_errors_even_if_ignored if task else False
        return bool(not is_ignored or anyway or settings.task_store_errors_even_if_ignored)

    # --- Ends without a worker ------------------------------------------------------------------

    def mark_as_ended(self, request: Any, end: JobEnd, *, is_trusted: bool) -> None:
        """Do what the job's worker has not done. An untrusted job's signatures are never run."""
        with patience.finishing(), origins.writing_for(end.origin):
            meta = self._final_meta(request.id)
            if meta and meta["status"] == states.SUCCESS:
                self.rejoin_chord(request)
                return
            stores = self.stores_failure(request.task, {"ignore_result": request.ignore_result})
            mark = self.get_key_for_task(request.id, _REPORTED)
            ago_s = (self.store.now_ms() - end.timestamp_ms) / 1000
            if (meta or not stores) and self._records([mark], ago_s):
                return
            (error, state), traceback = failure_of(end.ending), end.ending.traceback or None
            if meta:
                error, state, traceback = meta["result"], meta["status"], meta["traceback"]
            elif stores:
                self.store_result(request.id, error, state, traceback=traceback, request=request)
            calls = is_trusted and state == states.FAILURE and end.ending.kind != "cancelled"
            self._fail_followers(
                request, error, traceback, state, call_errbacks=calls, trusts_bodies=is_trusted
            )

    def rejoin_chord(self, request: Any) -> None:
        """Complete the part of a task whose process may have died after it stored its success."""
        with patience.finishing():
            meta = self._final_meta(request.id) if request.chord else None
            if meta and meta["status"] == states.SUCCESS:
                self.on_chord_part_return(request, states.SUCCESS, meta["result"])

    # --- Chords ---------------------------------------------------------------------------------

    def apply_chord(self, header_result_args: Any, body: Any, **_: Any) -> None:
        """Save the body, and the shape of nested groups. A generator must not be consumed here."""
        group_id, results = header_result_args
        if not isinstance(results, _regen) and any(isinstance(it, ResultSet) for it in results):
            shape = self.encode({"result": self.app.GroupResult(group_id, results).as_tuple()})
            self._retrying(self.store.put, self.get_key_for_group(group_id), ensure_bytes(shape))
        with suppress(EncodeError, MessageTooLargeError, QueueNotFound):  # each member has it too
            key = self.get_key_for_chord(group_id, BODY_SUFFIX)
            value = ensure_bytes(self.encode(body))
            self._retrying(self.store.put, key, value, origins=self._origins_of_unsent(body, value))

    def _origins_of_unsent(self, signature: Any, value: bytes) -> list[bytes]:
        """A signature has ``args`` and ``kwargs``, as its job will."""
        if (broker := self.app.connection_for_write()).transport_cls != "ottla":
            return []
        queue = self.app.amqp.router.route(dict(signature.options), signature.task)["queue"].name
        return [origin_of(Origin(topic=topic), value) for topic in layout_of(broker).topics(queue)]

    def body_of(self, group_id: str) -> Signature | None:
        """Return a chord's body, for a member whose own copy is unreadable or untrusted."""
        body: Signature | None = self.decode(
            self.get(self.get_key_for_chord(group_id, BODY_SUFFIX))
        )
        return body

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        self._retrying(self._chord(group_id).note, Sized(chord_size))

    def add_to_chord(self, group_id: str, result: Any) -> None:
        task = patience.running_task()
        self._retrying(self._chord(group_id).add, str(result.id), task.request.id if task else "")
        if task is not None:
            signals.after_task_publish.connect(_confirm_addition)
            vars(task.request).setdefault("_ottla_unsent", {})[str(result.id)] = self, group_id

    def on_chord_part_return(self, request: Any, state: str, result: Any, **_: Any) -> None:
        if not request.id or not request.group:
            return
        with patience.finishing():
            try:
                members = self._join(request, state, result)
            except MessageTooLargeError:
                if not isinstance(result, BaseException):
                    raise
                members = self._join(request, state, shortened(result))
            if members is None:
                return
            body = maybe_signature(request.chord, app=self.app)
            try:
                self._send_body(body, request.group, members)
            except exceptions.ChordError as error:
                _log.exception("chord %s failed", request.group)
                with origins.writing_for(
                    *next((it.origins for it in members if it.has_failed), ())
                ):
                    self.chord_error_from_stack(body, error)
            self._retrying(self._chord(request.group).close)

    def chord_error_from_stack(self, callback: Any, exc: BaseException | None = None) -> Any:
        """Also fail the steps of the body, and an outer chord that waits for it.

        Celery may have copied the error callbacks of all outer chords to this body. They run only
        in the innermost one that fails, and each chord tells the next which have run.
        """
        called = list(getattr(callback, "_ottla_called", ()))
        with patience.finishing():
            token = _called.set(called)
            try:
                info = super().chord_error_from_stack(callback, exc)
            finally:
                _called.reset(token)
            has_failed_chain = hasattr(KeyValueStoreBackend, "_fail_chain")  # new in Celery 5.7
            chain = () if has_failed_chain else callback.options.get("chain") or ()
            error = exc or exceptions.ChordError("the chord failed")
            self._fail_chain([*chain, callback], error, called=called)
            return info

    def _call_task_errbacks(self, request: Any, exc: BaseException, traceback: str | None) -> None:
        """Which callbacks of a group's members Celery calls depends on its version."""
        _called.get([]).extend(map(_identity, maybe_list(request.errbacks) or ()))
        super()._call_task_errbacks(request, exc, traceback)

    def is_needed(self, key: bytes) -> bool:
        """Return whether records without a lifetime must stay. Those of a closed chord need not."""
        if key.startswith(self.chord_keyprefix):
            is_open = Chord(self.store, chord_key_of(key)).is_open()
            return key.endswith(BODY_SUFFIX.encode()) if is_open is None else is_open
        if key.startswith(self.group_keyprefix):
            return self._chord(self._strip_prefix(key)).is_open() is not False
        return self.store.get(key) is not None

    def _chord(self, group_id: str) -> Chord:
        return Chord(self.store, self.get_key_for_chord(group_id))

    def _join(self, request: Any, state: str, result: Any) -> list[Returned] | None:
        """A member's value is a list: its result, and the error callbacks that it has called."""
        called = getattr(request, "_ottla_called", ())
        encoded = ensure_bytes(self.encode([self.encode_result(result, state), *called]))
        has_failed = state in states.PROPAGATE_STATES
        sources = (origins.of_request(request), *origins.current())
        member = Returned(
            str(request.id), request.group_index, has_failed, encoded, origins=sources
        )
        lazy = () if has_failed else getattr(request, "_ottla_unsent", ())
        with suppress(OriginErasedError):
            return self._retrying(self._chord(request.group).join, member, lazy)
        return None

    def _send_body(self, body: Any, group_id: str, members: list[Returned]) -> None:
        """The errors begin as those of Celery's own backends, because applications match them."""
        decoded = [self.decode(each.result) for each in members]
        values = [each[0] for each in decoded]
        if called := {errback for each in decoded for errback in each[1:]}:
            body._ottla_called = sorted(called)  # noqa: SLF001
            # The members of a group have their own copies.
            for signature in (body, *(each.signature for each in unsent_in([body]))):
                signature["options"]["link_error"] = [
                    each for each in _errbacks_of(signature) if _identity(each) not in called
                ]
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
                    timeout_s = self.app.conf.result_chord_join_timeout
                    values = self._insist(header.join_native, timeout_s)
            publish = getattr(self.app.amqp, "_retry_publish", operator.call)
            despite_soft_limit(partial(publish, body.delay, values))
        except Exception as error:
            raise exceptions.ChordError(f"Callback error: {error!r}") from error


def _errbacks_of(signature: Signature) -> list[Signature]:
    return list(maybe_list(signature["options"].get("link_error")) or ())


def _identity(errback: Signature) -> str:
    return repr((errback["task"], list(errback.get("args") or ()), errback.get("kwargs") or {}))


def _confirm_addition(headers: Any, body: Any, **_: Any) -> None:
    """Version 1 of Celery's protocol has the id in the body."""
    task, task_id = patience.running_task(), (headers or {}).get("id") or body["id"]
    if task is not None and (found := task.request.get("_ottla_unsent", {}).pop(task_id, None)):
        backend, group_id = found
        backend._retrying(backend._chord(group_id).confirm, task_id, task.request.id)  # noqa: SLF001
