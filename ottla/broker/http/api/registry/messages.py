"""The registry's queries, bodies and errors as JSON.

Every field and parameter of Confluent's API works or is rejected. Some ask for what can only be
empty here, such as aliases. Names that the API does not have are ignored, as they are there.
"""

from collections.abc import Iterable
from itertools import islice
from typing import Any, Final, Literal
from urllib.parse import parse_qsl
from uuid import UUID

import msgspec
from msgspec import Struct

from ottla.broker.http.port.errors import HttpRequestError, status_of
from ottla.broker.http.port.request import Request
from ottla.cluster.api.schemas import RegisteredSchema, SubjectVersion
from ottla.common.schemas import bare_bytes
from ottla.common.schemas.errors import InvalidSchemaError, SchemaLibraryMissingError
from ottla.common.schemas.model import SCHEMA_BYTES_MAX, Reference, Schema, SchemaType
from ottla.model.errors import OttlaError, RequestTimedOutError
from ottla.model.registry import LATEST, NUMBER_MAX, Code, RegistryError
from ottla.model.wording import why_invalid

Json = dict[str, Any]

CONTENT_TYPE: Final = "application/vnd.schemaregistry.v1+json"

BODY_BYTES_MAX: Final = 3 * SCHEMA_BYTES_MAX
"""The largest schema as a JSON string, with its references."""

QUERY_PARAMETERS_MAX: Final = 32

ERROR_CHARACTERS_MAX: Final = 8_000
"""Enough for several reasons of an incompatibility."""

_ACCEPTED_TYPES: Final = (
    CONTENT_TYPE,
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
)
_TIMED_OUT: Final = 50002

FORMATS: Final[dict[str, str]] = {SchemaType.PROTOBUF: "serialized", SchemaType.AVRO: "resolved"}
"""The other ``format`` of each type of schema. It does not affect the remaining types."""


class Query(Struct, rename="camel"):
    """The parameters of all routes."""

    deleted: bool = False
    deleted_only: bool = False
    permanent: bool = False
    normalize: bool = False
    force: bool = False
    latest_only: bool = False
    default_to_global: bool = False
    deleted_as_negative: bool = False
    fetch_max_id: bool = False
    recursive: bool = False
    subject_prefix: str = ""
    context_prefix: str = ""
    subject: str = ""
    """Selects the context of an id."""
    rule_type: str = ""
    find_tags: str = ""
    format: str = ""
    reference_format: Literal["default", "qualified"] = "default"
    """They are the same without contexts."""
    offset: int = 0
    limit: int = -1

    @property
    def includes_deleted(self) -> bool:
        """Whether a list needs what is soft-deleted."""
        return self.deleted or self.deleted_only or self.deleted_as_negative

    @property
    def prefix(self) -> str:
        """The prefix of subjects, without that of the default context or of all contexts."""
        return subject_in(self.subject_prefix.removeprefix(":*:"))

    def check(self) -> None:
        """Raise :exc:`OttlaError` if it asks for something that is not supported."""
        if self.find_tags:
            raise HttpRequestError(422, "data contracts are not supported; remove 'findTags'")
        if self.format.lower() not in ("", "default", "ignore_extensions", *FORMATS.values()):
            raise unsupported_format(self.format)
        if subject_in(self.subject).startswith(":."):
            raise RegistryError(
                Code.INVALID_SUBJECT,
                f"subject {self.subject[:100]!r} names a context, and contexts are not supported; "
                "omit the prefix ':.CONTEXT:'",
            )

    def page[T](self, items: Iterable[T]) -> Iterable[T]:
        """Return the part of a list that was asked for."""
        start = min(max(0, self.offset), NUMBER_MAX)
        return islice(items, start, start + self.limit if 0 < self.limit < NUMBER_MAX else None)


class _Reference(Struct):
    name: str
    subject: str
    version: int


class Submission(Struct, rename="camel"):
    """The body of a request with a schema."""

    schema: str
    schema_type: str | None = None
    references: list[_Reference] | None = None
    id: int | None = None
    version: int | None = None
    guid: UUID | None = None
    metadata: Json | None = None
    rule_set: Json | None = None
    schema_tags_to_add: list[Json] | None = None
    schema_tags_to_remove: list[Json] | None = None

    def to_schema(self) -> Schema:
        """Return the schema; raises :exc:`InvalidSchemaError`."""
        name = (self.schema_type or SchemaType.AVRO).upper()
        if name not in SchemaType.__members__:
            raise InvalidSchemaError(
                f"the type {name[:100]!r} is not supported; use one of {', '.join(SchemaType)}"
            )
        for field, values in (
            ("metadata", (self.metadata or {}).values()),
            ("ruleSet", (self.rule_set or {}).values()),
            ("schemaTagsToAdd", self.schema_tags_to_add or ()),
            ("schemaTagsToRemove", self.schema_tags_to_remove or ()),
        ):
            if any(values):
                raise InvalidSchemaError(
                    f"data contracts are not supported; remove {field!r} from the request"
                )
        references = tuple(
            Reference(r.name, subject_in(r.subject), r.version) for r in self.references or ()
        )
        return Schema(SchemaType(name), self.schema, references)


class ModeChange(Struct):
    """The body of ``PUT /mode``."""

    mode: str


class NextId(Struct, rename="camel"):
    """The body of ``/schemas/next-id``."""

    next_id: int


def query_of(request: Request) -> Query:
    """Return a request's parameters."""
    try:
        pairs = parse_qsl(
            request.raw_query.decode(), errors="strict", max_num_fields=QUERY_PARAMETERS_MAX
        )
        # Confluent's Python client spells this one differently.
        fields = {name.replace("deleted_only", "deletedOnly"): value for name, value in pairs}
        query = msgspec.convert(fields, Query, strict=False)
    except (msgspec.ValidationError, ValueError) as error:
        raise HttpRequestError(400, f"the query is not valid: {error}") from None
    query.check()
    return query


def unsupported_format(name: str) -> HttpRequestError:
    """Return the error for a ``format`` that is not served."""
    return HttpRequestError(
        422,
        f"the format {name[:100]!r} is not supported; omit it, or use 'serialized' for Protobuf "
        "and 'resolved' for Avro",
    )


def subject_in(text: str) -> str:
    """Return a subject without the prefix of the default context."""
    return text.removeprefix(":.:")


async def body_of[T](request: Request, kind: type[T], *, invalid: Code) -> T:
    """Return a request's body; ``invalid`` is the code for JSON with the wrong fields."""
    if request.content_type not in _ACCEPTED_TYPES:
        raise HttpRequestError(
            415,
            f"content type {request.content_type!r} is not accepted; specify {CONTENT_TYPE} or "
            "application/json",
        )
    body = await request.read_body(BODY_BYTES_MAX)
    try:
        return msgspec.json.decode(body, type=kind)
    except msgspec.ValidationError as error:
        raise RegistryError(invalid, f"the request body has the wrong fields: {error}") from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise HttpRequestError(
            400, f"the request body is not valid JSON: {why_invalid(error)}"
        ) from None


def version_in(text: str) -> int:
    """Return the version that a path names."""
    if text in ("latest", str(LATEST)):
        return LATEST
    if (number := _number_in(text)) is None:
        raise RegistryError(
            Code.INVALID_VERSION,
            f"The specified version {text[:100]!r} is not a valid version id; use 1 to "
            f"{NUMBER_MAX}, or 'latest'",
        )
    return number


def id_in(text: str) -> int:
    """Return the id that a path names."""
    if (number := _number_in(text)) is None:
        raise RegistryError(
            Code.SCHEMA_NOT_FOUND, f"Schema {text[:100]} not found; ids are 1 to {NUMBER_MAX}"
        )
    return number


def guid_in(text: str) -> UUID:
    """Return the GUID that a path names."""
    try:
        return UUID(text)
    except ValueError:
        raise RegistryError(
            Code.SCHEMA_NOT_FOUND, f"Schema {text[:100]} not found; that is not a GUID"
        ) from None


def _number_in(text: str) -> int | None:
    is_number = text.isascii() and text.isdigit() and len(text) <= len(str(NUMBER_MAX))
    return int(text) if is_number and 0 < int(text) <= NUMBER_MAX else None


def schema_json(registered: RegisteredSchema, text: str) -> Json:
    """Describe a schema. Older clients expect no type for Avro."""
    content = registered.content
    described: Json = {"id": registered.schema_id, "guid": content.guid}
    if content.schema_type != SchemaType.AVRO:
        described["schemaType"] = content.schema_type
    if content.references:
        described["references"] = [each._asdict() for each in content.references]
    if bare_bytes.is_marked(content):
        described["hasBareBytes"] = True
    return described | {"schema": text}


def version_json(version: SubjectVersion, text: str) -> Json:
    """Describe a version with its schema."""
    described = {"subject": version.subject, "version": version.version}
    deleted = {"deleted": True} if version.is_deleted else {}
    return described | schema_json(version.registered, text) | deleted


def error_json(error: OttlaError) -> tuple[int, bytes]:
    """Return the status and the body for an error."""
    message = str(error)
    if isinstance(error, RegistryError):
        code = int(error.error_code)
    elif isinstance(error, InvalidSchemaError):
        code, message = Code.INVALID_SCHEMA, f"Invalid schema: {message}"
    elif isinstance(error, SchemaLibraryMissingError):
        code, message = Code.LIBRARY_MISSING, f"on the broker, {message}"
    elif isinstance(error, RequestTimedOutError):
        code = _TIMED_OUT
    else:
        code = status_of(error)
    message = message[:ERROR_CHARACTERS_MAX].encode(errors="replace").decode()
    return int(str(int(code))[:3]), msgspec.json.encode({"error_code": code, "message": message})
