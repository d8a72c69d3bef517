"""The process in which a broker runs :mod:`ottla.schemas.checks`.

It reads one request per line, and writes one response per line. The broker enforces the deadline;
the process limits its own memory, and exits by itself if the broker is gone.
"""

from __future__ import annotations

import os
import resource
import signal
import sys
from contextlib import suppress
from typing import Final

import msgspec
from msgspec import Struct

from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.schemas import checks
from ottla.schemas.errors import (
    InvalidSchemaError,
    SchemaCheckerUnavailableError,
    SchemaLibraryMissingError,
    SchemaLimitError,
)
from ottla.schemas.model import (
    CompatibilityLevel,
    Identity,
    Incompatibility,
    ResolvedSchema,
    SchemaVersion,
)

_NICENESS: Final = 5
"""Brokers on the same machine get the CPU first."""

_RECURSION_LIMIT: Final = 4_000
"""Enough for the deepest permitted text, and for chains of a few hundred types."""

_ERRORS: Final[dict[str, type[OttlaError]]] = {
    error.__name__: error
    for error in (
        InvalidSchemaError,
        SchemaLimitError,
        SchemaLibraryMissingError,
        SchemaCheckerUnavailableError,
    )
}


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


class Response(Struct):
    """The result of a request, or the name of its error with the message in ``text``."""

    identity: Identity | None = None
    incompatibilities: tuple[Incompatibility, ...] = ()
    text: str = ""
    error: str | None = None

    def raise_error(self) -> None:
        if self.error is not None:
            raise _ERRORS[self.error](self.text)


Request = Identify | Compare | Serialize


def _respond(request: Request) -> Response:
    match request:
        case Identify(schema, normalize):
            return Response(identity=checks.identify(schema, normalize=normalize))
        case Compare(schema, earlier, level):
            return Response(incompatibilities=checks.compare(schema, [earlier], level))
        case Serialize(schema):
            return Response(text=checks.serialize(schema))


def main(memory_bytes_max: int, alarm_s: int) -> None:
    """Serve requests until the input ends; a request that takes ``alarm_s`` ends the process."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the broker, which stops us.
    os.nice(_NICENESS)
    sys.setrecursionlimit(_RECURSION_LIMIT)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(ValueError, OSError):  # The limit is already lower, or macOS does not have it.
        resource.setrlimit(resource.RLIMIT_AS, (memory_bytes_max, memory_bytes_max))
    out_of_memory = Response(
        error=SchemaLimitError.__name__,
        text=f"checking the schema needs more than {memory_bytes_max // MIB} MiB of memory; "
        "simplify it",
    )
    decoder = msgspec.json.Decoder(Request)
    with suppress(ConnectionError):
        for line in sys.stdin.buffer:
            if not line.endswith(b"\n"):
                return
            signal.alarm(alarm_s)
            try:
                response = _respond(decoder.decode(line))
            except OttlaError as error:
                response = Response(error=type(error).__name__, text=str(error))
            except MemoryError:
                response = out_of_memory
            signal.alarm(0)
            sys.stdout.buffer.write(msgspec.json.encode(response) + b"\n")
            sys.stdout.buffer.flush()


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
