"""A record that ``ottla produce`` has read, and the usual form of one in JSON."""

from typing import Annotated, Final, NamedTuple

import msgspec

from ottla.common.record.builder import Headers
from ottla.model.ids import NO_TIMESTAMP_MS

TIMESTAMP_MS_MAX: Final = 2**63 - 1
PARTITION_MAX: Final = 2**31 - 1


class InputRecord(NamedTuple):
    """A record to send; ``None`` leaves a partition or time to the producer."""

    value: bytes | None
    key: bytes | None
    headers: Headers
    partition: int | None
    timestamp_ms: int | None


class TextHeader(msgspec.Struct, forbid_unknown_fields=True):
    """A header whose value is text."""

    key: str
    value: str | None


class TextRecord(msgspec.Struct, forbid_unknown_fields=True):
    """The usual line, which msgspec checks several times as fast as Python can."""

    value: str | None
    key: str | None = None
    headers: tuple[TextHeader, ...] = ()
    topic: str = ""
    partition: Annotated[int, msgspec.Meta(ge=0, le=PARTITION_MAX)] | None = None
    offset: int | msgspec.UnsetType = msgspec.UNSET
    timestamp_ms: Annotated[int, msgspec.Meta(ge=NO_TIMESTAMP_MS, le=TIMESTAMP_MS_MAX)] | None = (
        None
    )
