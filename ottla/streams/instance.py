"""The folder of one running instance: its state, and the name by which brokers know it.

Instances of one application on one machine each take the first unused folder of 1, 2, 3 and so on.
A killed instance gets its folder back at restart: it resumes with the state on disk, and its
transactional id ends the interrupted transaction, so that nobody waits for a timeout.
"""

import fcntl
import os
import re
import uuid
import weakref
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from urllib.parse import quote


@dataclass(frozen=True, slots=True, weakref_slot=True)
class Instance:
    """A folder, held until this object is gone or the process ends."""

    directory: Path
    id: str
    """The same for as long as the folder exists, and different everywhere else."""


def take_instance(parent: Path, application: str) -> Instance:
    """Take the first free folder of an application, and make it if need be."""
    folder = parent / re.sub(r"^\.", "%2E", quote(application, safe=""))
    for number in count(1):
        directory = folder / str(number)
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(directory / "id", os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            continue
        name = os.pread(descriptor, 32, 0).decode()
        if len(name) < 32:  # new, or its maker was killed  # noqa: PLR2004 -- as uuid4().hex
            name = uuid.uuid4().hex
            os.pwrite(descriptor, name.encode(), 0)
        instance = Instance(directory, name)
        weakref.finalize(instance, os.close, descriptor)
        return instance
    raise AssertionError("unreachable")
