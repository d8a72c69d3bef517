"""The records in a topic of task results, and the header by which a job points to its result.

With that header, a client that ends a job can also end its result, without knowing the framework:
it repeats the result's value with an :class:`Ending`, which readers show as a failure. If other
jobs depend on the job, it also leaves a :class:`JobEnd` for a worker.

Each record that has content of a job states that job's origin, and is erased with it.
"""

import math
from collections.abc import Iterable
from enum import IntEnum
from typing import TYPE_CHECKING, Final, Literal, Self

import msgspec
from msgspec import Struct

from ottla.client.job_origins import origin_headers
from ottla.model.derived_topics import has_results
from ottla.model.keys import KEY_BYTES_MAX

if TYPE_CHECKING:
    from ottla.client.keys.values import KeyRecord
    from ottla.common.record.records import Record

type Headers = Iterable[tuple[str, bytes | None]]

UNLIMITED_RECORDS_KEPT_MS: Final = 7 * 86_400_000
"""How long a record without a lifetime is kept at least, such as the state of a chord."""

OWN_KEY_PREFIX: Final = b"ottla."
ENDS_KEY: Final = b"ottla.ends"
"""Its history has the ends that any worker may handle."""
CURSOR_KEY_PREFIX: Final = b"ottla.cursor:"

_ADDRESS: Final = "ottla.result"
_ENDING: Final = "ottla.ending"
_LIFETIME: Final = "ottla.lifetime.ms"
_PROGRESS: Final = "ottla.progress"


class Progress(IntEnum):
    """How far a task has got. One run never goes back, and the first success is final."""

    UNFINISHED = 0
    FAILED = 1
    SUCCEEDED = 2


class Ending(Struct, frozen=True):
    """Why a job has ended without a result from its worker."""

    kind: Literal["cancelled", "dead", "lost"]
    """By an operator; as a dead letter; or, up to 0.8.0, with its worker."""
    reason: str
    traceback: str = ""


class JobEnd(Struct, frozen=True):
    """A job that will not run, unless it is sent again."""

    queue: str
    value: bytes
    ending: Ending
    timestamp_ms: int
    origin: bytes = b""


class ResultAddress(Struct, frozen=True, array_like=True):
    """Where a job's result is stored."""

    topic: str
    key: str
    """Empty if the job stores no result."""
    lifetime_ms: int | None
    has_followers: bool
    """Whether other jobs or callbacks may depend on the job."""

    def header(self) -> tuple[str, bytes]:
        """Return the header for the job's record."""
        return _ADDRESS, msgspec.json.encode(self)

    @classmethod
    def of(cls, headers: Headers) -> Self | None:
        """Return a job's address. Its sender cannot point to anything but a result."""
        try:
            found = msgspec.json.decode(dict(headers).get(_ADDRESS) or b"", type=cls)
        except msgspec.DecodeError, UnicodeError:
            return None
        key = found.key.encode()
        is_valid = len(key) <= KEY_BYTES_MAX and not key.startswith(OWN_KEY_PREFIX)
        return found if is_valid and has_results(found.topic) else None


class Cursor(Struct, frozen=True):
    """How far the workers have handled a sequence of ends."""

    offset: int = 0
    """Of the next one."""
    topic_id: str = ""
    since_ms: int = 0
    """When the worker started that first wrote the cursor."""
    attempts: int = 0
    """Workers that have begun with that one. With 0, no worker is at work."""


def ends_key(queue: str) -> bytes:
    """Return the key whose history has the ends that only the queue's workers handle."""
    return b"%b:%b" % (ENDS_KEY, queue.encode())


def cursor_key(source: bytes | str) -> bytes:
    """Return the key of the cursor for a key with ends, or for a partition of dead letters."""
    return CURSOR_KEY_PREFIX + (source.encode() if isinstance(source, str) else source)


def cursor_in(record: KeyRecord | None) -> Cursor:
    """Return the cursor in its key's last record."""
    return msgspec.json.decode(record.value, type=Cursor) if record else Cursor()


def headers_for(
    lifetime_ms: float,
    progress: Progress | None = None,
    ending: Ending | None = None,
    *,
    origins: Iterable[bytes] = (),
) -> list[tuple[str, bytes]]:
    """Return the headers of a record."""
    headers = [] if math.isinf(lifetime_ms) else [(_LIFETIME, b"%d" % lifetime_ms)]
    if progress is not None:
        headers.append((_PROGRESS, b"%d" % progress))
    if ending is not None:
        headers.append((_ENDING, msgspec.json.encode(ending)))
    return headers + origin_headers(origins)


def expiry_ms_of(record: KeyRecord | Record) -> float:
    """Return when a record expires, by the brokers' time; infinity if it has no lifetime."""
    return record.timestamp_ms + float(dict(record.headers).get(_LIFETIME) or math.inf)


def progress_of(record: KeyRecord) -> Progress:
    """Return how far the task of a result has got."""
    return Progress(int(dict(record.headers).get(_PROGRESS) or Progress.UNFINISHED))


def ending_of(record: KeyRecord) -> Ending | None:
    """Return why a result's job has ended, if its value is only the state before that, or empty."""
    found = dict(record.headers).get(_ENDING)
    return msgspec.json.decode(found, type=Ending) if found else None
