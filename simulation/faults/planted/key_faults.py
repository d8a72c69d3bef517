"""The planted faults of keys, each with the invariant that finds it."""

from collections.abc import Mapping
from typing import Final

from ottla.model.replacing import replace
from simulation.faults.planted.fault import PlantedFault
from simulation.faults.planted.in_keys import FAULTY_LEADERS
from simulation.machines.machine import Machinery
from simulation.profiles import KEYS

_FAILOVERS: Final = replace(
    KEYS, weights={"deposed leader": 1}, replication_factors=(3,), duration_ms=(7_000, 7_000)
)

KEY_FAULTS: Final[Mapping[str, PlantedFault]] = {
    name: PlantedFault(
        what=what,
        profile=replace(_FAILOVERS, machinery=Machinery(key_leader=FAULTY_LEADERS[name])),
        found_by=frozenset(invariants),
        seeds_max=80,
    )
    for name, what, *invariants in (
        ("unconfirmed-leader", "a deposed leader responds to reads by key", "Linearizable"),
        (
            "ignored-tail",
            "reads and conditions see committed records only",
            "ConditionHeld",
            "Linearizable",
        ),
        ("ignored-repeat", "a retry conflicts with its own first attempt", "RejectedIsAbsent"),
    )
}
