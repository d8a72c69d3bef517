"""The file with the marks of :mod:`ottla.storage.log.arrivals`, for all logs of a directory.

    TOPIC_ID 3 400 1690000000000 520 1690300000000 CRC

Each line has a topic's id, a partition, pairs of an offset and a time, and the CRC-32C of those. It
has Kafka's checkpoint format; Kafka ignores it. Losing the file only keeps records for longer.
"""

from collections.abc import Mapping, Sequence
from itertools import batched, chain
from pathlib import Path
from typing import Final

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.model.ids import TopicId
from ottla.storage.log.arrivals import Mark
from ottla.storage.text_checkpoint import decode_lines, encode_lines
from ottla.storage.uuid_text import uuid_from_text, uuid_to_text

FILE_NAME: Final = "arrival-time-checkpoint"

type MarksOfLogs = Mapping[tuple[TopicId, int], Sequence[Mark]]
"""By topic id and partition, so that a topic that is created again inherits none."""


def write_arrivals(directory: Path, marks: MarksOfLogs, *, file_system: FileSystem) -> None:
    """Replace the file durably. Raises :exc:`OSError`."""
    lines = (
        " ".join([uuid_to_text(topic_id), *map(str, chain([partition], *some))])
        for (topic_id, partition), some in marks.items()
        if some
    )
    content = encode_lines(f"{line} {crc32c(line.encode())}" for line in lines)
    file_system.replace(directory / FILE_NAME, content)


def read_arrivals(directory: Path, *, file_system: FileSystem) -> MarksOfLogs:
    """Read the file; without a sound one, there are no marks."""
    try:
        return decode_arrivals(read_whole_file(file_system, directory / FILE_NAME))
    except ValueError, OSError:
        return {}


def decode_arrivals(content: bytes) -> MarksOfLogs:
    """Read the file's content; :exc:`ValueError` with the reason, if it is damaged."""
    return dict(decode_lines(content, _as_entry))


def _as_entry(words: Sequence[str]) -> tuple[tuple[TopicId, int], list[Mark]]:
    topic_id, partition, *numbers, checksum = words
    if int(checksum) != crc32c(" ".join(words[:-1]).encode()):
        raise ValueError("it does not match its checksum")
    marks = [(int(offset), int(time_ms)) for offset, time_ms in batched(numbers, 2, strict=True)]
    return (TopicId(uuid_from_text(topic_id)), int(partition)), marks
