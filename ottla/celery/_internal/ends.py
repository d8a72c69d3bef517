"""The step of a worker that gives a result to the tasks whose jobs have ended without one.

It runs the client's ``EndWatch``, and turns a job back into Celery's request. A job of a queue that
the worker does not consume is not trusted, because its sender may have no right to run tasks here.
"""

# ruff: noqa: ANN401 -- Celery has no types

import base64
import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from celery import bootsteps
from celery.app.task import Context
from kombu import Message
from kombu.serialization import prepare_accept_content
from kombu.utils.json import loads

from ottla.celery._internal.options import layout_of, producer_options
from ottla.client.end_watch import EndWatch
from ottla.client.result_records import JobEnd

_log = logging.getLogger("ottla.celery")

_JSON: Final = "application/json"
_MALFORMED: Final = (ValueError, TypeError, LookupError, AttributeError, RecursionError)


class WatchEnds(bootsteps.StartStopStep):
    """A step of a worker's consumer. Its thread outlasts reconnections."""

    requires = ("celery.worker.consumer.tasks:Tasks",)
    _watch: EndWatch | None = None

    def __init__(self, parent: Any, **options: Any) -> None:
        super().__init__(parent, **options)
        parent.on_decode_error = partial(_reject_undecodable, parent.on_decode_error)
        parent.on_invalid_task = partial(_reject_undecodable, parent.on_invalid_task)

    def start(self, parent: Any) -> None:
        """Start the thread, if the broker is Ottla's."""
        if self._watch is None and parent.connection.transport.driver_type == "ottla":
            self._watch = watch_for(parent.app, parent.connection, partial(_consumed, parent))
            self._watch.start()

    def stop(self, parent: Any) -> None:
        """Keep the thread."""

    def shutdown(self, parent: Any) -> None:  # noqa: ARG002
        """End the thread."""
        if self._watch is not None:
            self._watch.stop()


def _consumed(consumer: Any) -> list[str]:
    """The application's list lacks queues that remote control adds, and can have others."""
    return [queue.name for queue in getattr(consumer.task_consumer, "queues", ())]


def watch_for(
    app: Any, connection: Any, queues: Callable[[], list[str]], **options: Any
) -> EndWatch:
    """Return the watch for a worker of an application."""
    layout = layout_of(connection)

    def topics() -> set[str]:
        names = queues()
        return {it for name in names for step in layout.steps for it in layout.topics(name, step)}

    def handle(end: JobEnd) -> None:
        is_trusted = end.queue in topics()
        if request := _request_of(app, end.value, is_trusted=is_trusted):
            app.backend.mark_as_ended(request, end, is_trusted=is_trusted)

    def accepts(end: JobEnd) -> bool:
        if end.ending.kind != "cancelled":  # its error callbacks must run
            return False
        with suppress(*_MALFORMED):
            envelope = loads(end.value)
            return envelope["content-type"] == _JSON and envelope["headers"]["task"] in app.tasks
        return False

    return EndWatch(
        app.backend.store,
        producer_options(connection),
        topics,
        handle,
        accepts=accepts,
        is_needed=lambda key: app.backend.is_needed(key),  # noqa: PLW0108 -- it is per thread
        **options,
    )


def _request_of(app: Any, value: bytes, *, is_trusted: bool) -> Any:
    """Return what a task would have seen as its request; ``None`` if the job is not a task."""
    try:
        envelope = loads(value)
        fields, properties = dict(envelope["headers"] or {}), envelope["properties"]
        fields |= {"delivery_info": dict(properties["delivery_info"]), "properties": properties}
    except _MALFORMED:
        return None
    accept = prepare_accept_content(app.conf.accept_content) if is_trusted else {_JSON}
    try:
        fields |= _fields_in_body(envelope, accept)
    except Exception as error:  # noqa: BLE001 -- unpickling may raise anything
        _log.warning("the steps after task %s are unknown: %r", fields.get("id"), error)
        fields["chord"], is_trusted = fields.get("group"), False
    request = Context(
        {"id": properties.get("correlation_id"), "ignore_result": None, "task": None} | fields
    )
    if not request.id or not isinstance(request.id, str):
        return None
    if request.chord and not is_trusted:
        request.chord = request.group and app.backend.body_of(request.group)
    return request


def _fields_in_body(envelope: dict[str, Any], accept: set[str]) -> dict[str, Any]:
    is_base64 = envelope["properties"].get("body_encoding") == "base64"
    message = Message(
        base64.b64decode(envelope["body"]) if is_base64 else envelope["body"],
        content_type=envelope["content-type"],
        content_encoding=envelope["content-encoding"],
        headers=envelope["headers"],
        accept=accept,
    )
    if isinstance(payload := message.decode(), dict):  # version 1 of Celery's protocol
        return {"group": payload.get("taskset"), **payload}
    args, kwargs, workflow = payload
    return {"args": args, "kwargs": kwargs, **(workflow or {})}


def _reject_undecodable(report: Callable[..., None], *arguments: Any) -> None:
    """Celery would drop the task without a result, or reject it without a reason."""
    *_, message, error = arguments
    if reject := getattr(message.channel, "reject_with", None):
        reject(message.delivery_tag, f"the task cannot be decoded: {error!r}")
    report(*arguments)
