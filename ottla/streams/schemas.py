"""Finds the cluster's schema registry, and reads and writes topics by its schemas.

With a gRPC address, which a profile or the default has, any broker gives the registry's URLs. With
only a Kafka address, they are read from the brokers' settings, which needs DESCRIBE_CONFIGS on the
cluster. The registry is not asked before the first record with a schema.

Values are the same as those of a JSON topic, so they can be kept in state and repartitioned:
timestamps and decimals are strings, and bytes are base64.
"""

import syslog
from collections.abc import Mapping
from contextlib import suppress
from functools import cache, cached_property, partial
from typing import Any, Final

import msgspec
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, ConfigResource
from quixstreams.models import (
    Deserializer,
    JSONDeserializer,
    JSONSerializer,
    SchemaRegistryClientConfig,
    SerializationContext,
    SerializationError,
    Serializer,
)

from ottla.client.loop_thread import call_once
from ottla.client.profile import LOCAL_BOOTSTRAP, Profile
from ottla.client.schemas.errors import (
    NoSchemaRegistryError,
    SchemaNotFoundError,
    SchemaRegistryUnavailableError,
)
from ottla.client.schemas.registry import SchemaRegistry
from ottla.client.schemas.writing import SchemaWriter
from ottla.client.settings import ProducerSettings
from ottla.common.config.registry_urls import REGISTRY_ADVERTISED, parse_urls
from ottla.common.postgresql import digits
from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.common.schemas.codec.framing import frame_of, looks_like_json
from ottla.common.schemas.codec.json_values import check_untyped, encode
from ottla.common.schemas.codec.reviewing import review_json
from ottla.common.schemas.codec.second_attempt import write_again
from ottla.model.contract import NO_SCHEMA
from ottla.model.errors import InvalidConfigError
from ottla.streams.connection import credentials, tls_files
from ottla.streams.contracts import Contracts

TIMEOUT_MS: Final = 60_000
"""How long a record waits for the registry. Then the application stops, and resumes there."""

DESCRIBE_TIMEOUT_S: Final = 10

_TIMEOUTS: Final[dict[str, Any]] = {
    "request_timeout_ms": TIMEOUT_MS,
    "connect_timeout_ms": TIMEOUT_MS,
}


class Schemas:
    """The registry of one application."""

    def __init__(
        self,
        given: str | SchemaRegistry | None,
        profile: Profile | None,
        kafka: Mapping[str, Any],
    ) -> None:
        """``profile`` is the one that chose the brokers; ``kafka`` is librdkafka's connection."""
        self._given = given
        self._profile = profile
        self._kafka = kafka
        self.contracts = Contracts(kafka)
        self._has_subject = cache(lambda subject: call_once(self.registry.has_subject(subject)))

    def has_schema(self, topic: str, part: str) -> bool:
        """Return whether a topic's keys or values are encoded by a schema without an argument."""
        contract = self.contracts.of(topic)
        if self._given is None:
            return contract.schema_id_of(part) != NO_SCHEMA
        is_plain = part == "key" and contract.key_form == NO_SCHEMA
        return not is_plain and self._has_subject(f"{topic}-{part}")

    @cached_property
    def registry(self) -> SchemaRegistry:
        """Ottla's client of the registry."""
        if isinstance(self._given, SchemaRegistry):
            return self._given
        if self._given is not None:
            return SchemaRegistry(self._given, **_TIMEOUTS)
        if self._profile is not None:
            values = self._profile.values
            if "bootstrap_servers" in values or "kafka_bootstrap_servers" not in values:
                options = {"bootstrap_servers": LOCAL_BOOTSTRAP, **self._profile.options()}
                return SchemaRegistry.of_cluster(**options, **_TIMEOUTS)
        urls = ",".join(_advertised_urls(self._kafka))
        return SchemaRegistry(urls, **credentials(self._kafka), **_TIMEOUTS)

    @cached_property
    def writer(self) -> SchemaWriter:
        """Encodes by the latest versions."""
        return SchemaWriter(
            ProducerSettings(
                schema_registry=self.registry,
                key_schema="latest",
                value_schema="latest",
            )
        )

    def client_config(self) -> SchemaRegistryClientConfig:
        """Return the same connection for the serializers of Quix Streams."""
        if isinstance(self._given, str):
            return SchemaRegistryClientConfig(url=self._given)
        if self._given is not None or "oauth_cb" in self._kafka:
            raise InvalidConfigError(
                "the serializers of Quix Streams cannot use a token or a SchemaRegistry object; "
                "use the serializer 'schema', or specify schema_registry as a URL"
            )
        user, password = self._kafka.get("sasl.username"), self._kafka.get("sasl.password")
        return SchemaRegistryClientConfig(
            url=",".join(call_once(self.registry.urls())),
            basic_auth_user_info=None if user is None else f"{user}:{password}",
            **tls_files(self._kafka),
        )


class SchemaDeserializer(Deserializer):
    """Decodes what names a schema, and reads everything else as JSON."""

    def __init__(self, schemas: Schemas) -> None:
        super().__init__()
        self._schemas = schemas
        self._json = JSONDeserializer(loads=digits.decode)

    def __call__(self, value: bytes, ctx: SerializationContext) -> object:
        frame = frame_of(value, ctx.headers or (), ctx.field)
        if frame is None:
            return self._json(value, ctx)
        if looks_like_json(value):
            with suppress(SerializationError):
                return self._json(value, ctx)
        try:
            registry = self._schemas.registry
            codec = registry.cached_codec(frame.schema_id) or call_once(
                registry.codec(frame.schema_id)
            )
            return self._json(codec.to_json(frame.body), ctx)
        except (SchemaNotFoundError, NoSchemaRegistryError, SchemaMismatchError) as error:
            raise SerializationError(f"the data names schema {frame.schema_id}: {error}") from error


class CheckedJSONSerializer(JSONSerializer):
    """Rejects infinity, which the JSON of Quix Streams turns into null."""

    def __call__(self, value: object, ctx: SerializationContext) -> bytes:
        try:
            return self._exact(ctx, value)
        except Exception as rejection:  # noqa: BLE001 -- the application's validators have run
            exact = partial(self._exact, ctx)
            tolerant = partial(self._tolerant, ctx)
            try:
                return write_again(value, rejection, exact, tolerant)
            except (SchemaMismatchError, TypeError) as error:
                raise SerializationError(f"the data cannot be sent as JSON: {error}") from error

    def _exact(self, ctx: SerializationContext, value: object) -> bytes:
        text: bytes = super().__call__(value, ctx)
        if b"null" in text and msgspec.json.decode(text) != value:
            check_untyped(value)
        return text

    def _tolerant(self, ctx: SerializationContext, value: object) -> bytes:
        try:
            text: bytes = super().__call__(value, ctx)
        except SerializationError:  # Quix Streams has no JSON for times
            text = encode(value)
        review_json(value, text)
        return text


class SchemaSerializer(Serializer):
    """Encodes values by the latest version of ``TOPIC-value``, and keys by the schema they have."""

    def __init__(self, schemas: Schemas) -> None:
        self._schemas = schemas

    def __call__(self, value: object, ctx: SerializationContext) -> bytes:
        writer, is_key = self._schemas.writer, ctx.field == "key"
        value = dict(value) if isinstance(value, digits.RoundedFields) else value
        given_key, given_value = (value, None) if is_key else (None, value)
        record = ctx.topic, given_key, given_value, self._schemas.contracts.of(ctx.topic)
        try:
            key, content = writer.try_encode(*record) or call_once(writer.encode(*record))
        except SchemaMismatchError as error:
            subject = f"{ctx.topic}-{'key' if is_key else 'value'}"
            raise SerializationError(f"the data does not match {subject}: {error}") from error
        encoded: bytes = key if is_key else content
        return encoded


class DefaultSerializer(Serializer):
    """Encodes by the topic's schema if it has one, and otherwise as ``plain`` does."""

    def __init__(self, schemas: Schemas, plain: Serializer) -> None:
        self._schemas = schemas
        self._by_schema = SchemaSerializer(schemas)
        self._plain = plain

    def __call__(self, value: object, ctx: SerializationContext) -> object:
        is_raw = isinstance(value, bytes)
        has_schema = not is_raw and self._schemas.has_schema(ctx.topic, ctx.field)
        return (self._by_schema if has_schema else self._plain)(value, ctx)


def _advertised_urls(kafka: Mapping[str, Any]) -> list[str]:
    scheme = "https" if "ssl" in str(kafka.get("security.protocol")).lower() else "http"
    admin = AdminClient({**kafka, "log_level": syslog.LOG_WARNING})
    admin.poll(0)  # asks for a token, if that is how it logs in
    urls: list[str] = []
    reason = "no broker serves one"
    try:
        brokers = admin.list_topics(timeout=DESCRIBE_TIMEOUT_S).brokers
    except KafkaException as error:
        raise SchemaRegistryUnavailableError(
            f"cannot ask the brokers for the schema registry: {error.args[0].str()}"
        ) from error
    for broker in brokers.values():
        resource = ConfigResource("broker", str(broker.id))
        described = admin.describe_configs([resource], request_timeout=DESCRIBE_TIMEOUT_S)
        try:
            entry = described[resource].result().get(REGISTRY_ADVERTISED)
        except KafkaException as error:
            reason = error.args[0].str()
            continue
        advertised = parse_urls(entry.value or "" if entry else "").values()
        urls += [url if "://" in url else f"{scheme}://{url}" for url in advertised]
    if not urls:
        raise InvalidConfigError(
            f"cannot find the schema registry through the Kafka address ({reason}); use a profile "
            "with bootstrap_servers, or specify schema_registry"
        )
    # Of several listeners, prefer those that are encrypted like the application's.
    return [url for url in urls if url.startswith(f"{scheme}:")] or urls
