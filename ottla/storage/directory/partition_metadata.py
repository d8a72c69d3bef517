"""Which topic a partition's directory belongs to: the file ``partition.metadata``.

A topic may be deleted and recreated with the same name while a broker is down. The directory name
does not distinguish the two topics, but the topic id does (KIP-516)::

    version: 0
    topic_id: q83vEjRWeJCrze8SNFZ4kA
"""

from pathlib import Path
from typing import Final

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.model.errors import StorageError
from ottla.model.ids import TopicId
from ottla.storage.io_errors import storage_error
from ottla.storage.uuid_text import uuid_from_text, uuid_to_text

FILE_NAME: Final = "partition.metadata"
_VERSION: Final = 0


class UnidentifiedLogError(StorageError):
    """The file is missing or damaged, so that the log could be of another topic of the same name.

    The records may be whole. Where other replicas are in sync, it is copied again from them.
    """

    def __init__(self, path: Path, reason: str, topic_id: TopicId | None = None) -> None:
        """``topic_id`` is that of the topic which has the name today."""
        ours = "the topic's id" if topic_id is None else f"topic_id: {uuid_to_text(topic_id)}"
        super().__init__(
            f"{path} {reason}, so the broker cannot tell which topic these records belong to. If "
            "another replica is in sync, this one is rebuilt from it; otherwise restore the file "
            f"with {ours}, or move the directory away, and restart the broker"
        )
        self.path = path
        self.reason = reason


def encode_partition_metadata(topic_id: TopicId) -> bytes:
    """Write the content of the file; like Kafka's, its last line does not end."""
    return f"version: {_VERSION}\ntopic_id: {uuid_to_text(topic_id)}".encode()


def decode_partition_metadata(content: bytes) -> TopicId:
    """Read the content of the file; :exc:`ValueError` with the reason, if it is damaged."""
    fields: dict[str, str] = {}
    for line in content.decode("utf-8", "replace").splitlines():
        name, _, value = line.partition(":")
        fields[name.strip()] = value.strip()
    if fields.get("version") != str(_VERSION):
        raise ValueError(f"version {fields.get('version')} is not supported, only {_VERSION}")
    if "topic_id" not in fields:
        raise ValueError("it has no line with topic_id")
    return TopicId(uuid_from_text(fields["topic_id"]))


def read_topic_id(directory: Path, file_system: FileSystem) -> TopicId | None:
    """Return the id of the topic whose records ``directory`` has; ``None``: the file is missing.

    Raises :exc:`UnidentifiedLogError` if the file is damaged, :exc:`StorageError` if the disk
    fails.
    """
    path = directory / FILE_NAME
    try:
        return decode_partition_metadata(read_whole_file(file_system, path))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise storage_error(f"reading {path}", directory.parent, error) from error
    except ValueError as error:
        raise UnidentifiedLogError(path, f"is damaged: {error}") from None


def other_topic(directory: Path, topic_id: TopicId | None, wanted: TopicId) -> StorageError:
    """Say why the log in ``directory`` cannot be that of the topic ``wanted``."""
    path = directory / FILE_NAME
    if topic_id is None:
        return UnidentifiedLogError(path, "is missing", wanted)
    return StorageError(
        f"{path} has topic id {uuid_to_text(topic_id)}, but the topic of this name has "
        f"{uuid_to_text(wanted)}; restore the file if it is wrong, otherwise move the directory "
        "away; then restart the broker"
    )
