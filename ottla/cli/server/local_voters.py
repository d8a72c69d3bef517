"""The voters of the cluster in the data directories of ``ottla up``, and their settings."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from ottla.cli.failure import CommandError
from ottla.cli.server.broker_count import BROKERS_MAX
from ottla.common.config.addresses import Address
from ottla.common.runtime.posix import PosixFileSystem
from ottla.controller.raft.verification import read_journal
from ottla.model.ids import BrokerId
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY, as_text, read_voters

_VOTERS: Final = "controller.quorum.voters"
_BOOTSTRAP_SERVERS: Final = "controller.quorum.bootstrap.servers"


class LocalVoters(NamedTuple):
    """The voters of a new or an existing cluster."""

    ids: frozenset[BrokerId]
    informed: frozenset[Path] = frozenset()
    """The directories that have a changed set of voters; none if the founders still vote."""

    def settings(self, directory: Path, addresses: Sequence[Address]) -> Mapping[str, str]:
        """Return the quorum settings of one broker; ``addresses`` are those of all, by id."""
        if not self.informed:
            return {_VOTERS: _listed(sorted(self.ids), addresses)}
        joining = {_BOOTSTRAP_SERVERS: ",".join(map(str, addresses))}
        if directory not in self.informed:
            return joining
        # The setting now only supplies addresses, which may have changed, but it takes 1, 3 or 5.
        brokers = sorted(range(len(addresses)), key=lambda each: each not in self.ids)
        return {**joining, _VOTERS: _listed(brokers[: len(voters_of(len(addresses)))], addresses)}


def voters_of(count: int) -> frozenset[BrokerId]:
    """Return who votes in a new cluster of ``count`` brokers."""
    voters = max(size for size in (1, 3, 5) if size <= count)
    return frozenset(map(BrokerId, range(voters)))


def broker_directories(data: Path, count: int) -> list[Path]:
    """Return the data directories of the brokers, by id."""
    return [data / f"broker-{node_id}" for node_id in range(count)]


def local_voters(directories: Sequence[Path], *, is_count_specified: bool) -> LocalVoters:
    """Return the voters, from the data if there is any.

    Raises :exc:`CommandError` if a voter would not be started, or if a single broker would become a
    cluster only because ``--brokers 1`` was forgotten.
    """
    count = len(directories)
    voters = _changed_voters(directories) or _founders(directories)
    if voters is None:
        return LocalVoters(voters_of(count))
    _check_all_start(voters, directories)
    if len(voters.ids) == 1 and not is_count_specified and not directories[1].is_dir():
        raise CommandError(
            f"{directories[0]} has the data of a single broker; keep it that way with --brokers "
            f"1, grow it with --brokers {count}, or start a new cluster with --data DIR"
        )
    return voters


def check_can_run_alone(directory: Path) -> None:
    """Raise :exc:`CommandError` if the broker in ``directory`` has grown into a cluster."""
    voters = _changed_voters([directory])
    if voters is not None and len(voters.ids) > 1:
        _check_all_start(voters, [directory])


def brokers_left_out(data: Path, count: int) -> list[int]:
    """Return the brokers that have data, but are not among the first ``count``."""
    directories = enumerate(broker_directories(data, BROKERS_MAX))
    return [node_id for node_id, path in directories if node_id >= count and path.is_dir()]


def _changed_voters(directories: Sequence[Path]) -> LocalVoters | None:
    file_system = PosixFileSystem()
    sets = {}
    for directory in directories:
        journal = read_journal(directory / METADATA_DIRECTORY, file_system=file_system)
        if journal.latest_voters is not None:
            sets[directory] = journal.latest_voters
    if not sets:
        return None
    return LocalVoters(max(sets.values(), key=lambda each: each.index).ids, frozenset(sets))


def _founders(directories: Sequence[Path]) -> LocalVoters | None:
    recorded = (read_voters(each, file_system=PosixFileSystem()) for each in directories)
    return next((LocalVoters(founders) for founders in recorded if founders), None)


def _check_all_start(voters: LocalVoters, directories: Sequence[Path]) -> None:
    if max(voters.ids) >= len(directories):
        raise CommandError(
            f"the voters of the cluster in {directories[0]} are {as_text(voters.ids)}, but "
            f"--brokers {len(directories)} would not start all of them; keep the cluster with "
            f"--brokers {max(voters.ids) + 1}, or start a new one with --data DIR"
        )


def _listed(brokers: Sequence[int], addresses: Sequence[Address]) -> str:
    return ",".join(f"{each}@{addresses[each]}" for each in sorted(brokers))
