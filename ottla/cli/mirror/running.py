"""Implements ``ottla mirror run``, which ends with status 0 at Ctrl-C or SIGTERM."""

import asyncio
import signal
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NoReturn

from ottla.cli.client_loop import in_words_of_the_command_line, on_signal, run_client
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.mirror.sources import Schemas, open_source
from ottla.cli.output import printable, say
from ottla.cli.status_line import StatusLine
from ottla.client.admin.admin import Admin
from ottla.common.runtime.memory import keep_freed_memory
from ottla.model.errors import OttlaError
from ottla.model.wording import as_size, counted
from ottla.tools.mirror.origin import Options
from ottla.tools.mirror.preflight import preflight
from ottla.tools.mirror.running import Mirror
from ottla.tools.mirror.settings import Selection
from ottla.tools.mirror.source import Source
from ottla.tools.mirror.target import Target

SCHEMAS_INTERVAL_S: Final = 15.0

PROGRESS_INTERVAL_S: Final = 1.0

LOG_INTERVAL_S: Final = 30.0
"""Of progress lines without a terminal. None is printed while nothing changes."""


class _Progress(StatusLine):
    def __init__(self) -> None:
        super().__init__()
        self._records = self._size_bytes = 0

    @property
    def first_text(self) -> str:
        return "starting"

    def advance(self, records: int, size_bytes: int) -> None:
        self._records += records
        self._size_bytes += size_bytes

    async def show(self, mirror: Mirror) -> NoReturn:
        interval_s, last = PROGRESS_INTERVAL_S if self.is_shown else LOG_INTERVAL_S, ""
        while True:
            before_bytes = self._size_bytes
            await asyncio.sleep(interval_s)
            topics, cursors = mirror.follower.topics, mirror.follower.copier.cursors
            total = sum(each.copy.partition_count for each in topics.values())
            text = (
                f"copying {len(cursors):,} of {counted(total, 'partition')}: "
                f"{counted(self._records, 'record')} ({as_size(self._size_bytes)}), "
                f"{as_size((self._size_bytes - before_bytes) / interval_s)}/s, "
                f"lag {sum(each.lag for each in cursors.values()):,}"
            )
            if self.is_shown:
                self.update(text)
            elif text != last:
                say(last := text)


def run(
    connection: Connection,
    address: str | None,
    config: Path | None,
    selection: Selection,
    options: Options,
    *,
    check: bool,
) -> None:
    """Check the source, and unless ``check`` is set, copy it until a signal arrives."""
    keep_freed_memory()  # otherwise every response begins with page faults

    async def copy() -> None:
        with closing(open_source(address, config)) as source:
            progress = _Progress()
            async with Admin(connection.servers, **connection.options()) as admin:
                target = Target(admin)
                mirror = Mirror(
                    target,
                    source,
                    selection,
                    options=options,
                    warn=warn,
                    advance=progress.advance,
                )
                url = options.registry
                schemas = Schemas(connection, url, mirror.warn_once) if url else None
                await _begin(target, source, selection, mirror, schemas, check=check)
                if check:
                    return
                with progress:
                    async with asyncio.TaskGroup() as tasks:
                        tasks.create_task(progress.show(mirror))
                        if schemas is not None:
                            tasks.create_task(mirror.repeat(schemas.copy, SCHEMAS_INTERVAL_S))
                        await mirror.run()

    async def until_stopped() -> None:
        task = asyncio.create_task(copy())
        for number in () if check else (signal.SIGINT, signal.SIGTERM):
            on_signal(number, task.cancel)
        with suppress(asyncio.CancelledError):
            await task

    run_client(until_stopped())


async def _begin(
    target: Target,
    source: Source,
    selection: Selection,
    mirror: Mirror,
    schemas: Schemas | None,
    *,
    check: bool,
) -> None:
    """A failure is taken for a mistake in the command, unless this source was copied before."""
    copies = (await target.topics(selection.has_topic)).values()
    resumes = not check and any(each and each.address == source.address for each in copies)
    try:
        found = await preflight(target, source, selection)
        for text in found.warnings:
            mirror.warn_once(text)
        print(found.summary, flush=True)
        if found.errors and not resumes:
            raise CommandError("\n".join(found.errors))
        for text in found.errors:
            warn(text)
    except OttlaError as error:
        if not (resumes and error.retriable):
            raise
    try:
        if schemas is not None:
            await schemas.copy(dry_run=check)
    except OttlaError as error:
        if not resumes:
            raise
        mirror.warn_once(str(error))


def warn(text: str) -> None:
    """Print a warning, which may contain names from the source."""
    say(f"warning: {printable(in_words_of_the_command_line(text))}")
