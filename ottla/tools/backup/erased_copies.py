"""Gives a cluster's erasures to the locations of its backups, and finds what they still store.

It reads no chunk, so it names every backup that *may* have the records.
"""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.backup_reports import BackupReport
from ottla.model.erasure_requests import ErasureStatus, Holder, HolderKind
from ottla.model.errors import ClusterAuthorizationError, OttlaError
from ottla.model.replacing import replace
from ottla.tools.backup.erasures import current_image, erasure_count, stored_erasures
from ottla.tools.backup.errors import BackupError, WrongLocationError
from ottla.tools.backup.location import Location, path_in
from ottla.tools.backup.store import BackupStore, open_backups

RETRY_S: Final = 10
"""How soon a location that has failed is tried again, which may take seconds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldBackups:
    """The backups in one location that may have erased records."""

    location: str
    numbers: tuple[int, ...] = ()
    """Empty if the location could not be opened."""
    newest_ms: int
    """The time of the last one, or an upper bound of it."""
    expires_ms: int | None
    """When pruning removes the last one; ``None`` if no period is known."""


class Locations:
    """The locations of one cluster, as far as this machine can open them."""

    def __init__(self, admin: Admin, cluster_id: str) -> None:
        self._admin = admin
        self._cluster_id = cluster_id
        self._opened: dict[str, Location] = {}
        self._failed_s: dict[str, float] = {}
        self._problems: dict[str, str] = {}
        """By name: why a location did not get the erasures."""

    async def add(self, path: str) -> None:
        """Store the erasures in a location that the user has named; raises :exc:`OttlaError`."""
        store = await asyncio.to_thread(open_backups, path)
        # A mistyped location would pass for one whose backups have none of the records.
        newest = await asyncio.to_thread(lambda: next(store.newest_first(), None))
        if newest is None:
            raise WrongLocationError(
                f"{store.location} has no backups; check the value of --backups"
            )
        if newest.cluster_id != self._cluster_id and not await self._has_inherited(store):
            raise WrongLocationError(
                f"{store.location} has backups of cluster {newest.cluster_id}, but this is "
                f"cluster {self._cluster_id}; specify the location of this cluster's backups"
            )
        location = await asyncio.to_thread(Location.claimed, store, newest.cluster_id)
        await location.store_erasures(self._admin, self._cluster_id)
        self._opened[location.name] = location

    async def _has_inherited(self, store: BackupStore) -> bool:
        """Return whether the cluster was restored from one that knew the location."""
        location = await asyncio.to_thread(Location.found_in, store)
        try:
            copies = (await current_image(self._admin)).external_copies
        except ClusterAuthorizationError:  # This user cannot report an unknown location either.
            return location is not None
        return location is not None and location.identity.copy_id in copies

    async def store_erasures(self, statuses: Iterable[ErasureStatus]) -> bool:
        """Serve the locations that the statuses wait for; return whether any was served."""
        names = _names(holder for status in statuses for holder in status.holders)
        return any([await self._try(name) for name in names])

    async def _try(self, name: str) -> bool:
        now_s = asyncio.get_running_loop().time()
        if now_s < self._failed_s.get(name, -RETRY_S) + RETRY_S:
            return False
        try:
            location = self._opened.get(name) or await asyncio.to_thread(self._open, name)
            await location.store_erasures(self._admin, self._cluster_id)
        except OttlaError as error:
            self._failed_s[name], self._problems[name] = now_s, str(error)
            return False
        self._opened[name] = location
        self._problems.pop(name, None)
        return True

    def _open(self, name: str) -> Location:
        location = Location.found_in(store := open_backups(path_in(name)))
        if location is None or location.name != name:
            raise BackupError(f"they are not in {store.location} on this machine")
        successor = location.successor(self._cluster_id)
        # A cluster that was restored for a drill must not erase from the backups of production.
        if successor and not erasure_count(store, successor):
            raise BackupError(
                "they belong to the cluster from which this one was restored, and get this "
                "cluster's erasures only on request"
            )
        return location

    def explained(self, status: ErasureStatus) -> ErasureStatus:
        """Return a status with the reasons why locations lack the erasure."""
        holders = (
            replace(it, reason=self._problems.get(it.name, ""))
            if it.kind is HolderKind.BACKUPS
            else it
            for it in status.holders
        )
        return replace(status, holders=tuple(holders))

    async def held(
        self, statuses: Sequence[ErasureStatus], report: BackupReport | None
    ) -> list[list[HeldBackups]]:
        """Return for each erasure the backups that have its records until they are pruned."""
        held: list[list[HeldBackups]] = [[] for _ in statuses]
        names = _names(it for each in statuses for it in (*each.holders, *each.confirmed_by))
        if report and report.has_backup and not any(_is_about(report, path_in(it)) for it in names):
            names.append(report.location)  # Ottla 0.8.0 creates these backups.
        for name in names:
            found = None
            if name in self._opened or await self._try(name):
                found = await asyncio.to_thread(held_in, self._opened[name], statuses, report)
            for number, status in enumerate(statuses):
                backups = found[number] if found else _unseen(name, status, report)
                held[number] += [backups] if backups else []
        return held


def _names(holders: Iterable[Holder]) -> list[str]:
    return sorted({each.name for each in holders if each.kind is HolderKind.BACKUPS})


def held_in(
    location: Location, statuses: Sequence[ErasureStatus], report: BackupReport | None = None
) -> list[HeldBackups | None]:
    """Return for each erasure the backups that have its topics, and have not applied it."""
    store, path = location.store, path_in(location.name)
    numbers = {each.erasure_id: n for n, each in enumerate(stored_erasures(store))}
    times_ms: list[dict[int, int]] = [{} for _ in statuses]
    for manifest in store.newest_first():
        applied = {
            topic.name: min(counts)
            for topic in manifest.topics
            if (counts := [it.erasures_applied for it in topic.partitions if it.has_records])
        }
        for status, found in zip(statuses, times_ms, strict=True):
            number = numbers.get(status.erasure_id, len(numbers))
            if any(applied.get(topic.name, number + 1) <= number for topic in status.topics):
                found[manifest.number] = manifest.time_ms
    return [
        _held(path, sorted(each), max(each.values()), report) if each else None for each in times_ms
    ]


def _unseen(name: str, status: ErasureStatus, report: BackupReport | None) -> HeldBackups | None:
    """Only the report of continuous backups tells whether the earlier ones have been pruned."""
    path, requested_at_ms = path_in(name), status.requested_at_ms
    if report is not None and _is_about(report, path) and (report.oldest_ms or 0) > requested_at_ms:
        return None
    return replace(_held(path, (), requested_at_ms, report), location=name)


def _held(
    path: str, numbers: Sequence[int], newest_ms: int, report: BackupReport | None
) -> HeldBackups:
    keep_ms = report.keep_ms if report is not None and _is_about(report, path) else None
    expires_ms = None if keep_ms is None else newest_ms + keep_ms
    return HeldBackups(
        location=path, numbers=tuple(numbers), newest_ms=newest_ms, expires_ms=expires_ms
    )


def _is_about(report: BackupReport, path: str) -> bool:
    return report.location == path.partition("?")[0]
