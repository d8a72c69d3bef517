"""Implements ``ottla archive``."""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext
from typing import Final

from msgspec import Struct, to_builtins

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, say
from ottla.cli.status_line import StatusLine
from ottla.client.admin.admin import Admin
from ottla.common.runtime.bounded_map import for_each
from ottla.model.archive_repair import (
    FROM_REPLICA,
    FROM_STORE,
    GIVEN_UP,
    ArchiveCheck,
    ArchiveFault,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.wording import as_size, counted, named
from ottla.tools.backup.archive_repair import PartitionRepair, ranges_of
from ottla.tools.backup.leaders import PARTITIONS_AT_ONCE, Leaders
from ottla.tools.backup.store import open_backups

_SOURCES: Final = {FROM_STORE: "the other objects", FROM_REPLICA: "the leader's disk"}


class RepairOptions(Struct, frozen=True, kw_only=True):
    """Those of ``ottla archive repair``."""

    dry_run: bool
    backup: str | None
    give_up: Sequence[tuple[TopicPartition, range]]
    yes: bool
    quick: bool
    as_json: bool


class _Run(StatusLine):
    """The progress and the results of a command."""

    first_text = "checking the archive"

    def __init__(self, *, quick: bool) -> None:
        super().__init__()
        self._success = (
            "All objects exist; --quick does not verify chunks."
            if quick
            else "The archive is intact."
        )
        self.partitions: list[PartitionRepair] = []
        self.failed: dict[TopicPartition, str] = {}
        self.objects = self._read_bytes = self._finished = 0

    def advance(self, objects: int, read_bytes: int) -> None:
        self.objects += objects
        self._read_bytes += read_bytes
        total = counted(len(self.partitions), "partition")
        self.update(f"finished {self._finished} of {total}; checked {self.summary}")

    @property
    def summary(self) -> str:
        return f"{counted(self.objects, 'object')}, and read {as_size(self._read_bytes)}"

    async def over(
        self,
        admin: Admin,
        topics: Sequence[str],
        work: Callable[[PartitionRepair], Awaitable[None]],
        *,
        required: Sequence[TopicPartition] = (),
    ) -> None:
        """Work on the partitions of ``topics`` and the ``required`` ones, or else on all."""

        async def attempt(each: PartitionRepair) -> None:
            try:
                await work(each)
            except OttlaError as error:
                self.failed[each.partition] = str(error)
            self._finished += 1

        leaders, names = Leaders(admin), sorted({*topics, *(each.topic for each in required)})
        self.partitions = [
            PartitionRepair(leaders, topic, number)
            for topic in sorted(await admin.describe_topics(names or None), key=lambda it: it.name)
            for number in range(len(topic.partitions))
            if not required or topic.name in topics or (topic.name, number) in required
        ]
        if unknown := set(required).difference(each.partition for each in self.partitions):
            raise CommandError(f"there is no partition {min(unknown)}; check --give-up")
        with self:
            await for_each(self.partitions, attempt, at_once=PARTITIONS_AT_ONCE)

    def report(self, outcome: Callable[[ArchiveFault], str], *, as_json: bool) -> None:
        """Print the results; raise :exc:`CommandError` if a partition could not be checked."""
        # Several partitions may report the archive's identity, which has no offsets.
        faults = {
            (each.partition if fault.offsets else None, fault): None
            for each in self.partitions
            for fault in sorted(each.faults, key=lambda it: it.start_offset)
        }
        for each in self.partitions:
            for warning in each.warnings:
                say(f"warning: {warning}")
            if each.kept:
                say(
                    f"note: {each.partition} has objects outside its log, which were given up or "
                    f"are newer than a restored copy of the cluster; {each.kept} lists them"
                )
        if as_json:
            print_json(
                {
                    "objects": self.objects,
                    "read_bytes": self._read_bytes,
                    "faults": [_fields(at) | to_builtins(fault) for at, fault in faults],
                    "failed": [_fields(at) | {"error": why} for at, why in self.failed.items()],
                }
            )
        else:
            for at, fault in faults:
                what = "the page of offsets" if fault.is_page else "offsets"
                where = f"{at}, {what} {fault.start_offset} to {fault.end_offset - 1}"
                print(f"{where if at else 'The identity'}: {outcome(fault)}\n  {fault.problem}")
            if self.objects:
                verdict = "" if faults or self.failed else f" {self._success}"
                print(f"Checked {self.summary}.{verdict}", flush=True)
            elif not self.failed:
                print("There are no archived records.")
        if failed := sorted(self.failed):
            raise CommandError(f"cannot check {named(failed)}: {self.failed[failed[0]]}")


def _fields(at: TopicPartition | None) -> dict[str, object]:
    return {"topic": at and at.topic, "partition": at and at.partition}


def verify(connection: Connection, topics: Sequence[str], *, quick: bool, as_json: bool) -> None:
    """Name the unreadable objects; raise :exc:`CommandError` if there are any."""
    run, check = _Run(quick=quick), ArchiveCheck(reads_chunks=not quick)
    with_admin(
        connection, lambda admin: run.over(admin, topics, lambda it: it.check(check, run.advance))
    )
    run.report(lambda fault: "repairable" if fault.source else "unreadable", as_json=as_json)
    if any(each.faults for each in run.partitions):
        raise CommandError("the archive is damaged; repair it with: ottla archive repair")


def repair(connection: Connection, topics: Sequence[str], options: RepairOptions) -> None:
    """Repair; raise :exc:`CommandError` if records stay unreadable."""
    run, repairs = _Run(quick=options.quick), not options.dry_run
    backups = None if options.backup is None else open_backups(options.backup, read_only=True)
    if backups is not None and not backups.numbers():
        raise CommandError(f"{backups.location} has no backup; check the path")
    if options.give_up and repairs:
        ranges = named([_as_range(*each) for each in options.give_up])
        confirm(f"Give up the unreadable records in {ranges} for ever?", yes=options.yes)

    async def work(each: PartitionRepair) -> None:
        await each.check(ArchiveCheck(reads_chunks=not options.quick, repairs=repairs), run.advance)
        await each.supply(backups, repairs=repairs)
        for partition, offsets in options.give_up:
            if partition == each.partition:
                await each.give_up(offsets, repairs=repairs)

    async def work_on_all(admin: Admin) -> None:
        with nullcontext() if backups is None else backups.interruptible():
            await run.over(admin, topics, work, required=[at for at, _ in options.give_up])

    def outcome(fault: ArchiveFault) -> str:
        source = _SOURCES.get(fault.source, fault.source)
        done = "given up" if source == GIVEN_UP else f"repaired from {source}"
        return f"{'' if repairs else 'would be '}{done}" if source else "unreadable"

    with_admin(connection, work_on_all)
    run.report(outcome, as_json=options.as_json)
    if lost := [each for each in run.partitions if each.lost]:
        raise CommandError(_remedies(lost))


def _as_range(partition: TopicPartition, offsets: range) -> str:
    return f"{partition}:{offsets.start}-{offsets.stop - 1}"


def _remedies(partitions: Sequence[PartitionRepair]) -> str:
    ranges = [_as_range(each.partition, it) for each in partitions for it in ranges_of(each.lost)]
    return (
        f"records of {named([each.partition for each in partitions])} stay unreadable. Restore "
        "their objects or the access to them, and repeat this command.\n"
        "To take them from a backup: ottla archive repair --backup DIR\n"
        f"To let readers skip them: ottla archive repair --give-up {' --give-up '.join(ranges)}"
    )
