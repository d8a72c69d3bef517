"""Makes the keys and values of a producer, or of ``Keys``, follow their topic's contract.

Bytes, and what a serializer returns, are sent as they are. Anything else is encoded if the topic
has a schema for it, or if the client's settings ask for one.

A producer's first key decides what is still open in a contract. That happens only after the record
was encoded, so that a rejected record decides nothing.
"""

from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from ottla.client.contracts import ContractCalls, KnownContract
from ottla.client.errors import TopicNotLoadedError
from ottla.client.serialization import RAW_TYPES, key_bytes
from ottla.client.settings import ProducerSettings
from ottla.common.schemas.codec.framing import key_form
from ottla.model.contract import NewKey

if TYPE_CHECKING:
    from ottla.client.schemas.writing import SchemaWriter


def asks_for_schemas(settings: ProducerSettings) -> bool:
    """Return whether records may need a schema although their topic's contract has none."""
    return (settings.key_schema, settings.value_schema, settings.schema_registry) != (None,) * 3


class Conformer:
    """One for a client. Its coroutines need the event loop; the other methods are thread-safe."""

    def __init__(self, settings: ProducerSettings, calls: ContractCalls) -> None:
        self.asks_for_schemas: Final = asks_for_schemas(settings)
        self._settings = settings
        self._calls = calls

    def encode_now(self, known: KnownContract, key: object, value: object) -> tuple[Any, Any]:
        """Return key and value, or raise :exc:`TopicNotLoadedError` if that needs a request."""
        if not self._may_encode(known, key, value):
            return key, value
        if (encoded := self._writer.encode_now(known.topic, key, value, known.contract)) is None:
            raise TopicNotLoadedError(
                f"the schemas of this record are not known yet for topic {known.topic!r}; send the "
                "first record of each class with 'await producer.send(...)'"
            )
        return encoded

    def try_conform(
        self, known: KnownContract, key: object, value: object, partition: int | None
    ) -> tuple[Any, Any] | None:
        """Return what :meth:`conform` does, or ``None`` if that needs a request."""
        if key is not None and self.would_decide(known, partition):
            return None
        if not self._may_encode(known, key, value):
            return key, value
        return self._writer.try_encode(known.topic, key, value, known.contract)

    async def conform(
        self, known: KnownContract, key: object, value: object, partition: int | None
    ) -> tuple[Any, Any]:
        """Return the key and value of a record that is about to be sent."""
        encoded = await self.encode(known, key, value)
        if key is None or not self.would_decide(known, partition):
            return encoded
        serializer = self._settings.key_serializer
        if (raw := key_bytes(encoded[0], serializer, known.topic, has_plain_keys=True)) is None:
            return encoded
        await self.decide(known, raw, partition)
        return await self.encode(known, key, value)

    async def encode(self, known: KnownContract, key: object, value: object) -> tuple[Any, Any]:
        """Return key and value as the topic stores them, and decide nothing by them."""
        has_key_schema = self.asks_for_schemas or known.contract.key_schema_id
        if has_key_schema and known.contract.key_form is None and not isinstance(key, RAW_TYPES):
            await known.decide(self._calls)
        if not self._may_encode(known, key, value):
            return key, value
        return await self._writer.encode(known.topic, key, value, known.contract)

    def would_decide(self, known: KnownContract, partition: int | None) -> bool:
        """Return whether a key for this partition would decide something in the contract."""
        return known.is_open and known.contract.is_open(is_hashed=self._is_hashed(partition))

    async def decide(self, known: KnownContract, key: bytes, partition: int | None) -> None:
        """Have a broker decide what is open, by the topic's keys or else by this one."""
        await known.decide(self._calls, NewKey(key_form(key), self._is_hashed(partition)))

    async def prepare(self, known: KnownContract) -> None:
        """Fetch what :meth:`encode_now` and the choice of partitions need."""
        contract = known.contract
        if contract.key_hash is None or (contract.key_form is None and contract.key_schema_id):
            await known.decide(self._calls)
        if known.has_schemas or self._settings.schema_registry is not None:
            await self._writer.prepare(known.topic, known.contract)

    def _is_hashed(self, partition: int | None) -> bool:
        return partition is None and self._settings.partitioner is None

    def _may_encode(self, known: KnownContract, key: object, value: object) -> bool:
        are_raw = isinstance(value, RAW_TYPES) and isinstance(key, RAW_TYPES)
        return not are_raw and (self.asks_for_schemas or known.has_schemas)

    @cached_property
    def _writer(self) -> SchemaWriter:
        from ottla.client.schemas.writing import SchemaWriter  # noqa: PLC0415 -- rarely needed

        return SchemaWriter(self._settings, self._calls)
