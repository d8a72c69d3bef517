"""Tells contracts and their schemas to the callers who may describe a topic."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from ottla.cluster.api.access import AccessService
from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.serving.contracts.learning import Contracts
from ottla.common.schemas.codec.framing import Part
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from ottla.common.schemas.writer_schema import WriterSchema
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.contract import Contract, NewKey
from ottla.model.errors import InvalidConfigError, InvalidRequestError
from ottla.model.registry import RegistryError
from ottla.model.topic_names import check_topic_name

if TYPE_CHECKING:
    from ottla.cluster.api.schemas import RegisteredSchema, SchemaService

DECISION_TIMEOUT_MS: Final = 5_000
"""After this time without a readable partition, the client retries."""


class BrokerContractsService:
    """See :class:`~ottla.cluster.api.contracts.ContractsService`."""

    def __init__(
        self,
        contracts: Contracts,
        metadata: MetadataCache,
        access: AccessService,
        schemas: Callable[[], SchemaService],
    ) -> None:
        """``access`` and ``schemas`` apply the caller's rights."""
        self._contracts = contracts
        self._metadata = metadata
        self._access = access
        self._schemas = schemas

    async def contract(self, topic: str, part: Part, new_key: NewKey | None = None) -> Contract:
        check_topic_name(topic)
        operation = Operation.DESCRIBE if new_key is None else Operation.WRITE
        self._access.check(operation, Resource(ResourceType.TOPIC, topic))
        if new_key is not None and new_key.form < 0:
            raise InvalidRequestError(f"form is {new_key.form}; specify a schema id, or 0")
        if part == "value":
            return self.known(topic)
        return await self._contracts.decided(topic, new_key, Deadline(DECISION_TIMEOUT_MS))

    def known(self, topic: str) -> Contract:
        return self._contracts.known(topic)

    async def schema(
        self, topic: str, part: Part, contract: Contract, *, is_compiled: bool
    ) -> WriterSchema | None:
        if not contract.schema_id_of(part):
            return None
        subject, schemas = f"{topic}-{part}", self._schemas()
        if part == "key" and contract.key_form is not None:
            found = await self._kept(topic, contract.key_schema_id)
        else:
            found = (await schemas.version(subject)).registered
        resolved = schemas.resolved(found)
        if is_compiled and resolved.schema.type is SchemaType.PROTOBUF:
            resolved = await self._compiled(found, resolved)
        versions = self._metadata.image.registry.subject(subject).versions
        number = max((it.number for it in versions if it.schema_id == found.schema_id), default=0)
        is_kept = part == "key" and (not versions or number != versions[-1].number)
        return WriterSchema(found.schema_id, subject, number, resolved, is_kept)

    async def _kept(self, topic: str, schema_id: int) -> RegisteredSchema:
        try:
            return await self._schemas().schema(schema_id)
        except RegistryError:
            raise InvalidConfigError(
                f"the keys of topic {topic!r} have schema {schema_id}, which is not in the "
                "registry; import it, or set the topic's key.schema.id to another schema"
            ) from None

    async def _compiled(
        self, registered: RegisteredSchema, resolved: ResolvedSchema
    ) -> ResolvedSchema:
        schemas = self._schemas()

        async def compiled(each: RegisteredSchema) -> Schema:
            return Schema(
                SchemaType.PROTOBUF, await schemas.serialized(each), each.schema.references
            )

        documents = [resolved.schema, *(each for _, each in resolved.dependencies)]
        references = {it.name: it for each in documents for it in each.references}
        dependencies = []
        for name, _ in resolved.dependencies:
            wanted = references[name]
            found = await schemas.version(wanted.subject, wanted.version, deleted=True)
            dependencies.append((name, await compiled(found.registered)))
        return ResolvedSchema(await compiled(registered), tuple(dependencies))
