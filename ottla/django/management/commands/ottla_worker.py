"""``manage.py ottla_worker``: one worker per queue, until SIGTERM or Ctrl-C."""

import asyncio
from argparse import ArgumentParser
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

from django.core.management import BaseCommand, CommandError

from ottla.client.worker.worker import Worker
from ottla.django.backend import OttlaBackend
from ottla.django.execution import run_task
from ottla.django.framework import base, task_backends
from ottla.django.options import worker_options
from ottla.django.outbox_watch import watching_outboxes
from ottla.model.errors import OttlaError


class Command(BaseCommand):
    """See above."""

    help = "Run the tasks of Ottla's queues until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "queues", nargs="*", metavar="QUEUE", help="The queues. Default: the backend's QUEUES."
        )
        parser.add_argument(
            "--backend",
            default=base.DEFAULT_TASK_BACKEND_ALIAS,
            help="The entry in TASKS. Default: %(default)s.",
        )
        parser.add_argument(
            "--slots",
            type=int,
            help="How many tasks of each queue run at a time. Default: the option slots, or 1.",
        )

    def handle(self, *_: str, **arguments: Any) -> None:  # noqa: ANN401 -- from argparse
        backend = _backend(arguments["backend"])
        names = _queue_names(backend, arguments["queues"])
        try:
            options = worker_options(backend.options)
            if arguments["slots"] is not None:
                options["slots"] = arguments["slots"]
            workers = [
                Worker(backend.ottla_queue(name), partial(run_task, backend, name), **options)
                for name in names
            ]
            send = backend._send_row  # noqa: SLF001
            with _watching_ends(backend, names), watching_outboxes(backend.alias, send):
                asyncio.run(self._run(workers, names))
        except OttlaError as error:
            raise CommandError(str(error)) from error

    async def _run(self, workers: list[Worker], names: list[str]) -> None:
        """If one worker fails, stop the others and raise its error."""
        try:
            async with asyncio.TaskGroup() as group:
                for worker in workers:
                    group.create_task(worker.run())
                await asyncio.gather(*(worker.start() for worker in workers))
                self.stdout.write(f"Running the tasks of: {', '.join(names)}. Ctrl-C stops.")
                self.stdout.flush()
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None


@contextmanager
def _watching_ends(backend: OttlaBackend, names: list[str]) -> Iterator[None]:
    """Meanwhile, tasks that have become dead letters get their results."""
    if (results := backend._results) is None:  # noqa: SLF001
        yield
        return
    watch = results.watch({backend.ottla_queue(name): name for name in names})
    watch.start()
    try:
        yield
    finally:
        watch.stop()


def _backend(alias: str) -> OttlaBackend:
    if alias not in task_backends:
        known = ", ".join(task_backends)
        raise CommandError(f"TASKS has no entry {alias!r}; specify --backend with one of: {known}")
    if not isinstance(backend := task_backends[alias], OttlaBackend):
        raise CommandError(
            f"TASKS[{alias!r}] uses {type(backend).__name__}; set its BACKEND to "
            "'ottla.django.OttlaBackend', or specify another entry with --backend"
        )
    return backend


def _queue_names(backend: OttlaBackend, given: list[str]) -> list[str]:
    """An empty ``QUEUES`` allows every name."""
    for name in given:
        if backend.queues and name not in backend.queues:
            raise CommandError(
                f"queue {name!r} is not in the QUEUES of TASKS[{backend.alias!r}]; specify one of: "
                + ", ".join(sorted(backend.queues))
            )
    return sorted(set(given) or backend.queues or {base.DEFAULT_TASK_QUEUE_NAME})
