"""Calls between brokers that arrive late or twice, also after their sender was deposed or died.

A request can wait in a socket buffer long after its caller has given up. Here such a request gets
its own connection, which later faults of its sender do not affect. It is lost if its receiver dies.
"""

from collections.abc import Callable
from typing import Final

from simulation.machines.network import CallFate, LinkEnd, Network, UnaryCall
from simulation.machines.process import Process, ProcessClock
from simulation.machines.rpc import RPC, Opened, Sent
from simulation.world import World

WRITE_MARKERS: Final = "/ottla.v1.TransactionMarkers/WriteMarkers"
DELAY_MS: Final = (1, 6_000)
DEPOSED_AFTER_MS: Final = (1_000, 4_000)
"""When the first late marker of a deposed coordinator arrives."""
MARKER_INTERVAL_MS: Final = (1, 400)
_NO_ADDRESS: Final = -1


class LateCalls:
    """Decides the fate of unary calls while a fault lasts."""

    def __init__(self, world: World, network: Network) -> None:
        """Leave all calls alone at first."""
        self._world = world
        self._network = network
        clock = ProcessClock(world, rate=1.0, wall_offset_ms=0)
        self._courier = Process(world, _NO_ADDRESS, "late calls", clock)

    def disturb(self, sender: int) -> None:
        """Delay or repeat the calls of one broker, or lose their responses."""

        def fate(call: UnaryCall) -> CallFate:
            if call.sender != sender:
                return CallFate.DELIVERED
            drawn = self._world.random.choice(list(CallFate))
            if drawn is CallFate.WITHHELD or self._world.chance(1 / 2):
                self._deliver(call, self._world.between(*DELAY_MS))
            return drawn

        self._network.call_fate = fate

    def ambush_coordinator(self, caught: Callable[[int], None]) -> None:
        """Lose the response to the next marker, and withhold its coordinator's retries.

        ``caught`` gets the coordinator's broker. The retries arrive in order, seconds later.
        """
        world = self._world
        coordinator: int | None = None
        due_ms = 0

        def fate(call: UnaryCall) -> CallFate:
            nonlocal coordinator, due_ms
            if call.method != WRITE_MARKERS or coordinator not in (None, call.sender):
                return CallFate.DELIVERED
            if coordinator is None:
                coordinator = call.sender
                due_ms = world.now_ms + world.between(*DEPOSED_AFTER_MS)
                caught(coordinator)
                return CallFate.RESPONSE_LOST
            due_ms = max(due_ms, world.now_ms) + world.between(*MARKER_INTERVAL_MS)
            self._deliver(call, due_ms - world.now_ms)
            return CallFate.WITHHELD

        self._network.call_fate = fate

    def end(self) -> None:
        """Leave further calls alone. Those that are late still arrive."""
        self._network.call_fate = None

    def _deliver(self, call: UnaryCall, delay_ms: int) -> None:
        def opened(end: LinkEnd) -> None:
            end.on_message = lambda _: None
            self._courier.after(delay_ms, "late call", lambda: send(end))

        def send(end: LinkEnd) -> None:
            self._world.counts["late calls"] += 1
            self._courier.note(f"{call.method} of broker {call.sender} reaches {call.target}")
            end.send(Opened(1, call.method))
            end.send(Sent(1, call.request))

        self._world.counts[f"delayed {call.method}"] += 1
        self._network.dial(
            self._courier, call.target, service=RPC, hello=None, opened=opened, failed=lambda: None
        )
