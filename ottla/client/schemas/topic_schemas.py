"""Finds the schema by which a topic's keys or values are written, for every kind of writer.

Values get the latest version of the subject ``TOPIC-value``. Keys keep the schema that the topic's
keys have, and only its first ones get the latest of ``TOPIC-key``. The brokers send these schemas
themselves, so a writer needs no access to the cluster's registry.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from ottla.client.contracts import ContractCalls
from ottla.client.schemas.errors import NoSchemaRegistryError
from ottla.common.schemas.codec.framing import Part
from ottla.common.schemas.writer_schema import WriterSchema
from ottla.model.contract import NO_SCHEMA

if TYPE_CHECKING:
    from ottla.client.schemas.registry import SchemaRegistry


class TopicSchemas:
    """Raises the errors of the registry, and those of :class:`ContractCalls`."""

    def __init__(
        self, calls: ContractCalls, registry: Callable[[], SchemaRegistry], *, is_external: bool
    ) -> None:
        """``is_external`` says that ``registry`` is not the cluster's own."""
        self._calls = calls
        self._registry = registry
        self._is_external = is_external

    async def implied(self, topic: str, part: Part) -> WriterSchema | None:
        """Return the schema that applies without an argument, if there is one."""
        if not self._is_external and (found := await self._calls.with_schema(topic, part)):
            return found[1]
        form = await self._form(topic, part)
        if form == NO_SCHEMA:
            return None
        try:
            has_subject = await self._registry().has_subject(f"{topic}-{part}")
        except NoSchemaRegistryError:
            return None
        return await self._from_registry(f"{topic}-{part}", form) if has_subject else None

    async def required(self, topic: str, part: Part) -> WriterSchema:
        """Return the schema for a writer that has asked for one, or raise SchemaNotFoundError."""
        if not self._is_external and (found := await self._calls.with_schema(topic, part)):
            return found[1] or await self._from_registry(f"{topic}-{part}", None)
        return await self._from_registry(f"{topic}-{part}", await self._form(topic, part))

    async def _form(self, topic: str, part: Part) -> int | None:
        contract = await self._calls.of_keys(topic) if part == "key" else None
        return None if contract is None else contract.key_form

    async def _from_registry(self, subject: str, kept_id: int | None) -> WriterSchema:
        registry = self._registry()
        if not kept_id:
            return await version_of(registry, subject)
        return await kept_schema(registry, subject, kept_id)


async def kept_schema(registry: SchemaRegistry, subject: str, schema_id: int) -> WriterSchema:
    """Fetch the schema that a topic's keys have."""
    return WriterSchema(schema_id, subject, 0, await registry.resolved(schema_id), is_kept=True)


async def version_of(
    registry: SchemaRegistry, subject: str, version: int | None = None
) -> WriterSchema:
    """Fetch a version of any subject, by default the latest."""
    found = await registry.version(subject, version or "latest")
    return WriterSchema(found.id, subject, found.version, await registry.resolved(found.id))
