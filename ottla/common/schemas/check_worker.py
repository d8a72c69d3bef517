"""The worker process in which a broker runs :mod:`ottla.common.schemas.checks`."""

from msgspec import Struct

from ottla.common.schemas import checks
from ottla.common.schemas.model import CompatibilityLevel, ResolvedSchema, SchemaVersion
from ottla.common.schemas.worker import serve


class Identify(Struct, tag=True):
    """A call of :func:`checks.identify`."""

    schema: ResolvedSchema
    normalize: bool


class Compare(Struct, tag=True):
    """A call of :func:`checks.compare` with one earlier version."""

    schema: ResolvedSchema
    earlier: SchemaVersion
    level: CompatibilityLevel


class Serialize(Struct, tag=True):
    """A call of :func:`checks.serialize`."""

    schema: ResolvedSchema


Request = Identify | Compare | Serialize


def _respond(request: Request) -> object:
    match request:
        case Identify(schema, normalize):
            return checks.identify(schema, normalize=normalize)
        case Compare(schema, earlier, level):
            return checks.compare(schema, [earlier], level)
        case Serialize(schema):
            return checks.serialize(schema)


if __name__ == "__main__":
    serve(Request, _respond)
