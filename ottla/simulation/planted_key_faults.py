"""The planted faults of keys. The unchanged profile finds each of them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from ottla.model.replacing import replace
from ottla.simulation.machine import Machinery
from ottla.simulation.planted_fault import PlantedFault
from ottla.simulation.planted_in_keys import FAULTY_LEADERS
from ottla.simulation.scenario import KEYS

KEY_FAULTS: Final[Mapping[str, PlantedFault]] = {
    name: PlantedFault(
        what=what,
        profile=replace(KEYS, machinery=Machinery(key_leader=FAULTY_LEADERS[name])),
        found_by=frozenset({invariant}),
        seeds_max=100,
    )
    for name, what, invariant in (
        ("unconfirmed-leader", "a deposed leader responds to reads by key", "Linearizable"),
        ("ignored-tail", "conditions are compared with committed records only", "ConditionHeld"),
        ("ignored-repeat", "a retry conflicts with its own first attempt", "RejectedIsAbsent"),
    )
}
