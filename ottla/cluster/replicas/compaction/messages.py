"""The messages between a broker and its compaction process: one JSON document per line.

    broker                                process
    CompactionJob or ErasureJob    ->
                                   <-     KeysRead
                                   <-     SegmentPlanned, WritePlanned ...
    "go on" or "no space", to each ->
                                   <-     GroupCompacted      there may be a new segment
    "go on", once it is in use     ->
                                   <-     GroupCompacted ...
                                   <-     JobFinished, JobPostponed, JobStarved, JobFailed
                                          or DamageFound

Each side stops when the other has exited.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, get_args

from msgspec import Struct, convert, to_builtins

from ottla.common.erasing.partition_erasures import PartitionErasures
from ottla.storage.compaction.rules import (
    CompactedTo,
    CompactionRules,
    SegmentToCompact,
)
from ottla.storage.compaction.space import SpaceRequest
from ottla.storage.segment.damage import Damage

GO_ON: Final = b"go on\n"
NO_SPACE: Final = b"no space\n"

type Group = tuple[SegmentToCompact, ...]


class CompactionJob(Struct, frozen=True, kw_only=True, tag=True):
    """One pass over one log."""

    directory: str
    rules: CompactionRules
    start_offset: int
    """What lies before was compacted already."""
    groups: tuple[Group, ...]
    key_bytes_max: int
    """Memory for the keys of what is new."""
    index_interval_bytes: int
    bytes_per_second: float
    """How fast to read at most."""
    gives_way: bool
    """Whether to leave processors to all others that want them."""


class ErasureJob(Struct, frozen=True, kw_only=True, tag=True):
    """One pass of erasures over one log. The other fields are those of a compaction."""

    directory: str
    erasures: PartitionErasures
    groups: tuple[Group, ...]
    """One segment each."""
    active_offset: int
    """The segment that begins here is only searched. If it has a match, the job finishes here."""
    end_offset: int
    """Where it finishes otherwise."""
    index_interval_bytes: int
    bytes_per_second: float
    gives_way: bool


type Job = CompactionJob | ErasureJob


class KeysRead(Struct, frozen=True, kw_only=True):
    """The keys up to here had room."""

    end_offset: int


class GroupCompacted(Struct, frozen=True, kw_only=True):
    """A group has been read, and written if it is not as it was."""

    number: int
    size_bytes: int
    """Of what is left."""
    is_new: bool


class JobFinished(Struct, frozen=True, kw_only=True):
    """All has been done that had room."""

    offset: int
    horizon_ms: int | None

    @property
    def compacted_to(self) -> CompactedTo:
        """What to write down."""
        return CompactedTo(offset=self.offset, horizon_ms=self.horizon_ms)


class JobPostponed(Struct, frozen=True, kw_only=True):
    """The disk had no space for some of the groups."""


class JobStarved(Struct, frozen=True, kw_only=True):
    """Others have left too little of the processors to a job that gives way."""


class JobFailed(Struct, frozen=True, kw_only=True):
    """Something could not be read or written."""

    reason: str


class DamageFound(Struct, frozen=True, kw_only=True):
    """A segment is not sound."""

    path: str
    position: int
    offset: int
    reason: str

    @property
    def damage(self) -> Damage:
        """The same, as the storage has it."""
        return Damage(
            path=Path(self.path), position=self.position, offset=self.offset, reason=self.reason
        )


Report = (
    KeysRead | GroupCompacted | JobFinished | JobPostponed | JobStarved | JobFailed | DamageFound
)
_REPORTS: Final[Mapping[str, type[Report | SpaceRequest]]] = {
    kind.__name__: kind for kind in get_args(Report | SpaceRequest)
}


def encode_report(report: Report | SpaceRequest) -> bytes:
    """Write a line."""
    return _line({"is": type(report).__name__, **to_builtins(report)})


def decode_report(line: bytes) -> Report | SpaceRequest:
    """Read what :func:`encode_report` wrote."""
    fields = json.loads(line)
    return _REPORTS[fields.pop("is")](**fields)


def encode_job(job: Job) -> bytes:
    """Write a line."""
    return _line(to_builtins(job))


def decode_job(line: bytes) -> Job:
    """Read what :func:`encode_job` wrote."""
    job: Job = convert(json.loads(line), Job, str_keys=True)
    return job


def _line(fields: Mapping[str, Any]) -> bytes:
    return json.dumps(fields, separators=(",", ":")).encode() + b"\n"
