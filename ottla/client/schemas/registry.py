"""A client of Confluent's REST API, for the cluster's own schema registry or for another one.

    registry = SchemaRegistry.of_cluster("127.0.0.1:7092")
    schema_id = await registry.register("orders-value", Schema(SchemaType.AVRO, text))

Transient failures are retried until a timeout. Every method raises a subclass of
:exc:`~ottla.client.SchemaRegistryError`. The client holds no connections, so it needs no closing.

The cluster's credentials go only to the URLs that its brokers advertise. A client that is given a
URL uses only the credentials that it is given with it, and reads no profile.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self, Unpack
from urllib.parse import quote, urlencode
from uuid import UUID

import msgspec

from ottla.client.admin.cluster import ClusterAdmin
from ottla.client.admin.session import AdminSession
from ottla.client.schemas.errors import (
    NoSchemaRegistryError,
    SchemaNotFoundError,
    SchemaRegistryError,
)
from ottla.client.schemas.transport import Location, Transport
from ottla.client.schemas.urls import parse_urls
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    ConnectionOptions,
    ConnectionSettings,
    RegistryClient,
    read_settings,
)
from ottla.common.schemas.cache import SchemaCache
from ottla.common.schemas.codec.base import Codec
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.model import (
    CompatibilityLevel,
    Reference,
    ResolvedSchema,
    Schema,
    SchemaType,
    check_size,
    missing_references,
    resolve,
)
from ottla.model.errors import InvalidRequestError
from ottla.model.replacing import replace


@dataclass(frozen=True, slots=True, kw_only=True)
class RegisteredSchema:
    """One version of a subject."""

    subject: str
    version: int
    id: int
    schema: Schema
    guid: str | None = None
    has_contract: bool = False
    """Whether it has Confluent's ``metadata`` or ``ruleSet``, which :attr:`schema` omits."""


class _Document(msgspec.Struct, rename="camel"):
    schema: str
    schema_type: SchemaType | None = None
    references: tuple[Reference, ...] | None = None
    has_bare_bytes: bool = False

    def as_schema(self) -> Schema:
        return Schema(self.schema_type or SchemaType.AVRO, self.schema, self.references or ())


class _Version(_Document, kw_only=True):
    subject: str
    version: int
    id: int
    guid: str | None = None
    metadata: dict[str, object] | None = None
    rule_set: dict[str, object] | None = None

    def as_registered(self) -> RegisteredSchema:
        has_contract = any(any(each.values()) for each in (self.metadata, self.rule_set) if each)
        schema = self.as_schema()
        return RegisteredSchema(
            subject=self.subject,
            version=self.version,
            id=self.id,
            schema=schema,
            guid=self.guid,
            has_contract=has_contract,
        )


class _Id(msgspec.Struct):
    id: int


class _Use(msgspec.Struct):
    subject: str
    version: int


class _Verdict(msgspec.Struct):
    is_compatible: bool
    messages: list[str] | None = None


class _Config(msgspec.Struct, rename="camel"):
    compatibility_level: CompatibilityLevel | None = None


class _Mode(msgspec.Struct):
    mode: str


class _Discovery(ClusterAdmin):
    """The part of the admin client that does not depend on producers, which use this module."""

    async def urls(self, settings: ConnectionSettings) -> tuple[list[str], str]:
        """Return the registry's URLs, and the cluster's id."""
        self._session = session = await AdminSession.start(settings)
        try:
            return await self.schema_registry_urls(), session.connections.identity.cluster_id
        finally:
            await session.stop()


class SchemaRegistry(RegistryClient):
    """A client of a schema registry. For the cluster's own, use :meth:`of_cluster`.

    Args:
        url: one URL, or several that are separated by commas. It may include ``user:password@``.
        username: for HTTP Basic authentication.
        password: the user's password.
        token: a bearer token, or a function that returns one.
        token_location: a file with a bearer token.
        ssl_ca_location: PEM file with the trusted CA certificates; by default the system's.
        ssl_certificate_location: PEM file with a client certificate.
        ssl_key_location: PEM file with its private key.
        request_timeout_ms: the time for one request, including retries.
        connect_timeout_ms: how long to retry while no URL accepts a connection.

    Raises:
        InvalidConfigError: an argument is invalid.
    """

    def __init__(
        self,
        url: str,
        *,
        username: str | None = None,
        password: str | None = None,
        token: str | Callable[[], str] | None = None,
        token_location: str | Path | None = None,
        ssl_ca_location: str | Path | None = None,
        ssl_certificate_location: str | Path | None = None,
        ssl_key_location: str | Path | None = None,
        request_timeout_ms: int = 30_000,
        connect_timeout_ms: int = 10_000,
    ) -> None:
        settings = ConnectionSettings(
            username=username,
            password=password,
            token=token,
            token_location=token_location,
            ssl_ca_location=ssl_ca_location,
            ssl_certificate_location=ssl_certificate_location,
            ssl_key_location=ssl_key_location,
            request_timeout_ms=request_timeout_ms,
            connect_timeout_ms=connect_timeout_ms,
        )
        settings.validate()
        endpoints = parse_urls(url)

        async def locate() -> Location:
            return Location(endpoints)

        self._use(Transport(locate, settings))

    @classmethod
    def of_cluster(
        cls,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ConnectionOptions],
    ) -> Self:
        """Return a client of the cluster's registry; the arguments are those of ``Admin``.

        The first request asks a broker for the URLs. It raises :exc:`NoSchemaRegistryError` if
        there are none, and otherwise the errors of :meth:`ottla.client.Admin.start`.
        """
        settings = read_settings(ConnectionSettings, bootstrap_servers, options)

        async def locate() -> Location:
            urls, cluster_id = await _Discovery().urls(settings)
            if not urls:
                raise NoSchemaRegistryError(
                    "the cluster has no schema registry; set schema.registry.listen on its "
                    "brokers, or specify the URL of another registry"
                )
            return Location(parse_urls(",".join(urls)), cluster_id)

        registry = cls.__new__(cls)
        transport = Transport(locate, settings)
        registry._use(transport, is_of_cluster=True)  # noqa: SLF001 -- an alternative constructor
        return registry

    def _use(self, transport: Transport, *, is_of_cluster: bool = False) -> None:
        self._transport = transport
        self._is_of_cluster = is_of_cluster
        self._codecs: SchemaCache[int | UUID, Codec] = SchemaCache()

    async def urls(self) -> list[str]:
        """Return the registry's URLs, without credentials."""
        return [str(endpoint) for endpoint in await self._transport.endpoints()]

    # --- Reading ------------------------------------------------------------------------------

    async def subjects(self, *, prefix: str = "", deleted: bool = False) -> list[str]:
        """Return the subjects; with ``deleted``, also those that are soft-deleted."""
        return await self._get(list[str], "/subjects", subjectPrefix=prefix, deleted=deleted)

    async def has_subject(self, subject: str) -> bool:
        """Return whether a subject has a version.

        For the cluster's registry, this needs no controller, and omits subjects that the user may
        not read. Another registry raises :exc:`SchemaRegistryAccessError` for those.
        """
        if self._is_of_cluster:  # A broker says "not found" only after asking the controller.
            return subject in await self.subjects(prefix=subject)
        try:
            await self.version(subject)
        except SchemaNotFoundError:
            return False
        return True

    async def versions(self, subject: str, *, deleted: bool = False) -> list[int]:
        """Return the numbers of a subject's versions."""
        return await self._get(list[int], _path("subjects", subject, "versions"), deleted=deleted)

    async def version(
        self,
        subject: str,
        version: int | str = "latest",
        *,
        deleted: bool = False,
        serialized: bool = False,
    ) -> RegisteredSchema:
        """Return one version of a subject; with ``serialized``, Protobuf as a descriptor."""
        path, form = _path("subjects", subject, "versions", version), "serialized" * serialized
        return (await self._get(_Version, path, deleted=deleted, format=form)).as_registered()

    async def schema(self, schema_id: int | UUID) -> Schema:
        """Return the schema with this id or GUID."""
        return (await self._get(_Document, _path_of(schema_id))).as_schema()

    async def uses(self, schema_id: int, *, deleted: bool = False) -> list[tuple[str, int]]:
        """Return the subjects and versions that have the schema with this id."""
        found = await self._get(list[_Use], f"{_path_of(schema_id)}/versions", deleted=deleted)
        return [(each.subject, each.version) for each in found]

    async def look_up(
        self, subject: str, schema: Schema, *, normalize: bool = False, deleted: bool = False
    ) -> RegisteredSchema:
        """Return the version of ``subject`` that has ``schema``."""
        path = _path("subjects", subject)
        found = await self.request(
            "POST", path, _body(schema), normalize=normalize, deleted=deleted
        )
        return _checked(_Version, found).as_registered()

    async def check(
        self, subject: str, schema: Schema, version: int | str | None = None
    ) -> list[str]:
        """Return why ``schema`` is incompatible; an empty list if it is compatible.

        Without ``version``, it is compared with the versions that the subject's level requires.
        """
        path = _path("compatibility", "subjects", subject, "versions", version)
        verdict = _checked(_Verdict, await self.request("POST", path, _body(schema), verbose=True))
        return [] if verdict.is_compatible else verdict.messages or ["the schema is incompatible"]

    async def compatibility(self, subject: str | None = None) -> CompatibilityLevel | None:
        """Return the registry's level, or a subject's own; ``None`` if it has none."""
        try:
            return (await self._get(_Config, _path("config", subject))).compatibility_level
        except SchemaNotFoundError:
            return None

    async def mode(self, subject: str | None = None) -> str | None:
        """Return the registry's mode, or a subject's own; ``None`` if it has none."""
        try:
            return (await self._get(_Mode, _path("mode", subject))).mode
        except SchemaNotFoundError:
            return None

    # --- Changing -----------------------------------------------------------------------------

    async def register(
        self,
        subject: str,
        schema: Schema,
        *,
        normalize: bool = False,
        schema_id: int | None = None,
        version: int | None = None,
        guid: str | None = None,
    ) -> int:
        """Add ``schema`` to ``subject`` unless it is there, and return its id.

        ``schema_id``, ``version`` and ``guid`` need the mode ``IMPORT``.
        """
        body = _body(schema, id=schema_id, version=version, guid=guid)
        path = _path("subjects", subject, "versions")
        return _checked(_Id, await self.request("POST", path, body, normalize=normalize)).id

    async def delete_subject(self, subject: str, *, permanent: bool = False) -> list[int]:
        """Delete all versions, and return their numbers. Permanent deletion follows a soft one."""
        path = _path("subjects", subject)
        return _checked(list[int], await self.request("DELETE", path, permanent=permanent))

    async def delete_version(
        self, subject: str, version: int | str, *, permanent: bool = False
    ) -> int:
        """Delete one version, and return its number. Permanent deletion follows a soft one."""
        path = _path("subjects", subject, "versions", version)
        return _checked(int, await self.request("DELETE", path, permanent=permanent))

    async def set_compatibility(
        self, level: CompatibilityLevel | str | None, subject: str | None = None
    ) -> None:
        """Set the level of the registry or of a subject; ``None`` restores the default."""
        if level is None:
            await self.request("DELETE", _path("config", subject))
        else:
            await self.request("PUT", _path("config", subject), {"compatibility": level})

    async def set_mode(
        self, mode: str | None, subject: str | None = None, *, force: bool = False
    ) -> None:
        """Set the mode of the registry or of a subject; ``None`` restores the default."""
        if mode is None:
            await self.request("DELETE", _path("mode", subject))
        else:
            await self.request("PUT", _path("mode", subject), {"mode": mode}, force=force)

    async def request(self, method: str, path: str, body: object = None, **query: object) -> Any:  # noqa: ANN401
        """Send any request, and return its JSON. Parameters that are empty or false are omitted."""
        given = {name: "true" if each is True else each for name, each in query.items() if each}
        target = f"{path}?{urlencode(given, quote_via=quote)}" if given else path
        return await self._transport.request(method, target, body)

    # --- Encoding and decoding ----------------------------------------------------------------

    async def resolve(self, schema: Schema) -> ResolvedSchema:
        """Return a schema with all that it refers to."""
        return await self._resolve(schema, "")

    async def resolved(self, schema_id: int | UUID) -> ResolvedSchema:
        """Return the schema with this id and all that it refers to; Protobuf as descriptors."""
        found = await self._get(_Document, _path_of(schema_id))
        schema, form = found.as_schema(), ""
        if schema.type is SchemaType.PROTOBUF:
            form = "serialized"  # a descriptor needs no compiler
            schema = (await self._get(_Document, _path_of(schema_id), format=form)).as_schema()
        return replace(await self._resolve(schema, form), has_bare_bytes=found.has_bare_bytes)

    async def codec(self, schema_id: int | UUID, *, message: str | None = None) -> Codec:
        """Return the codec of a schema, which is cached. It encodes the Protobuf ``message``.

        Also raises the errors of :mod:`ottla.common.schemas.errors`.
        """
        if message is None and (codec := self._codecs.get(schema_id)):
            return codec
        resolved = await self.resolved(schema_id)
        codec = await asyncio.to_thread(codec_for, resolved, message)
        if message is None:
            self._codecs.put_for(resolved, schema_id, codec)
        return codec

    def cached_codec(self, schema_id: int | UUID) -> Codec | None:
        """Return the codec of a schema if that needs no request."""
        return self._codecs.get(schema_id)

    async def _resolve(self, schema: Schema, form: str) -> ResolvedSchema:
        known: dict[Reference, Schema] = {}
        while missing := missing_references(schema, known):
            for reference in missing:
                path = _path("subjects", reference.subject, "versions", reference.version)
                found = await self._get(_Document, path, deleted=True, format=form)
                known[reference] = found.as_schema()
                check_size(known[reference])
        return resolve(schema, known.get)

    async def _get[T](self, kind: type[T], path: str, **query: object) -> T:
        return _checked(kind, await self.request("GET", path, None, **query))


def _path(*segments: str | int | UUID | None) -> str:
    if "" in segments:  # it would address the whole registry
        raise InvalidRequestError("the subject or the version is empty; specify one")
    return "".join(f"/{quote(str(each), safe='')}" for each in segments if each is not None)


def _path_of(schema_id: int | UUID) -> str:
    return _path("schemas", "guids" if isinstance(schema_id, UUID) else "ids", schema_id)


def _body(schema: Schema, **others: object) -> Mapping[str, object]:
    return {
        "schema": schema.text,
        "schemaType": schema.type,
        "references": schema.references,
        **{name: value for name, value in others.items() if value is not None},
    }


def _checked[T](kind: type[T], document: object) -> T:
    try:
        return msgspec.convert(document, kind)
    except msgspec.ValidationError as error:
        raise SchemaRegistryError(
            f"the schema registry's response is not valid ({error}); check the URL"
        ) from None
