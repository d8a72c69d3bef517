"""The main loop of a broker's worker processes, which handle users' schemas.

A process reads one request per line, and writes one response per line. It limits its own memory
and processor time, and exits when the broker has exited. The broker limits the elapsed time
(:mod:`ottla.common.schemas.worker_process`).
"""

import resource
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec import Struct

from ottla.common.schemas.errors import (
    InvalidSchemaError,
    SchemaCheckerUnavailableError,
    SchemaLibraryMissingError,
    SchemaLimitError,
)
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB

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


class Response[T](Struct):
    """The result of a request, or the name and the message of its error."""

    result: T | None = None
    error: str | None = None
    message: str = ""

    def unwrap(self) -> T:
        """Return the result, or raise the error."""
        if self.error is not None:
            raise _ERRORS[self.error](self.message)
        assert self.result is not None
        return self.result


def serve(request_type: object, respond: Callable[[Any], object]) -> None:
    """Serve requests until the input ends.

    The process's arguments are its memory in bytes, and the milliseconds of processor time after
    which a request ends it with ``SIGPROF``.
    """
    memory_bytes_max, cpu_time_max_ms = map(int, sys.argv[1:])
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the broker, which stops us.
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    sys.setrecursionlimit(_RECURSION_LIMIT)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(ValueError, OSError):  # The limit is already lower, or macOS does not have it.
        resource.setrlimit(resource.RLIMIT_AS, (memory_bytes_max, memory_bytes_max))
    out_of_memory: Response[object] = Response(
        error=SchemaLimitError.__name__,
        message=f"processing the schema needs more than {memory_bytes_max // MIB} MiB of memory; "
        "simplify it",
    )
    decoder = msgspec.json.Decoder(request_type)
    with suppress(ConnectionError):
        for line in sys.stdin.buffer:
            if not line.endswith(b"\n"):
                return
            signal.setitimer(signal.ITIMER_PROF, cpu_time_max_ms / 1000)
            try:
                response = Response(respond(decoder.decode(line)))
            except OttlaError as error:
                response = Response(error=type(error).__name__, message=str(error))
            except MemoryError:
                response = out_of_memory
            signal.setitimer(signal.ITIMER_PROF, 0)
            sys.stdout.buffer.write(msgspec.json.encode(response) + b"\n")
            sys.stdout.buffer.flush()
