"""Checks of disks: failures, damage, free space and inodes."""

from collections.abc import Iterator
from typing import Final

from ottla.model.administration import BrokerDescription
from ottla.model.wording import as_size, counted, duration, named
from ottla.tools.health.disk_remedies import Remedy, Shortage, remedy_for
from ottla.tools.health.disks import Disk, disks_of
from ottla.tools.health.facts import Facts, number
from ottla.tools.health.finding import Finding, Severity, first_topics

DISK_LEFT_SHARE_MIN: Final = 0.1
"""The least share of a disk's bytes, and of its inodes, that should be free."""
DISK_FULL_SOON_HOURS: Final = 7 * 24
DISK_FULL_NOW_HOURS: Final = 24

RESUMING_RESERVES: Final = 1.25
"""A full broker accepts records again when this multiple of its reserve is free."""
MARGIN_SHARE: Final = 0.01
"""A remedy must exceed the limits by this share of the disk, because its effect is an estimate."""
COMFORT_SHARE: Final = 0.1
"""A remedy frees this share more if it can, so that the finding does not return at once."""

INODES_EXHAUSTED: Final = 16
"""The fewest free inodes with which a broker can create a partition and write its checkpoints."""


def disk_growth(broker: BrokerDescription) -> int | None:
    """Return the bytes per hour by which a broker's disk fills; ``None`` if it is too early."""
    return None if broker.machine is None else broker.machine.disk_growth_bytes_per_hour


def check_failures(facts: Facts) -> Iterator[Finding]:
    """Find disks that have failed or stalled."""
    for broker_id, answer in sorted(facts.answers.items()):
        for directory in answer.broker.log_directories:
            if directory.is_stalled:
                yield Finding(
                    severity=Severity.ERROR,
                    check="disks",
                    broker_id=broker_id,
                    problem=f"Broker {broker_id} takes no records: {directory.error}.",
                    remedy="The broker resumes when the disk responds; otherwise replace the disk.",
                )
            elif directory.error is not None and not directory.is_full:
                yield Finding(
                    severity=Severity.ERROR,
                    check="disks",
                    broker_id=broker_id,
                    problem=f"The disk of broker {broker_id} with {directory.path} failed: "
                    f"{directory.error}.",
                    remedy="Replace the disk, or restart the broker if the disk is healthy.",
                )


def check_damage(facts: Facts) -> Iterator[Finding]:
    """Find disks that have returned read errors or wrong data, even if that has been repaired."""
    for broker_id, answer in sorted(facts.answers.items()):
        for directory in answer.broker.log_directories:
            if not directory.damaged_files:
                continue
            problem = (
                f"The disk of broker {broker_id} with {directory.path} has damaged "
                f"{counted(directory.damaged_files, 'file')}: {directory.latest_damage}."
            )
            remedy = (
                "Check the disk, and replace it if it has bad sectors. This finding lasts until "
                "the broker restarts."
            )
            if unrepaired := directory.damaged_partitions:
                problem += (
                    f" Consumers cannot read past the damage in {named(list(unrepaired))}, because "
                    "no other replica was in sync."
                )
                remedy = f"Start the other replicas' brokers, or restore the file. {remedy}"
            yield Finding(
                severity=Severity.ERROR if unrepaired else Severity.WARNING,
                check="disks",
                broker_id=broker_id,
                problem=problem,
                remedy=remedy,
                topics=first_topics(name.rpartition("-")[0] for name in unrepaired),
            )


def check_space(facts: Facts) -> Iterator[Finding]:
    """Find disks that are full, nearly full or filling up, with what takes their space."""
    for disk in disks_of(facts):
        growth = max(0, disk_growth(disk.broker) or 0)
        free, capacity = disk.free_bytes, disk.capacity_bytes
        least_bytes = max(
            DISK_LEFT_SHARE_MIN * capacity,
            DISK_FULL_SOON_HOURS * growth,
            _resuming_bytes(facts, disk) if disk.is_full else 0,
        )
        if free >= least_bytes:
            if disk.is_full and not _lacks_inodes(disk):
                yield Finding(
                    severity=Severity.ERROR,
                    check="disks",
                    problem=f"{disk.name} is full although it has {as_size(free)} free, so writes "
                    "are rejected.",
                    remedy="If the space was just freed, wait a few seconds. Otherwise check the "
                    "disk's inodes, and the quota of the broker's user.",
                )
            continue
        state = f"has {as_size(free)} ({free / capacity:.0%}) free"
        if disk.is_full:
            state = "is full, so writes are rejected"
        elif growth:
            state += f"; it will be full in {duration(free / growth * 3_600_000)}"
        problem, remedy = f"{disk.name} {state}.", Remedy("Enlarge the disk, or free some space.")
        if _is_listed(facts, disk):
            needed = int(least_bytes + MARGIN_SHARE * capacity) - free - disk.contents.deleted_bytes
            problem += f" {disk.usage()}"
            wanted = needed + int(COMFORT_SHARE * capacity)
            remedy = remedy_for(Shortage(facts, disk, needed, wanted))
        is_urgent = disk.is_full or free < DISK_FULL_NOW_HOURS * growth
        yield Finding(
            severity=Severity.ERROR if is_urgent else Severity.WARNING,
            check="disks",
            problem=problem,
            remedy=remedy.text,
            command=remedy.command,
            topics=remedy.topics,
        )


def _resuming_bytes(facts: Facts, disk: Disk) -> float:
    reserve_bytes = disk.total_bytes // 10  # at most, whatever the setting is
    settings = facts.broker_settings.get(disk.broker.broker_id, {})
    if (configured := number(settings, "log.disk.reserve.bytes")) is not None:
        brokers = number(settings, "brokers.per.machine") or 1
        reserve_bytes = min(reserve_bytes, configured * brokers)
    return RESUMING_RESERVES * reserve_bytes


def _is_listed(facts: Facts, disk: Disk) -> bool:
    """Whether the brokers listed their replicas, for which a busy one may have no time."""
    silent = {broker_id for broker_id, each in disk.directories.items() if not each.partitions}
    return all(silent.isdisjoint(p.replicas) for topic in facts.topics for p in topic.partitions)


def check_inodes(facts: Facts) -> Iterator[Finding]:
    """Find disks that can hold few more files, however much space is free."""
    for disk in filter(_lacks_inodes, disks_of(facts)):
        total, free = disk.machine.disk_inodes, disk.machine.free_disk_inodes
        is_exhausted = free < INODES_EXHAUSTED
        problem = (
            f"{disk.name} has {free:,} of {total:,} inodes free, so new segments and topics "
            f"{'fail' if is_exhausted else 'will soon fail'}."
        )
        if disk.is_measured:
            problem += f" Ottla's files use {disk.contents.files:,}."
        remedy = "Remove small files of other programs (du --inodes finds them)"
        if 2 * disk.contents.files > total - free:
            remedy = "Raise segment.bytes and segment.ms of topics with many small segments"
        yield Finding(
            severity=Severity.ERROR if is_exhausted else Severity.WARNING,
            check="disks",
            problem=problem,
            remedy=f"{remedy}, or enlarge the file system, which adds inodes.",
        )


def _lacks_inodes(disk: Disk) -> bool:
    return disk.machine.free_disk_inodes < DISK_LEFT_SHARE_MIN * disk.machine.disk_inodes
