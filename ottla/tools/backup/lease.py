"""Keeps a second backup out of a bucket, so that it does not copy everything in vain.

A writer puts an object under ``locks/``, and gives up if it then sees another that was renewed
recently, by the store's clock. A paused writer may outlive its lease, so no guarantee depends on
it; see :mod:`ottla.tools.backup.attempt`.
"""

import os
import re
import socket
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.common.runtime.clock import Clock
from ottla.tools.backup.errors import BackupError, DeniedWriteError, LocationBusyError
from ottla.tools.backup.store import BackupStore

LOCKS_DIRECTORY: Final = "locks"

RENEWAL_MS: Final = 10_000
EXPIRY_MS: Final = 60_000
"""How long a killed writer keeps those on other machines out."""

_LOCK: Final = re.compile(rf"{LOCKS_DIRECTORY}/(.+)\.([1-9][0-9]{{0,8}})")


class Holder(NamedTuple):
    """A process that writes backups."""

    host: str
    pid: int

    @classmethod
    def this_process(cls) -> Holder:
        """Return the calling process."""
        return cls(re.sub(r"[^A-Za-z0-9-]", "-", socket.gethostname()) or "-", os.getpid())


class Lease:
    """One writer's lease."""

    def __init__(self, store: BackupStore, holder: Holder, clock: Clock) -> None:
        self._store = store
        self._holder = holder
        self._clock = clock
        self._name = f"{LOCKS_DIRECTORY}/{holder.host}.{holder.pid}"
        self._renewed_ms: int | None = None

    def acquire(self) -> None:
        """Take the lease; :exc:`LocationBusyError` if it is held. Always call :meth:`release`."""
        store = self._store
        self.renew()
        times = {e.name: e.modified_ms for e in store.call(store.objects.list, LOCKS_DIRECTORY)}
        now_ms = times.pop(self._name, self._clock.wall_ms())
        locks = list(filter(None, map(_LOCK.fullmatch, times)))
        for lock in locks:
            other, left_ms = Holder(lock[1], int(lock[2])), times[lock[0]] + EXPIRY_MS - now_ms
            if left_ms > 0 and not (other.host == self._holder.host and _has_ended(other.pid)):
                raise LocationBusyError(
                    f"{store.location} is held by process {other.pid} on {other.host}, which "
                    "creates a backup; wait for it to finish, or, if it was killed, retry in "
                    f"{left_ms // 1000 + 1} s"
                )
        with suppress(DeniedWriteError):
            store.call(store.objects.delete, [lock[0] for lock in locks])

    def renew(self) -> None:
        """Extend the lease if that is due."""
        now_ms = self._clock.now_ms()
        if self._renewed_ms is None or now_ms - self._renewed_ms >= RENEWAL_MS:
            self._renewed_ms = now_ms
            with suppress(DeniedWriteError):  # a retention lock forbids replacing it
                self._store.call(self._store.objects.put, self._name, b"")

    def release(self) -> None:
        """End the lease, or else let it expire."""
        with suppress(BackupError):
            self._store.call(self._store.objects.delete, [self._name])


def _has_ended(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)
    return False
