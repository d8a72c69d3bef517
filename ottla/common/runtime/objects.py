"""The object store interface, for backups and the archive.

A store maps names to whole objects. It is a directory, a bucket, or simulated, and one conformance
suite tests all three. :mod:`ottla.common.runtime.stores` opens one. :class:`ObjectStore` is for
event loops, and :class:`BlockingStore` has the same calls for threads and commands.

* A write is atomic, and durable and visible to every reader once it has returned.
* After :exc:`StoreUnavailableError` or a cancellation, the outcome of a write is unknown: it may
  have happened, or may still happen later. So callers do not reuse names.
* A store retries only briefly. Callers decide how long an outage may last.
* An interrupted write may leave an object whose name has a further suffix.
"""

import builtins
import re
from collections.abc import Callable, Sequence
from typing import Final, Protocol

from msgspec import Struct

from ottla.common.runtime.files import Buffer
from ottla.model.errors import OttlaError

CALL_TIMEOUT_MS: Final = 60_000
"""Enough for the largest chunk at 2 Mbit/s."""

CHECK_TIMEOUT_MS: Final = 5_000
"""A wrong endpoint is reported while the operator is still watching."""

DENIED_DELETIONS_MAX: Final = 100
"""A call gives up after so many, because probably no object may be deleted."""

type Content = Buffer | builtins.list[Buffer]
"""An object's bytes, possibly in pieces. The caller must not change them afterwards."""

_NAME: Final = re.compile(r"[\w=-][\w.=-]*(/[\w=-][\w.=-]*)*", re.ASCII)


class StoreError(OttlaError):
    """A call to an object store failed. The message has no secrets."""


class ObjectMissingError(StoreError):
    """The store responded that it has no such object."""


class StoreUnavailableError(StoreError):
    """A transient failure, or an expired deadline."""


class StoreRejectedError(StoreError):
    """The credentials, permissions, bucket or installation are wrong; a retry does not help."""


class ObjectDeniedError(StoreRejectedError):
    """The store can be listed, but denies access to an object; others may be accessible.

    Causes are permissions, an encryption key, cold storage and retention locks. The object may be
    intact, so it must not be treated as lost.
    """


class StoredObject(Struct, frozen=True):
    """An entry of a listing."""

    name: str
    size_bytes: int
    modified_ms: int
    """Wall time, by the store's clock. Some stores round it down to seconds."""


class BlockingStore(Protocol):
    """A store whose calls block. Several threads may use it at once."""

    @property
    def location(self) -> str:
        """The directory or URL, for messages."""

    def get(self, name: str) -> memoryview:
        """Return an object's content; :exc:`ObjectMissingError` if there is none."""

    def put(self, name: str, content: Content) -> None:
        """Write an object, and replace any of that name."""

    def create(self, name: str, content: Content) -> bool:
        """Write an object if the name is free, and return whether it was.

        An earlier attempt of the same caller, whose response was lost, also occupies the name.
        """

    def list(self, directory: str = "") -> Sequence[StoredObject]:
        """Return the objects whose names begin with ``directory/``, sorted by name."""

    def children(self, directory: str = "") -> Sequence[str]:
        """Return the sorted names directly in ``directory``; directories end with ``/``."""

    def delete(self, names: Sequence[str]) -> None:
        """Delete objects, in any order. Missing ones are ignored, and denied ones raise last."""

    def check(self) -> None:
        """Raise within seconds unless the store is reachable and may be listed."""


class ObjectStore(Protocol):
    """The calls of :class:`BlockingStore` with deadlines, which never block the event loop."""

    @property
    def location(self) -> str: ...

    async def get(self, name: str, *, timeout_ms: int = CALL_TIMEOUT_MS) -> memoryview: ...

    async def put(
        self, name: str, content: Content, *, timeout_ms: int = CALL_TIMEOUT_MS
    ) -> None: ...

    async def create(
        self, name: str, content: Content, *, timeout_ms: int = CALL_TIMEOUT_MS
    ) -> bool: ...

    async def list(
        self, directory: str = "", *, timeout_ms: int = CALL_TIMEOUT_MS
    ) -> Sequence[StoredObject]: ...

    async def children(
        self, directory: str = "", *, timeout_ms: int = CALL_TIMEOUT_MS
    ) -> Sequence[str]: ...

    async def delete(self, names: Sequence[str], *, timeout_ms: int = CALL_TIMEOUT_MS) -> None: ...

    async def check(self) -> None: ...

    def close(self) -> None:
        """Release its threads, without waiting for calls in progress."""


def checked_name(name: str) -> str:
    """Return the name of a new object, which must mean the same in every kind of store."""
    assert _NAME.fullmatch(name), name
    return name


def pieces_of(content: Content) -> Sequence[Buffer]:
    """Return the buffers of ``content``."""
    return content if isinstance(content, list) else [content]


def delete_each(names: Sequence[str], delete: Callable[[str], object]) -> None:
    """Delete objects one by one, so that a denied one does not keep the others."""
    denials: list[ObjectDeniedError] = []
    for name in names:
        try:
            delete(name)
        except ObjectDeniedError as error:
            denials.append(error)
            if len(denials) == DENIED_DELETIONS_MAX:
                break
    if denials:
        raise denials[0]


def timed_out(location: str, timeout_ms: int) -> StoreUnavailableError:
    """Return the error for an expired deadline."""
    return StoreUnavailableError(
        f"{location} did not respond within {timeout_ms / 1000:g} s; check that the store is "
        "running and reachable"
    )
