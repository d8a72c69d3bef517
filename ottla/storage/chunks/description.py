"""The description: what a restore needs besides the chunks, if nothing but the archive is left.

::

    PREFIX/description/GENERATION-METADATA_OFFSET-WRITER-UNIQUE.topics
    PREFIX/description/GENERATION-METADATA_OFFSET-WRITER-UNIQUE.schemas
    PREFIX/description/GENERATION-METADATA_OFFSET-WRITER-UNIQUE.erasures   if there are any
    PREFIX/description-copy/...                                            the same objects

Each object is made from one committed image, and begins with a line that has the checksum of the
rest. ``.topics`` continues with lines of JSON: a :class:`Description`, then its topics.
``.schemas`` continues with a ``MetadataSnapshot`` that has only the schema registry, and
``.erasures`` with one that has only the erasures.

These classes are a stored format. Add only fields that have a default and that older versions may
ignore; anything else needs a new suffix. There is no I/O here.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

import msgspec
from msgspec import Struct

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import Buffer
from ottla.model.archive import Archive
from ottla.model.ids import TopicId
from ottla.model.replacing import replace

TOPICS: Final = "topics"
SCHEMAS: Final = "schemas"
ERASURES: Final = "erasures"
DESCRIPTION_FOLDERS: Final = ("description", "description-copy")

_NAME: Final = re.compile(
    rf"([0-9]{{12}})-([0-9]+)-([0-9a-f]*)-(\w+)\.({TOPICS}|{SCHEMAS}|{ERASURES})"
)


class DescribedTopic(Struct, frozen=True, kw_only=True):
    """A topic. Of one that is not archived, only the name and the id are stored."""

    name: str
    topic_id: TopicId
    configs: Mapping[str, str] = {}
    replication_factor: int = 1
    archives: tuple[Archive | None, ...] = ()
    """The archive of each partition."""
    leader_epochs: tuple[int, ...] = ()
    """Each partition's leader epoch. Further uploads of earlier epochs were never committed."""


class Description(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A cluster's topics at one offset of its metadata log."""

    time_ms: int = 0
    brokers: Mapping[int, str]
    """The id of each broker's data directory, in hexadecimal."""
    voters: tuple[int, ...] = ()
    defaults: Mapping[str, str] = {}
    """The brokers' settings that topics inherit."""
    cluster_settings: Mapping[str, str] = {}
    """The settings that were set for all brokers while they ran."""
    has_access_control: bool = False
    """Whether there are users or rules. The archive does not store them."""
    has_key_marks: bool = False
    """Whether the topics that may have quoted keys have ``quoted.keys``. If not, any may."""
    next_schema_id: int
    deleted: tuple[TopicId, ...] = ()
    """Deleted topics that still have objects."""
    topics: tuple[DescribedTopic, ...] = ()


class DescriptionName(NamedTuple):
    """The name of an object within its directory. Of one kind, the greatest is the newest."""

    generation: int
    """Above all that the store had. A cluster on older disks has a lower metadata offset."""
    metadata_offset: int
    writer: str
    """The id of its broker's data directory, which tells a cluster from a copy of it."""
    unique: str
    kind: str

    def __str__(self) -> str:
        return (
            f"{self.generation:012}-{self.metadata_offset}-{self.writer}-{self.unique}.{self.kind}"
        )


def description_directories(prefix: str) -> list[str]:
    """Return the directories, each of which has the whole description."""
    return [f"{prefix}/{folder}" for folder in DESCRIPTION_FOLDERS]


def parse_description_name(name: str) -> DescriptionName | None:
    """Parse a name, with or without its directory; ``None`` if it is not of a description."""
    found = _NAME.fullmatch(name.rpartition("/")[2])
    return found and DescriptionName(int(found[1]), int(found[2]), found[3], found[4], found[5])


def json_line(value: Description | DescribedTopic) -> bytes:
    """Return one line of a ``.topics`` object."""
    return msgspec.json.encode(value) + b"\n"


def with_checksum(pieces: Iterable[bytes]) -> bytes:
    """Return the content of an object."""
    body = b"".join(pieces)
    return b"\n".join((_checksum_line(body), body))


def verified(content: Buffer) -> bytes:
    """Return an object without its checksum; :exc:`ValueError` if it is damaged."""
    first_line, _, body = bytes(content).partition(b"\n")
    if first_line != _checksum_line(body):
        raise ValueError("it does not match its checksum")
    return body


def decode_description(content: Buffer) -> Description:
    """Read a ``.topics`` object; :exc:`ValueError` if it is damaged."""
    first, _, rest = verified(content).partition(b"\n")
    try:
        topics = msgspec.json.Decoder(DescribedTopic).decode_lines(rest)
        return replace(msgspec.json.decode(first, type=Description), topics=tuple(topics))
    except msgspec.DecodeError as error:
        raise ValueError(str(error)) from error


def _checksum_line(body: bytes) -> bytes:
    return b"crc32c=%08x" % crc32c(body)
