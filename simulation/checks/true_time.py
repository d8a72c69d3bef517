"""The time that the checks go by, and how far a broker may be from it.

No broker knows the true time. While one clock is wrong, or two have drifted in opposite directions,
it is the majority's, except for a small step that has not been counted yet.
After *clock jumps*, which may hit a majority, no time can be expected.
A *leap* is a jump of all clocks by days: brokers must postpone deletions, but not deliveries.
"""

from math import inf
from typing import Final

from simulation.machines.process import WALL_START_MS
from simulation.world import Violation, World

UNNOTICED_ERROR_MS: Final = 5_000
DRIFT: Final = 0.1
"""The drift of the monotonic clock, by which a broker counts while it distrusts its wall clock."""


def true_ms(world: World) -> int:
    """Return the true wall time, which all clients have."""
    return WALL_START_MS + world.now_ms


def delivery_tolerance_ms(world: World) -> float:
    """Return how much too early a broker may have delivered something by now."""
    return inf if world.counts["clock jumps"] else deletion_tolerance_ms(world)


def deletion_tolerance_ms(world: World) -> float:
    """Return how much too early a broker may have deleted something by now."""
    counts = world.counts
    if counts["clock jumps"] > counts["clock leaps"]:
        return inf
    if counts["wrong clocks"] or counts["clock leaps"]:
        return UNNOTICED_ERROR_MS + DRIFT * world.now_ms
    return 0


def may_have_stamped_ahead(world: World) -> bool:
    """Return whether a stored time may be after the seed's end, because clocks were in doubt."""
    return bool(world.counts["clock jumps"] or world.counts["clock.in_doubt"])


def check_timestamp(world: World, timestamp_ms: int, *, asked_ms: int, writer: str) -> None:
    """``TimestampsAreNotOld``: what a broker stamps for a request is not older than the request.

    Otherwise it would expire early, although its age by that timestamp would look right.
    """
    if (old_ms := asked_ms - timestamp_ms) > delivery_tolerance_ms(world):
        raise Violation("TimestampsAreNotOld", f"{writer} writes a time of {old_ms} ms ago")
