"""Replaces files so that a reader, also after a crash, finds the old or the new one."""

import os
from pathlib import Path
from typing import Final

from ottla.common.runtime.host import IS_UNIX

PUBLIC: Final = 0o644
FOR_GROUP: Final = 0o640
PRIVATE: Final = 0o600


def write_file(file: Path, content: bytes, mode: int, *, group: int | None = None) -> None:
    """Replace a file. It has its permissions, whatever the umask, before it has its name."""
    new = file.with_name(f".{file.name}.new")
    new.unlink(missing_ok=True)
    with open(new, "xb", opener=lambda path, flags: os.open(path, flags, PRIVATE)) as stream:
        stream.write(content)
        stream.flush()
        if group is not None:
            os.fchown(stream.fileno(), -1, group)
        new.chmod(mode)
        os.fsync(stream.fileno())
    new.replace(file)
    if IS_UNIX:
        directory = os.open(file.parent, os.O_RDONLY)
        try:
            os.fsync(directory)
        finally:
            os.close(directory)
