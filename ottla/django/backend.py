"""The backend, which stores each task as a record of its queue.

Django creates a backend per thread or request, so backends with equal options share one producer
for the life of the process. It connects at first use, and runs in the threads that wait for it.
"""

import asyncio
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import cached_property, partial
from operator import methodcaller
from typing import Any, Final
from uuid import uuid4

from django.core import checks
from django.utils import timezone

from ottla.client.admin.queue_creation import ensure_queue
from ottla.client.job_origins import origin_of
from ottla.client.producer.task_producer import TaskProducer
from ottla.client.settings import BOOTSTRAP_DEFAULT, ProducerSettings, WorkerSettings, read_settings
from ottla.client.sockets.local_client import LocalClient
from ottla.common.erasing.origins import Origin
from ottla.common.record.schedule_headers import milliseconds_of
from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.django.commits import Commits
from ottla.django.framework import (
    BaseTaskBackend,
    InvalidTask,
    TaskResultDoesNotExist,
    base,
    signals,
)
from ottla.django.options import (
    QUEUE_PREFIX,
    STORE_RESULTS,
    producer_options,
    result_lifetime_s,
    stores_results,
    worker_options,
)
from ottla.django.outbox import Header, unsent_row
from ottla.django.records import TaskRecord, decode, encode, import_task
from ottla.django.results import (
    Results,
    result_of,
    state_of,
    task_of,
    update_result,
)
from ottla.model.errors import InvalidTopicError, OttlaError
from ottla.model.replacing import replace
from ottla.model.topic_names import check_topic_name

_log = logging.getLogger("ottla.django")


class OttlaBackend(BaseTaskBackend):
    """The ``BACKEND`` of an entry in ``TASKS``."""

    supports_defer = True
    supports_async_task = True
    supports_get_result = False
    supports_priority = False

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        if self.options.get(STORE_RESULTS):
            self.supports_get_result = True

    @cached_property
    def _results(self) -> Results | None:
        return Results(self.options) if stores_results(self.options) else None

    def ottla_queue(self, queue_name: str) -> str:
        """Return the name that one of Django's queues has in the cluster.

        Raises :exc:`InvalidTopicError` if a queue cannot have that name.
        """
        name = f"{self.options.get(QUEUE_PREFIX) or ''}{queue_name}"
        check_topic_name(name)
        return name

    def validate_task(self, task: base.Task) -> None:
        """Also reject a queue name that is not valid in the cluster."""
        super().validate_task(task)
        try:
            self.ottla_queue(task.queue_name)
        except InvalidTopicError as error:
            raise InvalidTask(f"queue {task.queue_name!r} cannot be used: {error}") from None

    def enqueue(
        self, task: base.Task, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> base.TaskResult:
        """Return when the task is replicated. Raises as ``Producer.send_and_wait``.

        Inside a database transaction, the task is stored there instead, and sent after the commit.
        The result's ``enqueued_at`` is ``None`` until then.
        """
        self.validate_task(task)
        _check_importable(task)
        record = TaskRecord(
            task.module_path, uuid4().hex, list(args), dict(kwargs), timezone.now(), task.run_after
        )
        result = result_of(task, state_of(record, task.queue_name), self.alias)
        record = replace(record, args=result.args, kwargs=result.kwargs)  # checked and normalized
        value = encode(record)
        update_result(result, enqueued_at=None)

        def send(row: Any, header: Header) -> None:  # noqa: ANN401 -- Django has no types
            self._send_row(row, header, result if row.id == record.id else None)

        add = methodcaller("add", record.id, self.alias, task.queue_name, value)
        if not _shared_by(self.options).commits.enqueue(add, send):
            self._send(record, task.queue_name, value, [])
            update_result(result, enqueued_at=record.enqueued_at)
            signals.task_enqueued.send(type(self), task_result=result)
        return result

    def _send_row(self, row: Any, header: Header, result: base.TaskResult | None = None) -> None:  # noqa: ANN401
        """Send a task of the outbox. A receiver's error must not make that count as failed."""
        record = decode(value := bytes(row.value))
        self._send(record, row.queue_name, value, [header])
        state = state_of(record, row.queue_name)
        with suppress(ImportError, InvalidTask):  # another version of the project has enqueued it
            result = result or result_of(task_of(state, self.alias), state, self.alias)
            update_result(result, enqueued_at=record.enqueued_at)
            signals.task_enqueued.send_robust(type(self), task_result=result)

    def _send(
        self, record: TaskRecord, queue_name: str, value: bytes, headers: list[Header]
    ) -> None:
        """The state follows the task, because its origin needs the task's offset."""
        if results := self._results:
            headers = [*headers, results.header(record.id)]
        queue, due = self.ottla_queue(queue_name), _due_time(record.run_after)
        place = _shared_by(self.options).sender.call(
            _Sender.send, queue, value, headers, record.id, due
        )
        try:
            if results:
                results.save_first(state_of(record, queue_name), origin_of(place, value))
        except OttlaError as error:
            _log.warning(
                "task %s was sent, but has no result until it starts: %s", record.id, error
            )

    def get_result(self, result_id: str) -> base.TaskResult:
        """Return a task's current state, or raise ``TaskResultDoesNotExist``."""
        if self._results is None:
            raise NotImplementedError(
                f"TASKS[{self.alias!r}] does not store results; set {STORE_RESULTS} to True in its "
                "OPTIONS"
            )
        state = self._results.load(result_id)
        if state is None and (row := unsent_row(result_id, self.alias)) is not None:
            state = state_of(decode(bytes(row.value)), row.queue_name)
        # The task may have left the outbox meanwhile, and got its state.
        if (state := state or self._results.load(result_id)) is None:
            raise TaskResultDoesNotExist(result_id)
        return result_of(task_of(state, self.alias), state, self.alias)

    def check(self, **_: object) -> list[checks.CheckMessage]:
        """Check the options and the queue names, without connecting."""
        try:
            read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, producer_options(self.options))
            read_settings(WorkerSettings, BOOTSTRAP_DEFAULT, worker_options(self.options))
            stores_results(self.options)
            result_lifetime_s(self.options)
            for queue_name in self.queues:
                self.ottla_queue(queue_name)
        except OttlaError as error:
            return [checks.Error(str(error), obj=f"TASKS[{self.alias!r}]", id="ottla.E001")]
        return []


class _Sender:
    """A producer, and the queues that it has created or found."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._producer = TaskProducer(options)
        self._creations: dict[str, asyncio.Task[None]] = {}

    async def send(
        self,
        queue: str,
        value: bytes,
        headers: list[tuple[str, bytes]],
        task_id: str,
        due: datetime | None,
    ) -> Origin:
        """Return where the task is. A scheduled one has only its due time."""
        producer = self._producer
        await producer.start()
        if producer.settings.allow_auto_create_topics:
            creation = self._creations.get(queue)
            if creation is None or (creation.done() and creation.exception()):
                creation = asyncio.create_task(ensure_queue(producer.admin, queue))
                self._creations[queue] = may_go_unretrieved(creation)
            await shield(creation)
        schedule_id = None if due is None else task_id
        timing = await producer.timing(None if due is None else milliseconds_of(due))
        sent = await producer.send_and_wait(
            queue, value, headers=headers, schedule_id=schedule_id, **timing
        )
        if due is not None:
            return Origin(topic=queue, timestamp_ms=milliseconds_of(due))
        return Origin(
            topic=queue,
            partition=sent.partition,
            offset=sent.offset,
            timestamp_ms=sent.timestamp_ms,
        )


class _Shared:
    """What the backends with equal options share."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        own = producer_options(options)
        read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, own)  # raises before a commit would
        self.sender = LocalClient(partial(_Sender, own))
        self.commits = Commits()


_shared: Final[dict[str, _Shared]] = {}


def _shared_by(options: Mapping[str, Any]) -> _Shared:
    key = repr(options)
    return _shared.get(key) or _shared.setdefault(key, _Shared(options))


def _check_importable(task: base.Task) -> None:
    """Fail in the caller, instead of in every attempt of a worker."""
    path = task.module_path
    try:
        is_found = import_task(path).func is task.func
    except ImportError:
        is_found = False
    if not is_found:
        raise InvalidTask(
            f"a worker cannot import this task as {path}; define it at the top level of a module, "
            "with the decorator @task and a name of its own"
        )


def _due_time(run_after: datetime | None) -> datetime | None:
    """Without ``USE_TZ``, a naive time is in ``TIME_ZONE``, which Django makes the local zone."""
    due = run_after and run_after.astimezone(UTC)
    return due if due and due > datetime.now(UTC) else None
