"""Puts the log events of simulated brokers into the history."""

import asyncio
import logging
from collections.abc import Iterator
from contextlib import contextmanager

from ottla.common.runtime.logging import Event
from simulation.loop import SimulatedLoop
from simulation.world import World


class _ToHistory(logging.Handler):
    def __init__(self, world: World) -> None:
        super().__init__()
        self._world = world

    def emit(self, record: logging.LogRecord) -> None:
        event = getattr(record, "ottla_event", None)
        loop = asyncio._get_running_loop()  # noqa: SLF001 -- there need not be one
        if isinstance(event, Event) and isinstance(loop, SimulatedLoop):
            fields = getattr(record, "ottla_fields", {})
            text = " ".join(f"{name}={value}" for name, value in fields.items())
            self._world.counts[event.name] += 1
            self._world.note(loop.name, event.name, text)


@contextmanager
def logged_to(world: World) -> Iterator[None]:
    """Put log events into the history of ``world`` while this lasts, and write none of them."""
    logger = logging.getLogger("ottla")
    handler = _ToHistory(world)
    level, propagate = logger.level, logger.propagate
    logger.addHandler(handler)
    logger.setLevel(logging.INFO)
    logger.propagate = False
    try:
        yield
    finally:
        logger.removeHandler(handler)
        logger.setLevel(level)
        logger.propagate = propagate
