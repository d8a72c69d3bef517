"""Opens the file of ``--output``, which gets its name only when it is complete."""

import os
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

from ottla.cli.failure import CommandError
from ottla.model.store_location import SCHEMES


@contextmanager
def opened(path: Path | None) -> Iterator[BinaryIO]:
    """Yield the file, or else standard output; raises :exc:`CommandError`."""
    if path is None:
        yield sys.stdout.buffer
        return
    if str(path).startswith(tuple(f"{scheme}:/" for scheme in SCHEMES)):
        raise CommandError("--output cannot write to a bucket; specify a file, and upload it")
    try:
        if path.exists() and not path.is_file():  # a pipe or a device
            with path.open("wb") as file:
                yield file
            return
        target = path.resolve()
        temporary = target.with_name(f".{target.name:.100}.{os.getpid()}.tmp")
        try:
            with temporary.open("xb") as file:
                with suppress(FileNotFoundError):
                    shutil.copymode(target, temporary)
                yield file
                file.flush()
                os.fsync(file.fileno())
            temporary.replace(target)
        finally:
            temporary.unlink(missing_ok=True)
    except BrokenPipeError:
        raise
    except OSError as error:
        raise CommandError(f"cannot write {path}: {error.strerror or error}") from error
