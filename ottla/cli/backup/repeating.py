"""Implements ``ottla backup create --every``, which ends with status 0 at Ctrl-C or SIGTERM."""

import asyncio
import signal
from contextlib import suppress
from functools import lru_cache, partial
from pathlib import Path
from random import SystemRandom
from typing import Final, NoReturn

from msgspec import Struct

from ottla.cli.arguments import AtTime
from ottla.cli.backup.run import private_files, report
from ottla.cli.client_loop import in_words_of_the_command_line, run_client
from ottla.cli.connection import Connection
from ottla.cli.metrics_port import serve_metrics
from ottla.cli.output import say
from ottla.cli.status_line import Progress
from ottla.client.admin.admin import Admin
from ottla.client.admin.backup_reports import REPORTS_TOPIC, report_backups
from ottla.client.producer.producer import Producer
from ottla.common.config.addresses import Address
from ottla.common.runtime.memory import keep_freed_memory
from ottla.common.runtime.objects import StoreUnavailableError
from ottla.common.runtime.stores import open_blocking_store
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.runtime.threaded_store import DaemonThreads
from ottla.model.errors import OttlaError
from ottla.tools.backup.capture import create_backup
from ottla.tools.backup.location import FOLLOW_INTERVAL_S, follow_erasures
from ottla.tools.backup.maintenance import Pruner
from ottla.tools.backup.manifest import Manifest
from ottla.tools.backup.repeating import Repetition
from ottla.tools.backup.store import backups_in

REPORT_DELIVERY_MS: Final = 10_000
"""The next backup reports again, so a report is not retried for the usual two minutes."""


class Schedule(Struct, frozen=True, kw_only=True):
    """The options that belong to ``--every``."""

    interval_ms: int
    keep: int | None
    keep_since: AtTime | None
    metrics_listen: Address | None
    shared: bool
    report: bool


def repeat(
    connection: Connection, directory: str, schedule: Schedule, *, full: bool, as_json: bool
) -> None:
    """Create backups until a signal arrives. With ``full``, the first one reuses nothing."""
    keep_freed_memory()  # otherwise every response begins with page faults
    store = backups_in(open_blocking_store(directory))
    try:
        store.objects.check()
    except StoreUnavailableError as error:
        _warn(f"the store is unavailable, and is retried: {error}")
    repetition = Repetition(
        store, schedule.interval_ms, _warn, is_shared=schedule.shared, random=SystemRandom()
    )
    date_ms, period_ms = schedule.keep_since or (None, None)
    pruner = Pruner(store, keep=schedule.keep or 1, period_ms=period_ms, thins=True)
    prunes = schedule.keep or schedule.keep_since
    if not prunes:
        _warn("no backup is ever removed; specify --keep-since or --keep to prune them")
    if schedule.metrics_listen is not None:
        serve_metrics(schedule.metrics_listen, repetition.registry)

    async def create() -> Manifest:
        nonlocal full
        # A new client each time has no stale connection.
        async with Admin(connection.servers, **connection.options()) as admin:
            await _tell_cluster(admin, connection, schedule, pruner, None)
            with Progress("copied") as progress:
                created = await create_backup(admin, store, full=full, advance=progress.advance)
            if not created.manifest.gaps():
                await _tell_cluster(admin, connection, schedule, pruner, created.manifest.time_ms)
        full = False
        report(created, store.location, progress, as_json=as_json)
        return created.manifest

    def since_ms() -> int | None:
        return date_ms if period_ms is None else SystemClock().wall_ms() - period_ms

    async def until_stopped() -> None:
        task = asyncio.create_task(repetition.run(create, pruner if prunes else None, since_ms))
        following = asyncio.create_task(_follow_erasures(connection, directory))
        task.add_done_callback(lambda _: following.cancel())
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
        for each in (following, task):
            with suppress(asyncio.CancelledError):
                await each

    with private_files():
        run_client(until_stopped())


async def _follow_erasures(connection: Connection, directory: str) -> NoReturn:
    """It has a store of its own, because a failed backup interrupts all calls to the other."""
    store, loop = backups_in(open_blocking_store(directory)), asyncio.get_running_loop()
    run = partial(loop.run_in_executor, DaemonThreads(1, "ottla-erasures"))
    warn_once = lru_cache(maxsize=1)(_warn)
    while True:
        with suppress(OttlaError):  # The backups report that the cluster is unavailable.
            async with Admin(connection.servers, **connection.options()) as admin:
                while True:
                    await follow_erasures(admin, store, run, warn_once)
                    await asyncio.sleep(FOLLOW_INTERVAL_S)
        await asyncio.sleep(FOLLOW_INTERVAL_S)


async def _tell_cluster(
    admin: Admin, connection: Connection, schedule: Schedule, pruner: Pruner, backup_ms: int | None
) -> None:
    """Do what ``--report`` asks for. A failure must not keep a backup from being created."""
    if not schedule.report:
        return
    options = connection.options()
    options["request_timeout_ms"] = REPORT_DELIVERY_MS // 2
    try:
        await report_backups(
            admin,
            Producer(connection.servers, delivery_timeout_ms=REPORT_DELIVERY_MS, **options),
            interval_ms=schedule.interval_ms,
            backup_ms=backup_ms,
            now_ms=SystemClock().wall_ms(),
            location=_absolute(pruner.location),
            keep_ms=pruner.period_ms,
            oldest_ms=pruner.oldest_ms,
        )
    except (OttlaError, TimeoutError) as error:
        _warn(f"cannot write to topic {REPORTS_TOPIC}: {str(error) or 'the request timed out'}")


def _absolute(location: str) -> str:
    return location if "://" in location else str(Path(location).resolve())


def _warn(text: str) -> None:
    say(f"warning: {in_words_of_the_command_line(text)}", level="WARNING")
