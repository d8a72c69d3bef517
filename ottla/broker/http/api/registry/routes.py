"""The routes of the schema registry. Each handler returns the value of its response."""

import re
from collections.abc import Awaitable, Callable, Iterator
from typing import Final

import msgspec

from ottla import __version__
from ottla.broker.http.api.registry.messages import (
    CONTENT_TYPE,
    FORMATS,
    Json,
    ModeChange,
    NextId,
    Query,
    Submission,
    body_of,
    error_json,
    guid_in,
    id_in,
    query_of,
    schema_json,
    subject_in,
    unsupported_format,
    version_in,
    version_json,
)
from ottla.broker.http.port.api import Api, Route, Session
from ottla.broker.http.port.errors import HttpRequestError, headers_of
from ottla.broker.http.port.request import Request
from ottla.cluster.api.schemas import RegisteredSchema, SchemaService, SubjectVersion
from ottla.common.runtime.scheduler import paced
from ottla.common.schemas.model import CompatibilityLevel, SchemaType
from ottla.model.cluster_identity import CLUSTER_ID_HEADER, is_misdirected, misdirection
from ottla.model.errors import OttlaError
from ottla.model.limits import KIB
from ottla.model.registry import Code, RegistryError

STREAMED_PIECE_BYTES: Final = 64 * KIB
"""The list of all schemas is sent in pieces, so that it neither fills memory nor delays others."""

_UNSUPPORTED: Final = {
    "associations": re.compile(rb"/associations([/:].*)?"),
    "contexts": re.compile(rb"/contexts/.*"),
    "data contracts": re.compile(
        rb"/subjects/[^/]+/(metadata|versions/[^/]+/tags)|/dek-registry/.*"
    ),
    "exporters": re.compile(rb"/exporters(/.*)?"),
}
"""They get the status 404, after which serializers name subjects by their topics."""

_DEFAULT_CONTEXT: Final = re.compile(rb"/contexts/(\.|:\.:|%3[aA]\.%3[aA])(?=/)")

_Handler = Callable[..., Awaitable[object]]


class RegistryApi(Api):
    """An API with the errors of Confluent's, which also accepts a slash after a path."""

    async def report(self, request: Request, error: OttlaError) -> None:
        status, body = error_json(error)
        await request.respond(status, body, headers_of(error), content_type=CONTENT_TYPE)

    def path_of(self, request: Request) -> bytes:
        prefix = _DEFAULT_CONTEXT.match(request.raw_path)
        path = request.raw_path[prefix.end() if prefix else 0 :].removesuffix(b"/") or b"/"
        for feature, pattern in _UNSUPPORTED.items():
            if pattern.fullmatch(path):
                raise HttpRequestError(404, f"{feature} are not supported by this registry")
        return path


def routes_of(service: Callable[[], SchemaService]) -> list[Route]:
    """Return all routes; ``service`` is called once a request has been admitted."""
    at = _Handlers(service)
    subject, version = "/subjects/{subject}", "/subjects/{subject}/versions/{version}"
    table: list[tuple[str, str, str, _Handler]] = [
        ("GET", "/", "GetRegistry", _constant({})),
        ("POST", "/", "GetRegistry", _constant({})),
        ("GET", "/v1/metadata/id", "GetRegistry", at.cluster),
        (
            "GET",
            "/v1/metadata/version",
            "GetRegistry",
            _constant({"version": __version__, "commitId": ""}),
        ),
        ("GET", "/v1/metadata/deployment", "GetRegistry", _constant({"attributes": []})),
        ("GET", "/contexts", "ListSchemaContexts", at.contexts),
        ("GET", "/schemas/types", "ListSchemaTypes", _constant(list(SchemaType))),
        ("GET", "/schemas/ids/{id}", "GetSchema", at.schema),
        ("GET", "/schemas/ids/{id}/schema", "GetSchemaText", at.schema_text),
        ("GET", "/schemas/ids/{id}/subjects", "ListSchemaSubjects", at.subjects_of_schema),
        ("GET", "/schemas/ids/{id}/versions", "ListSchemaVersions", at.versions_of_schema),
        ("GET", "/schemas/guids/{guid}", "GetSchemaByGuid", at.schema_by_guid),
        ("GET", "/schemas/guids/{guid}/ids", "GetSchemaByGuid", at.ids_of_guid),
        ("GET", "/schemas", "ListSchemas", at.schemas),
        ("GET", "/schemas/next-id", "GetNextSchemaId", at.next_id),
        ("PUT", "/schemas/next-id", "SetNextSchemaId", at.set_next_id),
        ("GET", "/subjects", "ListSubjects", at.subjects),
        ("POST", subject, "LookUpSchema", at.look_up),
        ("DELETE", subject, "DeleteSubject", at.delete_subject),
        ("GET", f"{subject}/versions", "ListSubjectVersions", at.versions),
        ("POST", f"{subject}/versions", "RegisterSchema", at.register),
        ("GET", version, "GetSubjectVersion", at.version),
        ("DELETE", version, "DeleteSubjectVersion", at.delete_version),
        ("GET", f"{version}/schema", "GetSubjectVersionText", at.version_text),
        ("GET", f"{version}/referencedby", "ListReferrers", at.referenced_by),
        ("POST", f"/compatibility{subject}/versions", "CheckSchema", at.check),
        ("POST", f"/compatibility{version}", "CheckSchema", at.check),
        ("GET", "/settings", "ListRegistrySettings", at.settings),
    ]
    for scope in ("", "/{subject}"):
        table += [
            ("GET", f"/config{scope}", "GetCompatibility", at.level),
            ("PUT", f"/config{scope}", "SetCompatibility", at.set_level),
            ("DELETE", f"/config{scope}", "DeleteCompatibility", at.delete_level),
            ("GET", f"/mode{scope}", "GetRegistryMode", at.mode),
            ("PUT", f"/mode{scope}", "SetRegistryMode", at.set_mode),
            ("DELETE", f"/mode{scope}", "DeleteRegistryMode", at.delete_mode),
        ]
    return [
        Route(
            method,
            path,
            f"schemas.{name}",
            _responding(handle, service, has_subject="{subject}" in path),
        )
        for method, path, name, handle in table
    ]


def _constant(value: object) -> _Handler:
    async def handle(_request: Request, _query: Query) -> object:
        return value

    return handle


def _responding(
    handle: _Handler, service: Callable[[], SchemaService], *, has_subject: bool
) -> Callable[..., Awaitable[None]]:
    """Send a handler's value: bytes as they are, an iterator as a streamed array, else JSON."""

    async def respond(request: Request, _session: Session, *parameters: str) -> None:
        if meant := request.headers.get(CLUSTER_ID_HEADER):
            own = service().cluster_id()
            if is_misdirected(meant=meant, reached=own):
                raise HttpRequestError(421, misdirection(meant=meant[:100], reached=own))
        if has_subject and (subject := subject_in(parameters[0])) != parameters[0]:
            # In settings, the default context itself stands for the registry.
            is_registry = not subject and re.search(rb"/(config|mode)/[^/]+/?$", request.raw_path)
            parameters = () if is_registry else (subject, *parameters[1:])
        value = await handle(request, query_of(request), *parameters)
        if isinstance(value, Iterator):
            await _stream(request, value)
        else:
            body = value if isinstance(value, bytes) else msgspec.json.encode(value)
            await request.respond(200, body, content_type=CONTENT_TYPE)

    return respond


async def _stream(request: Request, items: Iterator[object]) -> None:
    await request.start_stream((("Content-Type", CONTENT_TYPE),))
    piece = bytearray(b"[")
    async for index, item in paced(enumerate(items)):
        piece += b"," * (index > 0) + msgspec.json.encode(item)
        if len(piece) >= STREAMED_PIECE_BYTES:
            await request.write(bytes(piece))
            piece.clear()
    await request.write(bytes(piece) + b"]", is_last=True)


class _Handlers:
    def __init__(self, service: Callable[[], SchemaService]) -> None:
        self._service = service

    async def cluster(self, _request: Request, _query: Query) -> Json:
        ids = {"kafka-cluster": self._service().cluster_id(), "schema-registry-cluster": "ottla"}
        return {"scope": {"path": [], "clusters": ids}}

    async def contexts(self, _: Request, query: Query) -> list[str]:
        return list(query.page(["."] if query.context_prefix in ("", ".") else []))

    # --- Schemas ---

    async def schema(self, _: Request, query: Query, schema_id: str) -> Json:
        registered = await self._service().schema(id_in(schema_id))
        highest = {"maxId": await self._service().next_id() - 1} if query.fetch_max_id else {}
        return schema_json(registered, await self._text(registered, query)) | highest

    async def ids_of_guid(self, _request: Request, _query: Query, guid: str) -> list[Json]:
        return [
            {"context": ".", "id": each} for each in await self._service().ids_of(guid_in(guid))
        ]

    async def schema_by_guid(self, _: Request, query: Query, guid: str) -> Json:
        registered = await self._service().schema(guid_in(guid))
        return schema_json(registered, await self._text(registered, query))

    async def schema_text(self, _: Request, query: Query, schema_id: str) -> bytes:
        return (await self._text(await self._service().schema(id_in(schema_id)), query)).encode()

    async def subjects_of_schema(self, _: Request, query: Query, schema_id: str) -> list[str]:
        uses = await self._service().uses(id_in(schema_id), deleted=query.deleted)
        return list(query.page(dict.fromkeys(use.subject for use in uses)))

    async def versions_of_schema(self, _: Request, query: Query, schema_id: str) -> list[Json]:
        uses = await self._service().uses(id_in(schema_id), deleted=query.deleted)
        return [{"subject": use.subject, "version": use.version} for use in query.page(uses)]

    async def schemas(self, _: Request, query: Query) -> Iterator[Json]:
        versions = await self._service().all_versions(
            prefix=query.prefix, deleted=query.deleted, latest_only=query.latest_only
        )
        found = query.page(() if query.rule_type else versions)  # No schema has rules.
        return (version_json(each, each.registered.content.text) for each in found)

    async def next_id(self, _request: Request, _query: Query) -> NextId:
        return NextId(await self._service().next_id())

    async def set_next_id(self, request: Request, query: Query) -> NextId:
        wanted = await body_of(request, NextId, invalid=Code.INVALID_SCHEMA)
        await self._service().reserve_ids(wanted.next_id)
        return await self.next_id(request, query)

    async def _text(self, registered: RegisteredSchema, query: Query) -> str:
        wanted, kind = query.format.lower(), registered.content.schema_type
        if wanted == FORMATS.get(kind):
            return await self._service().serialized(registered)
        _check_format(query, kind)
        return registered.content.text

    # --- Subjects ---

    async def subjects(self, _: Request, query: Query) -> list[str]:
        found = await self._service().subjects(prefix=query.prefix, deleted=query.includes_deleted)
        names = (name for name, is_deleted in found.items() if is_deleted or not query.deleted_only)
        return list(query.page(names))

    async def versions(self, _: Request, query: Query, subject: str) -> list[int]:
        found = await self._service().versions(subject, deleted=query.includes_deleted)
        if query.deleted_as_negative:
            return list(
                query.page(-each.version if each.is_deleted else each.version for each in found)
            )
        numbers = (each.version for each in found if each.is_deleted or not query.deleted_only)
        return list(query.page(numbers))

    async def version(self, _: Request, query: Query, subject: str, version: str) -> Json:
        found = await self._service().version(subject, version_in(version), deleted=query.deleted)
        return await self._described(found, query)

    async def version_text(self, _: Request, query: Query, subject: str, version: str) -> bytes:
        found = await self._service().version(subject, version_in(version), deleted=query.deleted)
        return (await self._text(found.registered, query)).encode()

    async def referenced_by(
        self, _: Request, query: Query, subject: str, version: str
    ) -> list[int]:
        found = await self._service().referenced_by(
            subject, version_in(version), deleted=query.deleted
        )
        return list(query.page(found))

    async def look_up(self, request: Request, query: Query, subject: str) -> Json:
        schema = (await _submission(request)).to_schema()
        found = await self._service().look_up(
            subject, schema, normalize=query.normalize, deleted=query.deleted
        )
        return await self._described(found, query)

    async def register(self, request: Request, query: Query, subject: str) -> Json:
        sent = await _submission(request)
        schema = sent.to_schema()
        _check_format(query, schema.type)
        added = await self._service().register(
            subject,
            schema,
            normalize=query.normalize,
            # Clients send 0 or -1 for what they leave open.
            schema_id=None if sent.id in (0, -1) else sent.id,
            version=None if sent.version in (0, -1) else sent.version,
            guid=sent.guid,
            force=query.force,
        )
        if query.format:
            return await self._described(added, query)
        schema_id, content = added.registered
        return {"id": schema_id, "guid": content.guid, "version": added.version}

    async def check(
        self, request: Request, query: Query, subject: str, version: str | None = None
    ) -> Json:
        number = None if version is None else version_in(version)
        schema = (await _submission(request)).to_schema()
        reasons = await self._service().check(subject, schema, number, normalize=query.normalize)
        return {"is_compatible": not reasons, "messages": list(map(str, reasons))}

    async def delete_subject(self, _: Request, query: Query, subject: str) -> list[int]:
        return list(await self._service().delete(subject, permanent=query.permanent))

    async def delete_version(self, _: Request, query: Query, subject: str, version: str) -> int:
        number = version_in(version)
        return (await self._service().delete(subject, number, permanent=query.permanent))[0]

    async def _described(self, version: SubjectVersion, query: Query) -> Json:
        return version_json(version, await self._text(version.registered, query))

    # --- Settings ---

    async def level(self, _: Request, query: Query, subject: str | None = None) -> Json:
        level, is_own = await self._service().compatibility(subject)
        if not (is_own or subject is None or query.default_to_global):
            raise RegistryError(
                Code.COMPATIBILITY_NOT_SET,
                f"Subject {subject!r} has no compatibility level of its own; {level} applies",
            )
        return {"compatibilityLevel": level}

    async def set_level(self, request: Request, _: Query, subject: str | None = None) -> Json:
        settings = await body_of(request, Json, invalid=Code.INVALID_COMPATIBILITY)
        wanted = settings.pop("compatibility", None)
        name = wanted.upper() if isinstance(wanted, str) else ""
        if unsupported := sorted(key for key, value in settings.items() if value):
            raise RegistryError(
                Code.INVALID_COMPATIBILITY,
                f"the setting {unsupported[0][:100]!r} is not supported; specify only "
                "'compatibility'",
            )
        if name not in CompatibilityLevel.__members__:
            raise RegistryError(
                Code.INVALID_COMPATIBILITY,
                f"Invalid compatibility level {name[:100]!r}; set 'compatibility' to one of "
                f"{', '.join(CompatibilityLevel)}",
            )
        await self._service().set_compatibility(subject, CompatibilityLevel(name))
        return {"compatibility": name}

    async def delete_level(self, request: Request, _: Query, subject: str | None = None) -> Json:
        before = await self.level(request, Query(default_to_global=True), subject)
        await self._service().set_compatibility(subject, None)
        return before

    async def mode(self, _: Request, query: Query, subject: str | None = None) -> Json:
        mode, is_own = await self._service().mode(subject)
        if not (is_own or subject is None or query.default_to_global):
            raise RegistryError(
                Code.MODE_NOT_SET, f"Subject {subject!r} has no mode of its own; {mode} applies"
            )
        return {"mode": mode}

    async def set_mode(self, request: Request, query: Query, subject: str | None = None) -> Json:
        mode = (await body_of(request, ModeChange, invalid=Code.INVALID_MODE)).mode.upper()
        await self._service().set_mode(subject, mode, force=query.force)
        return {"mode": mode}

    async def delete_mode(self, request: Request, query: Query, subject: str | None = None) -> Json:
        before = await self.mode(request, Query(default_to_global=True), subject)
        await self._service().set_mode(subject, None)
        if query.recursive and subject is None:
            for name, (_, mode) in (await self._service().own_settings()).items():
                if mode:
                    await self._service().set_mode(name, None)
        return before

    async def settings(self, _request: Request, _query: Query) -> Json:
        found = {
            subject: {
                key: value for key, value in (("compatibility", level), ("mode", mode)) if value
            }
            for subject, (level, mode) in (await self._service().own_settings()).items()
        }
        return {**found.pop(None), "subjects": found}


def _check_format(query: Query, schema_type: str) -> None:
    if (query.format.lower(), schema_type) == ("ignore_extensions", SchemaType.PROTOBUF):
        raise unsupported_format(query.format)


async def _submission(request: Request) -> Submission:
    return await body_of(request, Submission, invalid=Code.INVALID_SCHEMA)
