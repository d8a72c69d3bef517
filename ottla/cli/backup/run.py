"""Implements ``ottla backup``."""

import os
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from ottla.cli.arguments import AtTime
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import ByteCount, print_json, print_table, say
from ottla.cli.status_line import Progress
from ottla.common.runtime.memory import keep_freed_memory
from ottla.model.errors import OttlaError
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.model.wording import as_size, as_time, counted, named, plural
from ottla.storage.chunks.chunk import Chunk
from ottla.tools.backup import maintenance
from ottla.tools.backup.errors import DamagedBackupError, MissingBackupError
from ottla.tools.backup.manifest import Manifest, TopicBackup
from ottla.tools.backup.store import open_backups, spare_name

if TYPE_CHECKING:
    from ottla.tools.backup.capture import Created

_ONLY_THE_OWNER: Final = 0o077

GAPS_SHOWN_MAX: Final = 20
"""After a backup. Its JSON and a verification have all."""


class IncompleteError(CommandError):
    """A backup exists, but lacks records."""

    exit_code = 3


@contextmanager
def private_files() -> Iterator[None]:
    """Let only the owner read new files, because they contain records and password verifiers."""
    before = os.umask(_ONLY_THE_OWNER)
    try:
        yield
    finally:
        os.umask(before)


def create(connection: Connection, directory: str, *, full: bool, as_json: bool) -> None:
    """Create a backup, and report its size."""
    from ottla.cli.admin_call import with_admin  # noqa: PLC0415
    from ottla.tools.backup.capture import create_backup  # noqa: PLC0415 -- brings gRPC along

    keep_freed_memory()  # otherwise every response begins with page faults
    store = open_backups(directory)
    with private_files(), Progress("copied") as progress:
        created = with_admin(
            connection,
            lambda admin: create_backup(admin, store, full=full, advance=progress.advance),
        )
    report(created, store.location, progress, as_json=as_json)
    if created.manifest.gaps():
        raise _incomplete(created.manifest.number)


def _incomplete(number: int) -> IncompleteError:
    return IncompleteError(
        f"backup {number} is incomplete; make the missing records readable in the cluster, or "
        "delete them there, and create another backup"
    )


def report(created: Created, location: str, progress: Progress, *, as_json: bool) -> None:
    """Print one line about a new backup."""
    if created.left_out:
        say(f"warning: the backup lacks {named(created.left_out)}, whose restore is incomplete")
    gaps = created.manifest.gaps()
    lacks = [f"the backup lacks {gap.described(where)}" for where, gap in gaps[:GAPS_SHOWN_MAX]]
    if more := len(gaps) - len(lacks):
        lacks.append(f"the backup has {counted(more, 'more gap')}; verifying it lists all")
    for warning in (*created.warnings, *lacks):
        say(f"warning: {warning}")
    facts = _facts(created.manifest)
    facts["gaps"] = [
        {
            **partition._asdict(),
            "start_offset": gap.start_offset,
            "end_offset": gap.end_offset,
            "reason": gap.reason,
        }
        for partition, gap in gaps
    ]
    if as_json:
        print_json({**facts, "copied_bytes": progress.size_bytes, "left_out": created.left_out})
        return
    print(
        f"Created {'incomplete ' if gaps else ''}backup {created.manifest.number} in {location}: "
        f"{counted(len(_topics(created.manifest)), 'topic')}, "
        f"{as_size(_size(created.manifest))}. Copied {progress.summary()}.",
        flush=True,
    )


def _topics(manifest: Manifest) -> list[str]:
    return [topic.name for topic in manifest.topics if topic.name not in INTERNAL_TOPICS]


def _size(manifest: Manifest) -> ByteCount:
    return ByteCount(sum(file.size_bytes for file in manifest.files()))


def _records(chunks: Iterable[Chunk]) -> int:
    return sum(chunk.records for chunk in chunks)


def _facts(manifest: Manifest) -> dict[str, object]:
    names = set(_topics(manifest))
    return {
        "backup": manifest.number,
        "time": as_time(manifest.time_ms),
        "cluster_id": manifest.cluster_id,
        "topics": len(names),
        "records": sum(_records(each.chunks()) for each in manifest.topics if each.name in names),
        "size_bytes": _size(manifest),
        "status": _status(manifest.topics),
    }


def _status(topics: Iterable[TopicBackup]) -> str:
    has_gaps = any(partition.gaps for topic in topics for partition in topic.partitions)
    return "incomplete" if has_gaps else "complete"


def list_(directory: str, *, number: int | None, as_json: bool) -> None:
    """Print the backups, or the topics of one."""
    store = open_backups(directory, read_only=True)
    numbers = store.numbers()
    rows: list[Mapping[str, object]] = []
    damaged: list[str] = []
    if number is not None:
        rows += (
            {
                "topic": topic.name,
                "partitions": len(topic.partitions),
                "records": _records(topic.chunks()),
                "size_bytes": ByteCount(sum(chunk.file.size_bytes for chunk in topic.chunks())),
                "status": _status([topic]),
            }
            for topic in store.manifest(number).topics
        )
    else:
        for each in numbers:
            try:
                rows.append(_facts(store.manifest(each)))
            except DamagedBackupError as error:
                damaged.append(str(error))
            except MissingBackupError:
                continue  # pruned meanwhile
    _print(rows, as_json=as_json)
    if damaged:
        raise CommandError("\n".join(damaged))


def _print(rows: Sequence[Mapping[str, object]], *, as_json: bool) -> None:
    if as_json:
        print_json(rows)
    elif rows:
        columns = [key.removesuffix("_bytes").replace("_", " ").upper() for key in rows[0]]
        print_table(columns, [list(row.values()) for row in rows])
    else:
        say("There is nothing to list.")


def verify(directory: str, *, number: int | None, as_json: bool) -> None:
    """Verify backups; raise :exc:`CommandError` if one is damaged, or there is none."""
    store = open_backups(directory, read_only=True)
    numbers = store.numbers()
    if not numbers:
        raise CommandError(f"{store.location} has no complete backup; check the path")
    with Progress("verified") as progress:
        verification = maintenance.Verification(store, progress.advance)
        verdicts = verification.run([number] if number else numbers)
    if not verdicts:
        raise CommandError(
            f"{store.location} has no backup {number or numbers[-1]}; it has "
            f"{named(store.numbers()[::-1]) or 'none'}"
        )
    _print_verdicts(verdicts, as_json=as_json)
    if problem := store.problem_of_format():
        say(f"warning: {problem}. No restore needs it, and the next backup writes it again")
    try:
        with private_files():
            verification.mark(open_backups(directory))
        remedy = f"create an intact one with: ottla backup create {shlex.quote(directory)}"
    except OttlaError:  # such as on read-only media
        remedy = f"create an intact one with: ottla backup create --full {shlex.quote(directory)}"
    if (newest := verdicts.get(numbers[-1])) and not newest.problems and not newest.lacks:
        remedy = f"backup {numbers[-1]} is intact, so prune the others when you no longer need them"
    if lossy := [each for each, its in verdicts.items() if its.loses_records]:
        raise CommandError(f"{_backups(lossy)} cannot be restored completely; {remedy}")
    if damaged := [each for each, its in verdicts.items() if its.problems]:
        raise CommandError(f"{_backups(damaged)} can be restored despite the damage; {remedy}")
    if verdicts[max(verdicts)].lacks:
        raise _incomplete(max(verdicts))


def _print_verdicts(verdicts: Mapping[int, maintenance.Verdict], *, as_json: bool) -> None:
    found = {
        number: [*its.problems, *(f"it lacks {each}" for each in its.lacks)]
        for number, its in verdicts.items()
    }
    if as_json:
        print_json([{"backup": number, "problems": its} for number, its in found.items()])
    for number, its in verdicts.items():
        if not as_json:
            state = "damaged:" if its.problems else "incomplete:" if its.lacks else "intact."
            print(f"Backup {number} is {state}", *found[number], sep="\n  ")
        if its.lacks_spare:
            say(f"warning: {spare_name(number)} is missing, so backup {number} has one manifest")


def prune(directory: str, *, keep: int, since: AtTime | None, dry_run: bool, yes: bool) -> None:
    """Remove old backups, and name them."""
    store = open_backups(directory)
    since_ms, period_ms = since or (None, None)
    pruner = maintenance.Pruner(store, keep=keep, period_ms=period_ms)
    removed = pruner.prunable(since_ms)
    if not dry_run:
        of_all = (
            f"{len(removed):,} of {counted(len(store.numbers()), 'backup')} in {store.location}"
        )
        stakes = [f"this permanently removes {of_all}: {named(removed)}"] if removed else []
        confirm_stakes(stakes, "Remove them?", yes=yes)
        with private_files(), Progress("verified") as progress:
            removed = pruner.prune_once(since_ms, progress.advance)
    print(f"{'Would remove' if dry_run else 'Removed'} {_backups(removed)}.")
    if kept := pruner.kept_as_complete:
        print(f"Keeping {_backups(kept)}, because the later ones are incomplete.")
    if kept := pruner.kept_in_doubt:
        print(
            f"Keeping {_backups(kept)}, because the times of the other backups do not confirm "
            "their age, and a clock may be wrong; --keep alone does not depend on clocks."
        )


def _backups(numbers: Sequence[int]) -> str:
    return f"{plural(len(numbers), 'backup')} {named(numbers)}" if numbers else "no backup"
