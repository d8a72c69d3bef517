"""Implements ``ottla schema copy``."""

import asyncio
import signal
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final

import click
from rich.markup import escape

from ottla.cli.client_loop import on_signal, run_client
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, printable, say
from ottla.cli.schema_registry import other_registry
from ottla.cli.status_line import StatusLine
from ottla.client.schemas.copy_plan import CopyPlan, plan_copy
from ottla.client.schemas.copying import RegistryCopy
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.runtime.host import IS_UNIX
from ottla.model.wording import counted

SOURCE_VARIABLES: Final = "OTTLA_SOURCE_REGISTRY"

LINES_SHOWN: Final = 20
"""Of conflicts, failures or warnings; ``--json`` has them all."""


class _Step(StatusLine):
    @property
    def first_text(self) -> str:
        return "reading the source"

    def show(self, text: str) -> None:
        self.update(escape(printable(text)))


def copy(
    url: str, target: SchemaRegistry, *, prefix: str, id_gap: int, dry_run: bool, as_json: bool
) -> None:
    """Copy the registry at ``url``, and print what was changed."""
    source = other_registry(url, prefix=SOURCE_VARIABLES)

    async def call() -> tuple[CopyPlan, int, int, int | None]:
        with _cancelled_by_signals(), _Step() as step:
            plan = await plan_copy(source, target, prefix=prefix, progress=step.show)
            if plan.conflicts:
                return plan, 0, 0, None
            if dry_run:
                return plan, len(plan.imports), len(plan.deletions), None
            work = RegistryCopy(target, plan, step.show)
            next_id = await work.reserve_ids(id_gap) if plan.imports else None
            await work.run()
            return plan, work.imported_count, work.deleted_count, next_id

    plan, imported, deleted, next_id = run_client(call())
    settings = 0 if plan.conflicts else len(plan.levels) + len(plan.mode_changes)
    if as_json:
        print_json(
            {
                "dry_run": dry_run,
                "source_subjects": plan.subject_count,
                "source_versions": plan.version_count,
                "copied_versions": imported,
                "soft_deleted_versions": deleted,
                "changed_settings": settings,
                "next_id": next_id,
                "conflicts": plan.conflicts,
                "failures": plan.failures,
                "warnings": plan.warnings,
            }
        )
    elif not plan.conflicts:
        verbs = ("would copy", "soft-delete", "change")
        if not dry_run:
            verbs = ("copied", "soft-deleted", "changed")
        print(
            f"{verbs[0]} {imported:,} of {counted(plan.version_count, 'version')} in "
            f"{counted(plan.subject_count, 'subject')}, {verbs[1]} {deleted:,}, and {verbs[2]} "
            f"{counted(settings, 'setting')}"
        )
        if next_id is not None:
            print(f"new schemas get ids from {next_id}")
    _report_problems(plan)


@contextmanager
def _cancelled_by_signals() -> Iterator[None]:
    """Let SIGTERM and SIGHUP cancel the task like Ctrl-C, so that it can restore the modes."""
    task = asyncio.current_task()
    assert task is not None
    received: list[int] = []

    def cancel(number: int) -> None:
        received.append(number)
        task.cancel()

    numbers = (signal.SIGTERM, signal.SIGHUP) if IS_UNIX else (signal.SIGTERM,)
    removals = [
        on_signal(each, partial(cancel, each))
        for each in numbers
        if signal.getsignal(each) != signal.SIG_IGN
    ]
    try:
        yield
    except asyncio.CancelledError:
        say("the copy was interrupted; repeat the command to continue it")
        if received:
            raise click.exceptions.Exit(128 + received[0]) from None
        raise
    finally:
        for remove in removals:
            remove()


def _report_problems(plan: CopyPlan) -> None:
    for line in _first_lines(plan.warnings):
        say(f"warning: {line}")
    if plan.conflicts:
        remedy = (
            "nothing was changed, because records would be read with the wrong schemas; copy into "
            "a cluster that has not used these ids and versions, or select other subjects with "
            "--prefix"
        )
        raise CommandError("\n".join([*_first_lines(plan.conflicts), remedy]))
    if plan.failures:
        remedy = "the copy is incomplete; correct the above, and repeat the command"
        raise CommandError("\n".join([*_first_lines(plan.failures), remedy]))


def _first_lines(lines: Sequence[str]) -> list[str]:
    shown = [printable(line) for line in lines[:LINES_SHOWN]]
    rest = len(lines) - len(shown)
    return [*shown, f"and {rest:,} more; --json lists them all"] if rest else shown
