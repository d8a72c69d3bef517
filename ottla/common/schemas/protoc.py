"""Compiles the text of one Protobuf file with ``protoc``.

The compiler gets the text and the descriptors of its imports as open files without names, so no
name from a schema becomes a path, and a killed process leaves nothing behind. Imports are checked
before it runs, because it would also search the system's include directory.
"""

import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from typing import IO, Final

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet

from ottla.common.runtime.host import IS_UNIX
from ottla.common.schemas.errors import (
    InvalidSchemaError,
    SchemaCheckerUnavailableError,
    abbreviated,
)

FILE_NAME: Final = "default"
"""The name of a schema's own file, as Confluent's clients call it."""

PROTOC_TIMEOUT_S: Final = 30
"""How long the compiler may run in a child process."""

_REPORTED_ERRORS_MAX: Final = 5
_PROGRAM: Final = "import sys; from grpc_tools import protoc; sys.exit(protoc.main(sys.argv))"
_STANDARD_ERROR: Final = 2
_STANDARD_ERROR_LOCK: Final = threading.Lock()

type Runner = Callable[[Sequence[str], Sequence[int], int], int]
"""Runs the compiler with arguments, open files and a file for errors; returns its exit status."""


def run_in_this_process(arguments: Sequence[str], _files: Sequence[int], errors: int) -> int:
    """A fast :data:`Runner` that redirects this process's standard error while it runs."""
    protoc = import_module("grpc_tools.protoc")
    with _STANDARD_ERROR_LOCK:
        original = os.dup(_STANDARD_ERROR)
        try:
            os.dup2(errors, _STANDARD_ERROR)
            return int(protoc.main(["protoc", *arguments]))
        finally:
            os.dup2(original, _STANDARD_ERROR)
            os.close(original)


def run_in_child_process(arguments: Sequence[str], files: Sequence[int], errors: int) -> int:
    """A :data:`Runner` that cannot disturb the calling process."""
    import_module("grpc_tools")  # Fails here, rather than in the child, if it is not installed.
    try:
        return subprocess.run(  # noqa: S603
            [sys.executable, "-P", "-c", _PROGRAM, *arguments],
            stdin=subprocess.DEVNULL,
            stderr=errors,
            pass_fds=files,
            timeout=PROTOC_TIMEOUT_S,
            check=False,
        ).returncode
    except subprocess.TimeoutExpired:
        raise SchemaCheckerUnavailableError(
            f"compiling the schema took more than {PROTOC_TIMEOUT_S} s; the machine may be "
            "overloaded, so retry later"
        ) from None


def compile_text(
    text: str, imports: Iterable[FileDescriptorProto], run: Runner
) -> FileDescriptorProto:
    """Compile a file, given everything that it imports; raises :exc:`InvalidSchemaError`."""
    try:
        with ExitStack() as stack:
            source, known, output, errors = (
                stack.enter_context(_scratch_file(stack)) for _ in range(4)
            )
            source.write(text.encode())
            known.write(FileDescriptorSet(file=imports).SerializeToString())
            source.seek(0)
            known.seek(0)
            arguments = [
                f"--proto_path={FILE_NAME}={_path_of(source)}",
                f"--descriptor_set_in={_path_of(known)}",
                f"--descriptor_set_out={_path_of(output)}",
                _path_of(source),
            ]
            files = [source.fileno(), known.fileno(), output.fileno()] if IS_UNIX else []
            status = run(arguments, files, errors.fileno())
            output.seek(0)
            errors.seek(0)
            if IS_UNIX and status == -signal.SIGKILL:
                raise SchemaCheckerUnavailableError(
                    "the Protobuf compiler was killed; the machine may be short of memory, so "
                    "retry later"
                )
            if status != 0:
                raise InvalidSchemaError(_explained(errors.read().decode(errors="replace"), status))
            return FileDescriptorSet.FromString(output.read()).file[0]
    except OSError as error:
        raise SchemaCheckerUnavailableError(
            f"the Protobuf compiler could not be run: {error}; retry later"
        ) from None


def _path_of(file: IO[bytes]) -> str:
    return f"/dev/fd/{file.fileno()}" if IS_UNIX else file.name


def _scratch_file(stack: ExitStack) -> IO[bytes]:
    if not IS_UNIX:  # A child can open it only by a name.
        return Path(stack.enter_context(tempfile.TemporaryDirectory()), "schema").open("w+b")
    if hasattr(os, "memfd_create"):  # Needs no writable directory.
        return os.fdopen(os.memfd_create("schema"), "w+b")
    return tempfile.TemporaryFile()


def _explained(output: str, status: int) -> str:
    errors = [
        f"line {line}, column {column}: {message}" if line else message
        for line, column, message in re.findall(r"(?m)^[^\s:]+:(?:(\d+):(\d+):)? (.*)$", output)
        if not message.startswith(("warning:", "All log messages"))
    ]
    details = " ".join(map(abbreviated, errors[:_REPORTED_ERRORS_MAX]))
    return f"the schema is not valid Protobuf: {details or f'protoc exited with status {status}'}"
