"""The values of a schema registry, and the interface of a schema checker.

This module imports no format library. A :class:`Schema` names other schemas by subject and
version; :func:`resolve` collects them into a :class:`ResolvedSchema`, which is all that a parser
sees. So a reference never reaches a file or a URL.
"""

from collections.abc import Callable, Mapping, Sequence
from enum import StrEnum
from typing import Final, Protocol

from msgspec import Struct

from ottla.common.schemas.errors import InvalidSchemaError, SchemaLimitError
from ottla.model.limits import KIB, MIB
from ottla.model.registry import SchemaContent

SCHEMA_BYTES_MAX: Final = 512 * KIB
"""The size of one schema's text. With its references, it must fit into one metadata entry."""

SCHEMA_REFERENCES_MAX: Final = 200
"""The number of schemas that one schema refers to, directly or indirectly."""

RESOLVED_SCHEMA_BYTES_MAX: Final = 4 * MIB
"""The size of a schema together with all schemas that it refers to."""

INCOMPATIBILITIES_MAX: Final = 20
"""The reasons that one rejection lists."""


class SchemaType(StrEnum):
    """The format of a schema, as the REST API spells it."""

    AVRO = "AVRO"
    PROTOBUF = "PROTOBUF"
    JSON = "JSON"


class CompatibilityLevel(StrEnum):
    """Which changes a subject accepts."""

    NONE = "NONE"
    BACKWARD = "BACKWARD"
    BACKWARD_TRANSITIVE = "BACKWARD_TRANSITIVE"
    FORWARD = "FORWARD"
    FORWARD_TRANSITIVE = "FORWARD_TRANSITIVE"
    FULL = "FULL"
    FULL_TRANSITIVE = "FULL_TRANSITIVE"

    @property
    def is_backward(self) -> bool:
        """Whether the new schema must read data that was written with earlier ones."""
        return self.startswith(("BACKWARD", "FULL"))

    @property
    def is_forward(self) -> bool:
        """Whether earlier schemas must read data that is written with the new one."""
        return self.startswith(("FORWARD", "FULL"))

    def versions_to_check[T](self, versions: Sequence[T]) -> Sequence[T]:
        """Select from a subject's versions, oldest first, those that a new one must match."""
        if self is CompatibilityLevel.NONE:
            return ()
        return versions if self.endswith("_TRANSITIVE") else versions[-1:]


class Reference(Struct, frozen=True, order=True):
    """A registered schema that another one uses."""

    name: str
    """An Avro type's full name, a Protobuf import's path, or a JSON Schema's ``$ref``."""
    subject: str
    version: int


class Schema(Struct, frozen=True):
    """A schema as it is registered. Protobuf is text, or a ``FileDescriptorProto`` in base64."""

    type: SchemaType
    text: str
    references: tuple[Reference, ...] = ()


class ResolvedSchema(Struct, frozen=True):
    """A schema with everything that it refers to; see :func:`resolve`."""

    schema: Schema
    dependencies: tuple[tuple[str, Schema], ...] = ()
    """The referenced schemas by :attr:`Reference.name`, each after those that it refers to."""
    is_stored: bool = False
    """Whether it is a text of this registry. Protobuf's compiler gives that the right positions."""
    has_bare_bytes: bool = False
    """See :mod:`ottla.common.schemas.bare_bytes`."""


class SchemaVersion(Struct, frozen=True):
    """An earlier version of a subject, for comparison."""

    version: int
    schema: ResolvedSchema


class Identity(Struct, frozen=True):
    """What a registry stores of a valid schema."""

    text: str
    """The submitted text; but Protobuf may be printed anew, and the normal form if requested."""
    fingerprint: str
    """A SHA-256 in hex of type, references and :attr:`text`, ignoring spelling such as white
    space. Schemas with equal fingerprints get one id."""
    normalized_fingerprint: str
    """The fingerprint of the normal form, which a request with ``normalize`` looks for."""
    former_fingerprint: str | None = None
    """The fingerprint in version 0.3.0, if it counted this Protobuf text's messages differently."""


class Incompatibility(Struct, frozen=True):
    """One reason why a new schema is rejected. Its ``str`` is the whole explanation."""

    path: str
    """The field, such as ``Order.items[].price``."""
    reason: str
    remedy: str
    version: int | None = None
    """The earlier version that the schema was compared with."""
    is_backward: bool = True
    """Whether the new schema cannot read old data; otherwise the old one cannot read new data."""

    def __str__(self) -> str:
        direction = "backward" if self.is_backward else "forward"
        earlier = "" if self.version is None else f" with version {self.version}"
        return f"{self.path}: {self.reason} (not {direction} compatible{earlier}); {self.remedy}"


class SchemaChecker(Protocol):
    """The functions of :mod:`ottla.common.schemas.checks`, for callers on an event loop.

    Every method may raise any error of :mod:`ottla.common.schemas.errors`.
    """

    async def identify(self, schema: ResolvedSchema, *, normalize: bool = False) -> Identity:
        """Check that a schema is valid, and return its text and fingerprints."""

    async def compare(
        self, schema: ResolvedSchema, earlier: Sequence[SchemaVersion], level: CompatibilityLevel
    ) -> tuple[Incompatibility, ...]:
        """Return why ``schema`` may not follow ``earlier`` (oldest first); empty if it may."""

    async def serialize(self, schema: ResolvedSchema) -> str:
        """Return Protobuf as a descriptor in base64, and Avro with the types of its references."""

    async def stop(self) -> None:
        """Release all resources."""


def check_size(schema: Schema) -> int:
    """Return the size of a schema's text in bytes; raises :exc:`SchemaLimitError` if too large."""
    try:
        size_bytes = len(schema.text.encode())
    except UnicodeEncodeError:
        raise InvalidSchemaError("the schema is not valid Unicode; send it as UTF-8") from None
    if size_bytes > SCHEMA_BYTES_MAX:
        raise SchemaLimitError(
            f"the schema has {size_bytes} bytes, and the limit is {SCHEMA_BYTES_MAX}; split it "
            "into schemas that refer to each other"
        )
    return size_bytes


def schema_in(content: SchemaContent) -> Schema:
    """Return a schema of the registry. Its text is decompressed for each call."""
    references = tuple(Reference(*each) for each in content.references)
    return Schema(SchemaType(content.schema_type), content.text, references)


def resolve(schema: Schema, look_up: Callable[[Reference], Schema | None]) -> ResolvedSchema:
    """Collect the schemas that ``schema`` refers to, directly or indirectly.

    If one name stands for several versions, the reference nearest to ``schema`` applies.
    """
    found: dict[str, Schema] = {}
    size_bytes = check_size(schema)
    referrers = [schema]
    for referrer in referrers:
        for reference in referrer.references:
            if reference.name in found:
                continue
            _check_count(len(found) + 1)
            found[reference.name] = target = _referenced(reference, schema.type, look_up)
            referrers.append(target)
            size_bytes += check_size(target)
            if size_bytes > RESOLVED_SCHEMA_BYTES_MAX:
                raise SchemaLimitError(
                    f"the schema and its references have more than {RESOLVED_SCHEMA_BYTES_MAX} "
                    "bytes; remove references that it does not use"
                )
    ordered: list[tuple[str, Schema]] = []

    def add_dependencies(referrer: Schema) -> None:
        for reference in referrer.references:
            if (target := found.pop(reference.name, None)) is not None:
                add_dependencies(target)
                ordered.append((reference.name, target))

    add_dependencies(schema)
    return ResolvedSchema(schema, tuple(ordered))


def missing_references(schema: Schema, known: Mapping[Reference, Schema]) -> list[Reference]:
    """Return what an asynchronous caller must still fetch before ``resolve(schema, known.get)``.

    Add these to ``known``, and call again until the list is empty.
    """
    nearest: dict[str, Reference] = {}
    referrers = [schema]
    for referrer in referrers:
        for reference in referrer.references:
            if reference.name not in nearest:
                nearest[reference.name] = reference
                _check_count(len(nearest))
                if reference in known:
                    referrers.append(known[reference])
    return [reference for reference in nearest.values() if reference not in known]


def _check_count(count: int) -> None:
    if count > SCHEMA_REFERENCES_MAX:
        raise SchemaLimitError(
            f"the schema refers to more than {SCHEMA_REFERENCES_MAX} schemas; remove references "
            "that it does not use"
        )


def _referenced(
    reference: Reference, expected: SchemaType, look_up: Callable[[Reference], Schema | None]
) -> Schema:
    target = look_up(reference)
    named = (
        f"the reference {reference.name!r} names version {reference.version} of subject "
        f"{reference.subject!r}"
    )
    if target is None:
        raise InvalidSchemaError(f"{named}, which does not exist; register it first")
    if target.type != expected:
        raise InvalidSchemaError(
            f"{named}, which has the type {target.type}; refer to a schema of type {expected}"
        )
    return target
