"""The names of the archive's objects.

::

    PREFIX/identity
    PREFIX/claims/CLAIM
    PREFIX/TOPIC-ID/PARTITION/FOLDER/OFFSET-VERSION-EPOCH-UNIQUE-N.TIME.log   a chunk
    PREFIX/TOPIC-ID/PARTITION/FOLDER/OFFSET-VERSION-EPOCH-UNIQUE-N.page       a page of a manifest
    PREFIX/TOPIC-ID/PARTITION/kept/VERSION-EPOCH-UNIQUE[-N]     these objects are not garbage
    PREFIX/TOPIC-ID/kept                                        nor is this unknown topic

An object is written for one version of its partition's archive, by the leader of one epoch, and no
name is used twice. Only that version's manifest can introduce it. So garbage is recognised without
a clock: once the version or a later epoch is committed, an object that the manifest does not name
will never be named. Folders keep each listing short.

``TIME`` is when the chunk's last record had arrived; it is absent up to 0.8.0. That is the only
part of a chunk's entry that its content lacks, so a lost page can be rebuilt exactly.
"""

import re
from collections.abc import Container
from itertools import count
from typing import Final, NamedTuple

from ottla.model.ids import TopicId
from ottla.storage.uuid_text import uuid_from_text, uuid_to_text

VERSIONS_PER_FOLDER: Final = 256

KEPT: Final = "kept"

MISSING: Final = ".missing"
UNDECIDED: Final = ".undecided"
"""The endings of placeholders: entries that have no object."""

_NAME: Final = re.compile(r"[0-9]+/([0-9]{20})-([0-9]+)-([0-9]+)-")
_ARRIVAL: Final = re.compile(r"\.(-?[0-9]{1,19})\.log$")


def identity_name(prefix: str) -> str:
    """Return the name of the object by which brokers recognise their cluster's store."""
    return f"{prefix}/identity"


def claims_directory(prefix: str) -> str:
    """Return the directory of the cluster's claims."""
    return f"{prefix}/claims"


def topic_in(child: str) -> TopicId | None:
    """Return the topic whose directory has this name, which ends with a slash; or ``None``."""
    try:
        return TopicId(uuid_from_text(child[:-1])) if child.endswith("/") else None
    except ValueError:
        return None


def directory_of(prefix: str, topic_id: TopicId, partition: int) -> str:
    """Return the directory of a partition's objects."""
    return f"{prefix}/{uuid_to_text(topic_id)}/{partition}"


class ObjectNames:
    """Names the objects of one attempt to change an archive."""

    def __init__(self, version: int, leader_epoch: int, unique: str, *, first: int = 0) -> None:
        """``version`` is the one that the change creates; ``unique`` has letters and digits.

        The serial numbers below ``first`` are left to the upload process.
        """
        self._folder = f"{version // VERSIONS_PER_FOLDER:06}"
        self._attempt = f"{version}-{leader_epoch}-{unique}"
        self._serials = count(first)

    def next(self, start_offset: int, suffix: str) -> str:
        """Return a new name, within the partition's directory."""
        return f"{self._folder}/{start_offset:020}-{self._attempt}-{next(self._serials)}.{suffix}"

    def next_chunk(self, start_offset: int, arrived_ms: int) -> str:
        """Return a new name for a chunk whose records had arrived by that time."""
        return self.next(start_offset, f"{arrived_ms}.log")


class ParsedName(NamedTuple):
    """What the name of a chunk or page tells."""

    start_offset: int
    version: int
    leader_epoch: int


def parse_name(name: str) -> ParsedName | None:
    """Parse a name within a partition's directory; ``None`` if the archive did not write it."""
    found = _NAME.match(name)
    return None if found is None else ParsedName(*map(int, found.groups()))


def arrival_of(name: str) -> int | None:
    """Return the ``TIME`` of a chunk, if its name has one."""
    found = _ARRIVAL.search(name)
    return None if found is None else int(found[1])


def marker_of(name: str) -> str:
    """Return ``VERSION-EPOCH-UNIQUE-N``, which as a marker keeps one chunk."""
    return name.partition("-")[2].partition(".")[0]


def attempt_of(name: str) -> str:
    """Return ``VERSION-EPOCH-UNIQUE``, which as a marker keeps all objects of that attempt."""
    return marker_of(name).rpartition("-")[0]


def serial_of(name: str) -> int:
    """Return ``N``; -1 for a name without one."""
    serial = marker_of(name).rpartition("-")[2]
    return int(serial) if serial.isdecimal() else -1


def is_kept(name: str, markers: Container[str]) -> bool:
    """Whether one of a partition's markers keeps this object."""
    return attempt_of(name) in markers or marker_of(name) in markers


def may_be_below(name: str, page: str) -> bool:
    """Whether a page can have named this other object: it is older, or of the same attempt."""
    own, bound = parse_name(name), parse_name(page)
    if own is None or bound is None or name == page:
        return False
    is_older = own.version < bound.version and own.leader_epoch <= bound.leader_epoch
    return is_older or attempt_of(name) == attempt_of(page)


def placeholder_name(lost: str, offsets: range, kind: str) -> str:
    """Name a placeholder. It has the attempt of the lost page, for :func:`may_be_below`."""
    return f"{lost.partition('/')[0]}/{offsets.start:020}-{attempt_of(lost)}-{len(offsets)}{kind}"


def is_placeholder(name: str) -> bool:
    """Whether the entry of this name stands for offsets whose chunks were not found."""
    return name.endswith((MISSING, UNDECIDED))


def placeholder_kind(name: str) -> str:
    """Return the ending of a placeholder's name."""
    return UNDECIDED if name.endswith(UNDECIDED) else MISSING
