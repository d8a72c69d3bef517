"""A client's knowledge of topics' contracts (:mod:`ottla.model.contract`).

A topic's metadata has its contract, so a writer usually asks for nothing. It calls a broker for a
schema, and for its first key if the contract is still open.
"""

from typing import TYPE_CHECKING, Final

from ottla.client.cluster_metadata import TopicLeaders
from ottla.client.connections import Connections
from ottla.client.metadata import MetadataCache
from ottla.client.routing import call_any_broker
from ottla.client.settings import ConnectionSettings
from ottla.common.grpc.contracts import contract_in, schema_in
from ottla.common.record.key_hash import placement_for
from ottla.model.contract import MURMUR2, NO_SCHEMA, Contract, NewKey
from ottla.model.errors import UnsupportedVersionError
from ottla.model.replacing import replace
from ottla.v1.contracts_pb2 import GetContractRequest, GetContractResponse

if TYPE_CHECKING:
    from ottla.common.schemas.codec.framing import Part
    from ottla.common.schemas.writer_schema import WriterSchema

WITHOUT_CONTRACT: Final = Contract(key_hash=MURMUR2, key_form=NO_SCHEMA)
"""What applies while the brokers have an older version."""


class KnownContract:
    """The contract of one topic. The event loop changes it, and any thread may read it."""

    def __init__(self, topic: str) -> None:
        self.topic: Final = topic
        self.is_announced = False
        """Whether the topic's metadata has arrived."""
        self._shape: tuple[bytes, int] | None = None
        self._announced = WITHOUT_CONTRACT
        self._answer = Contract()
        self._combine()

    def announce(self, topic: TopicLeaders) -> None:
        """Take the topic's metadata. An answer lasts until the topic is recreated, or grows."""
        shape = topic.topic_id, len(topic.partitions)
        if shape != self._shape:
            self._shape, self._announced, self._answer = shape, WITHOUT_CONTRACT, Contract()
        elif topic.contract in (None, self._announced):
            return
        self._announced = topic.contract or self._announced
        self._combine()
        self.is_announced = True

    async def decide(self, calls: ContractCalls, new_key: NewKey | None = None) -> None:
        """Have a broker decide what is open, by the topic's keys or else by ``new_key``."""
        while True:
            shape, answer = self._shape, await calls.of_keys(self.topic, new_key)
            if shape == self._shape:
                break
        if new_key is not None:  # Even a broker that lacks the topic is asked only once.
            answer = _completed(answer or self._announced, new_key)
        self._answer = answer or self._answer
        self._combine()

    def _combine(self) -> None:
        """The metadata outranks an answer, which may not have been stored."""
        contract, answer = self._announced, self._answer
        if contract.key_form is None and answer.key_form is not None:
            contract = replace(
                contract, key_form=answer.key_form, key_schema_id=answer.key_schema_id
            )
        self.contract = contract = replace(contract, key_hash=contract.key_hash or answer.key_hash)
        self.partition_for_key = placement_for(self.topic, contract.key_hash)
        self.has_schemas = bool(contract.key_schema_id or contract.value_schema_id)
        self.is_open = contract.is_open(is_hashed=True)


def _completed(contract: Contract, key: NewKey) -> Contract:
    key_hash = contract.key_hash or (MURMUR2 if key.is_hashed else None)
    form = key.form if contract.key_form is None else contract.key_form
    return replace(contract, key_hash=key_hash, key_form=form)


class ContractCalls:
    """Asks any broker, and raises as :func:`~ottla.client.routing.call_any_broker`."""

    def __init__(
        self, connections: Connections, metadata: MetadataCache, settings: ConnectionSettings
    ) -> None:
        self._place = connections, metadata, settings

    async def of_keys(self, topic: str, new_key: NewKey | None = None) -> Contract | None:
        """Return a contract after a look at the topic's keys; ``None`` from an older broker."""
        request = GetContractRequest(topic=topic, of_keys=True)
        if new_key is not None:
            request.new_key.form, request.new_key.is_hashed = new_key.form, new_key.is_hashed
        response = await self._call(request)
        return None if response is None else contract_in(response.contract)

    async def with_schema(
        self, topic: str, part: Part
    ) -> tuple[Contract, WriterSchema | None] | None:
        """Return a contract, and the schema of its keys or values if they have one."""
        request = GetContractRequest(topic=topic, of_keys=part == "key", with_schema=True)
        if (response := await self._call(request)) is None:
            return None
        has_schema = response.HasField("schema")
        schema = schema_in(response.schema, f"{topic}-{part}") if has_schema else None
        return contract_in(response.contract), schema

    async def _call(self, request: GetContractRequest) -> GetContractResponse | None:
        try:
            return await call_any_broker(*self._place, lambda it: it.contracts.GetContract, request)
        except UnsupportedVersionError:
            return None
