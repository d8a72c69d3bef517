"""Parses and compares the registry's schemas in a worker process."""

from collections.abc import Sequence

from ottla.common.schemas import check_worker
from ottla.common.schemas.model import (
    CompatibilityLevel,
    Identity,
    Incompatibility,
    ResolvedSchema,
    SchemaType,
    SchemaVersion,
)
from ottla.common.schemas.worker_process import WorkerProcess


class ProcessSchemaChecker(WorkerProcess):
    """A ``SchemaChecker`` with the limits of a :class:`WorkerProcess`."""

    module = check_worker.__name__

    async def identify(self, schema: ResolvedSchema, *, normalize: bool = False) -> Identity:
        return await self.call(check_worker.Identify(schema, normalize), Identity)

    async def compare(
        self, schema: ResolvedSchema, earlier: Sequence[SchemaVersion], level: CompatibilityLevel
    ) -> tuple[Incompatibility, ...]:
        # One request per version keeps requests small, and lets other callers take turns.
        for version in reversed(level.versions_to_check(earlier)):
            request = check_worker.Compare(schema, version, level)
            if found := await self.call(request, tuple[Incompatibility, ...]):
                return found
        return ()

    async def serialize(self, schema: ResolvedSchema) -> str:
        if schema.schema.type != SchemaType.PROTOBUF and not schema.dependencies:
            return schema.schema.text
        return await self.call(check_worker.Serialize(schema), str)
