"""A topic's contract: how all of Ottla's writers encode its records and place its keys.

Brokers compare keys as bytes, within one partition. So a key has one identity only if every writer
uses the same hash and the same schema id. Both are *open* until the topic has keys. Then a broker
stores them as settings (:mod:`ottla.cluster.serving.contracts`), and they no longer change.
"""

from typing import Final

from msgspec import Struct

MURMUR2: Final = "murmur2"
"""The hash of Kafka's Java client, and of every topic that Ottla's writers begin."""

CRC32: Final = "crc32"
"""The hash of librdkafka."""

OTHER_HASH: Final = "other"
"""A compacted topic has keys that follow neither, so only a writer can know their partitions."""

NO_SCHEMA: Final = 0

CONTRACT_CLIENT_ID: Final = "ottla-contract"
CONTRACT_ENTRY: Final = "contract"
"""Kafka's protocol has no request for a contract. For a client with this id, ``DescribeConfigs`` of
a topic has the contract as JSON in this entry."""


class Contract(Struct, frozen=True, kw_only=True):
    """``Contract`` in ``proto/ottla/v1/contracts.proto`` explains the fields."""

    key_hash: str | None = None
    key_form: int | None = None
    key_schema_id: int = NO_SCHEMA
    value_schema_id: int = NO_SCHEMA

    def schema_id_of(self, part: str) -> int:
        """Return the schema that encodes the ``key`` or the ``value``."""
        return self.key_schema_id if part == "key" else self.value_schema_id

    def is_open(self, *, is_hashed: bool) -> bool:
        """Return whether a new key would decide something; its partition may be given."""
        return self.key_form is None or (is_hashed and self.key_hash is None)


class NewKey(Struct, frozen=True):
    """A key that is about to be written."""

    form: int
    """The schema id in the key's bytes."""
    is_hashed: bool
    """Whether the topic's hash chooses its partition."""
