"""The settings of :class:`~ottla.client.Keys`: a producer's and a consumer's for conversion."""

from dataclasses import dataclass, fields
from typing import Any

from ottla.client.settings import (
    DAY_MS,
    ConsumerSettings,
    Deserializer,
    ProducerSettings,
    SchemaFormat,
    SchemaOptions,
    SchemaSettings,
    Serializer,
)


class UntypedKeysOptions(SchemaOptions, total=False):
    """The keyword arguments of ``Keys`` from which no types are inferred."""

    key_serializer: Serializer | None
    value_serializer: Serializer | None
    key_schema: SchemaFormat
    value_schema: SchemaFormat
    key_deserializer: Deserializer | None
    value_deserializer: Deserializer | None


class KeysOptions(UntypedKeysOptions, total=False):
    """Keyword arguments of ``Keys``."""

    key_type: object
    value_type: object


@dataclass(frozen=True, slots=True, kw_only=True)
class KeysSettings(SchemaSettings):
    """Each setting means what it does for a producer or a consumer."""

    key_serializer: Serializer | None = None
    value_serializer: Serializer | None = None
    key_schema: SchemaFormat = None
    value_schema: SchemaFormat = None
    key_deserializer: Deserializer | None = None
    value_deserializer: Deserializer | None = None
    key_type: object = None
    value_type: object = None

    def for_writing(self) -> ProducerSettings:
        """Return the settings of a producer that writes the same bytes."""
        shared = self._shared_with(ProducerSettings)
        return ProducerSettings(**shared, max_block_ms=0, delivery_timeout_ms=DAY_MS)

    def for_reading(self) -> ConsumerSettings:
        """Return the settings of a consumer that reads the same values."""
        return ConsumerSettings(**self._shared_with(ConsumerSettings))

    def validate(self) -> None:
        """Raise :exc:`InvalidConfigError` on the first invalid value."""
        self.for_writing().validate()
        self.for_reading().validate()

    def _shared_with(self, kind: type[SchemaSettings]) -> dict[str, Any]:
        names = (each.name for each in fields(kind))
        return {name: getattr(self, name) for name in names if hasattr(self, name)}
