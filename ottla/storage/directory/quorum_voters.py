"""Records the founding voters of the cluster that a data directory belongs to.

A cluster's metadata is what a majority of its voters has on disk. With different voters in its
configuration, a broker could find a majority that never saw that metadata: three brokers, of which
one has an existing cluster, would form a new cluster, and all the old logs would be lost. So a
directory records its original voters, and a broker that is configured with others does not start.
Their addresses may change. Non-voting brokers record them too, and a broker that joins through a
bootstrap server records none. Once the metadata log has a set of voters, that counts instead
(:mod:`ottla.broker.stored_voters`).

Every release writes this file before the metadata log, so a directory that has only the log is
damaged. Its broker must not guess, because it could become the only voter of a second cluster.
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.model.errors import StorageError
from ottla.model.ids import BrokerId
from ottla.storage.directory.checkpoints import DamagedCheckpointError

VOTERS_FILE: Final = "quorum-voters"
METADATA_DIRECTORY: Final = "metadata"
"""The directory of the metadata log in a data directory."""

_HEADER: Final = "version=1"
_PREFIX: Final = "voters="
_NONE: Final = f"{_PREFIX}none"


class OtherVotersError(StorageError):
    """A directory's cluster has other voters than its broker's configuration."""


def read_voters(directory: Path, *, file_system: FileSystem) -> frozenset[BrokerId] | None:
    """Return the voters of a data directory's cluster; ``None`` if it does not belong to one yet.

    Raises:
        DamagedCheckpointError: its files lack it.
    """
    path = directory / VOTERS_FILE
    if file_system.exists(path):
        try:
            return _decode(read_whole_file(file_system, path))
        except ValueError:
            remedy = "restore the original voter ids in it"
            reason = f"it does not have the format {_HEADER}, {_PREFIX}ID,ID,ID"
            raise DamagedCheckpointError(path, reason, remedy) from None
    if file_system.exists(directory / METADATA_DIRECTORY):
        remedy = (
            "copy it from another broker of the cluster, or create it with the lines "
            f"{_HEADER} and {_PREFIX}ID,ID,ID for the original voters"
        )
        raise DamagedCheckpointError(path, "it is missing", remedy)
    return None


def remember_voters(
    directory: Path, voters: frozenset[BrokerId], *, file_system: FileSystem
) -> None:
    """Note the voters in a directory, or compare them with those it has. Waits for the disk.

    Call it with the directory locked, and before its metadata log is opened.

    Raises:
        OtherVotersError: they are others, and to start would risk what the cluster knows.
        DamagedCheckpointError: the directory lacks them.
        OSError: they cannot be written down.
    """
    known = read_voters(directory, file_system=file_system)
    if known and known != voters:
        raise OtherVotersError(
            f"the metadata of the cluster in {directory} is kept by {as_text(known)}, but this "
            f"broker is configured with {as_text(voters)}; set controller.quorum.voters to the "
            "same brokers as before, then change the voters with 'ottla cluster voters set', or "
            "use another data directory for a new cluster"
        )
    if known != voters:
        file_system.replace(directory / VOTERS_FILE, _encode(voters))


def as_text(voters: Iterable[BrokerId]) -> str:
    """Return voters as text: ``brokers 0, 1 and 2``, ``broker 0 alone``."""
    ids = [str(voter) for voter in sorted(voters)]
    if len(ids) == 1:
        return f"broker {ids[0]} alone"
    return f"brokers {', '.join(ids[:-1])} and {ids[-1]}"


def _encode(voters: Iterable[BrokerId]) -> bytes:
    listed = ",".join(map(str, sorted(voters)))
    return f"{_HEADER}\n{_PREFIX + listed if listed else _NONE}\n".encode()


def _decode(content: bytes) -> frozenset[BrokerId]:
    """Read the file; :exc:`ValueError` if it is damaged."""
    header, line = content.decode().splitlines()
    if header != _HEADER or not line.startswith(_PREFIX):
        raise ValueError(line)
    if line == _NONE:
        return frozenset()
    ids = line.removeprefix(_PREFIX).split(",")
    if not all(each.isascii() and each.isdecimal() for each in ids):
        raise ValueError(line)
    return frozenset(BrokerId(int(each)) for each in ids)
