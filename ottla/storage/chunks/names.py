"""The names of the archive's objects.

::

    PREFIX/identity
    PREFIX/claims/CLAIM
    PREFIX/TOPIC-ID/PARTITION/FOLDER/OFFSET-VERSION-EPOCH-UNIQUE-N.log        a chunk
    PREFIX/TOPIC-ID/PARTITION/FOLDER/OFFSET-VERSION-EPOCH-UNIQUE-N.page       a page of a manifest

An object is written for one version of its partition's archive, by the leader of one epoch, and no
name is used twice. Only that version's manifest can introduce it. So garbage is recognised without
a clock: once the version or a later epoch is committed, an object that the manifest does not name
will never be named. Folders keep each listing short.
"""

from __future__ import annotations

import re
from itertools import count
from typing import Final, NamedTuple

from ottla.model.ids import TopicId
from ottla.storage.uuid_text import uuid_from_text, uuid_to_text

VERSIONS_PER_FOLDER: Final = 256

_NAME: Final = re.compile(r"[0-9]+/([0-9]{20})-([0-9]+)-([0-9]+)-")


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

    def __init__(self, version: int, leader_epoch: int, unique: str) -> None:
        """``version`` is the one that the change creates; ``unique`` has letters and digits."""
        self._folder = f"{version // VERSIONS_PER_FOLDER:06}"
        self._attempt = f"{version}-{leader_epoch}-{unique}"
        self._serials = count()

    def next(self, start_offset: int, suffix: str) -> str:
        """Return a new name, within the partition's directory."""
        return f"{self._folder}/{start_offset:020}-{self._attempt}-{next(self._serials)}.{suffix}"


class ParsedName(NamedTuple):
    """What the name of a chunk or page tells."""

    start_offset: int
    version: int
    leader_epoch: int


def parse_name(name: str) -> ParsedName | None:
    """Parse a name within a partition's directory; ``None`` if the archive did not write it."""
    found = _NAME.match(name)
    return None if found is None else ParsedName(*map(int, found.groups()))
