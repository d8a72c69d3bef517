"""The planted faults of clocks, settings and full disks, each with the invariant that finds it."""

from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Final

from ottla.broker.wiring import BrokerParts
from ottla.cluster.quorum.agreement.clock import ClusterClock
from ottla.cluster.quorum.agreement.settings import ConfirmedSettings
from ottla.cluster.replicas.partitions.data_directory import DataDirectory, Use
from ottla.cluster.replicas.partitions.maintenance import Maintenance, _PeriodicTask
from ottla.cluster.replicas.partitions.spare_space import SpareSpace
from ottla.controller.agreement import Electorate
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.replacing import replace
from simulation.faults.clock_nemesis import ClockNemesis
from simulation.faults.planted.fault import SMALL, PlantedFault
from simulation.machines.machine import Machinery
from simulation.scenario import Profile
from simulation.workloads.lifetime_workload import LifetimeWorkload
from simulation.workloads.shortages import ShortageWorkload

_CONFIRMATION_MS: Final = 500
_PATIENCE_MS: Final = 15_000
"""Enough for a small cluster without faults."""


class _ExpiresByItsMachine(ClusterClock):
    def expiry_ms(self) -> int:
        return self.machine.wall_ms()


class _ChecksByItsMachine(ClusterClock):
    def possible_times_ms(self) -> tuple[int, ...]:
        return (self.machine.wall_ms(),)


class _StampsByItsMachine(ClusterClock):
    def wall_ms(self) -> int:
        return self.machine.wall_ms()


class _FollowsEveryLeap(ClusterClock):
    def expiry_ms(self) -> int:
        return self.confirmed_ms()


class _ForgetsConfirmations(ClusterClock):
    heard_ms = 0

    def count(
        self,
        offsets: Mapping[BrokerId, int],
        electorate: Electorate,
        *,
        confirmed: Collection[BrokerId],
        error_ms: int,
    ) -> None:
        super().count(offsets, electorate, confirmed=confirmed, error_ms=error_ms)
        if len(offsets) == len(electorate.machines) - 1:
            self.heard_ms = self.now_ms()

    def expiry_ms(self) -> int:
        return super().expiry_ms() if self.now_ms() < self.heard_ms + _CONFIRMATION_MS else 0


class _TrustsItsFile(ConfirmedSettings):
    def count(self, peers: Mapping[BrokerId, Mapping[str, str]], electorate: Electorate) -> None:
        del peers
        super().count(
            {}, Electorate(me=electorate.me, machines={electorate.me: electorate.me}, needed=1)
        )


class _KeepsTheReserveUnused(DataDirectory):
    def has_space_for(self, size_bytes: int, use: Use) -> bool:
        del size_bytes, use
        return not self.is_full


class _RetainsNothingWhileFull(Maintenance):
    async def _retain(self, names: set[TopicPartition], task: _PeriodicTask) -> None:
        if not self._directory.is_full:
            await super()._retain(names, task)


def _in_clock(kind: type[ClusterClock]) -> Callable[[BrokerParts], None]:
    def plant(parts: BrokerParts) -> None:
        parts.maintenance._clock.__class__ = kind  # noqa: SLF001

    return plant


def _trust_the_file(parts: BrokerParts) -> None:
    parts.control.settings.__class__ = _TrustsItsFile


def _keep_the_reserve_unused(parts: BrokerParts) -> None:
    parts.maintenance._directory.__class__ = _KeepsTheReserveUnused  # noqa: SLF001


def _retain_nothing_while_full(parts: BrokerParts) -> None:
    parts.maintenance.__class__ = _RetainsNothingWhileFull


def _take_any_space(parts: BrokerParts) -> None:
    vars(parts.maintenance._directory.spare).update(vars(SpareSpace(None)))  # noqa: SLF001


_BARE: Final = replace(SMALL, topics_min=0, topics_max=0, duration_ms=(4_000, 4_000))


def _clocks(*faults: str, leaps: float = 0.0) -> Profile:
    return replace(
        _BARE,
        nemesis=ClockNemesis,
        weights=dict.fromkeys(faults, 1),
        services=((1.0, partial(LifetimeWorkload, leaps=leaps, lingers=0.0)),),
    )


def _shortage(remedy: str, *, ballast: str = "") -> Profile:
    workload = partial(
        ShortageWorkload, remedy=remedy, ballasts=(ballast,), patience_ms=_PATIENCE_MS
    )
    return replace(_BARE, weights={"preferred leaders": 1}, services=((1.0, workload),))


def _fault(
    what: str, profile: Profile, plant: Callable[[BrokerParts], None], *invariants: str
) -> PlantedFault:
    return PlantedFault(
        what=what,
        profile=replace(profile, machinery=Machinery(plant=plant)),
        found_by=frozenset(invariants),
        seeds_max=20,
    )


LIFETIME_FAULTS: Final[Mapping[str, PlantedFault]] = {
    "own-clock": _fault(
        "a broker deletes by its own machine's clock",
        _clocks("wrong clock"),
        _in_clock(_ExpiresByItsMachine),
        "NothingGoesEarly",
    ),
    "own-settings": _fault(
        "a broker deletes by its own static settings",
        _clocks("wrong settings"),
        _trust_the_file,
        "NothingGoesEarly",
    ),
    "followed-leap": _fault(
        "deletions follow a jump of all clocks at once",
        _clocks("preferred leaders", leaps=1.0),
        _in_clock(_FollowsEveryLeap),
        "NothingGoesEarly",
    ),
    "own-timestamps": _fault(
        "a broker checks timestamps by its own machine's clock",
        _clocks("wrong clock"),
        _in_clock(_ChecksByItsMachine),
        "CorrectTimeIsAccepted",
    ),
    "own-stamps": _fault(
        "a broker stamps records by its own machine's clock",
        _clocks("wrong clock", "two clocks"),
        _in_clock(_StampsByItsMachine),
        "TimestampsAreNotOld",
        "NothingGoesEarly",
    ),
    "forgotten-confirmation": _fault(
        "retention stops while a peer is down",
        _clocks("preferred leaders"),
        _in_clock(_ForgetsConfirmations),
        "DueThingsGo",
    ),
    "unused-reserve": _fault(
        "a full disk rejects the coordinators' records",
        _shortage("larger disk"),
        _keep_the_reserve_unused,
        "FullClusterServes",
    ),
    "no-retention-while-full": _fault(
        "a full disk stops retention",
        _shortage("retention.ms"),
        _retain_nothing_while_full,
        "FullClusterRecovers",
    ),
    "unbounded-background": _fault(
        "compaction takes space that is not there",
        _shortage("larger disk", ballast="compaction"),
        _take_any_space,
        "ReserveIsKept",
    ),
}
