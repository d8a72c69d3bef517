"""A schema format for simulations, whose checks take virtual time, so that they can race.

A schema is a generation and a name, such as ``3/abc``. It is compatible with earlier generations.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from ottla.common.schemas.model import (
    CompatibilityLevel,
    Identity,
    Incompatibility,
    ResolvedSchema,
    SchemaVersion,
)
from simulation.world import World

CHECK_MAX_MS: Final = 60


def generation_of(text: str) -> int:
    """Return a schema's generation."""
    return int(text.partition("/")[0])


class SimulatedChecker:
    """See :class:`~ottla.common.schemas.model.SchemaChecker`."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def identify(self, schema: ResolvedSchema, *, normalize: bool = False) -> Identity:
        del normalize
        text = schema.schema.text
        return Identity(text, text, text)

    async def compare(
        self, schema: ResolvedSchema, earlier: Sequence[SchemaVersion], level: CompatibilityLevel
    ) -> tuple[Incompatibility, ...]:
        del level
        await asyncio.sleep(self._world.between(1, CHECK_MAX_MS) / 1000)
        return tuple(
            Incompatibility("generation", "it is not later", "raise it", each.version)
            for each in earlier
            if generation_of(each.schema.schema.text) >= generation_of(schema.schema.text)
        )

    async def serialize(self, schema: ResolvedSchema) -> str:
        return schema.schema.text

    async def stop(self) -> None:
        """Do nothing: it has no process."""
