"""Finds out at the start who the voters are, from the data directory and the configuration.

=====================================  ==========================================================
the directory has                      the voters are
=====================================  ==========================================================
a set of voters in its metadata log    that set; the configuration only overrides addresses
founders on record                     those; the configuration must name the same ones, or have
                                       only bootstrap servers
neither                                the configured founders; with only bootstrap servers, none
                                       until one of those is reached
=====================================  ==========================================================
"""

from msgspec import Struct

from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.runtime.files import FileSystem
from ottla.controller.raft.verification import read_journal
from ottla.controller.raft.voters import KnownVoters, VoterSet
from ottla.model.ids import BrokerId
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY, read_voters, remember_voters


class StoredVoters(Struct, frozen=True):
    """The voters with which a broker starts."""

    founders: frozenset[BrokerId]
    known: KnownVoters

    @classmethod
    def configured(cls, config: BrokerConfig) -> StoredVoters:
        """Return those of a broker with an empty data directory."""
        founders = VoterSet.founders(config.quorum.ids(config.node.node_id))
        return cls(founders.ids, KnownVoters(founders, founders))


def load_voters(config: BrokerConfig, *, file_system: FileSystem) -> StoredVoters:
    """Read the voters, and record the founders. Call it with the directory locked; waits for it.

    Raises :exc:`StorageError` if it is damaged or has other founders, and :exc:`OSError`.
    """
    directory = config.storage.log_dir
    journal = read_journal(directory / METADATA_DIRECTORY, file_system=file_system)
    founders = read_voters(directory, file_system=file_system) or frozenset()
    if journal.latest_voters is None:
        founders = config.quorum.ids(config.node.node_id) or founders
        remember_voters(directory, founders, file_system=file_system)
    return StoredVoters(founders, journal.known_voters(VoterSet.founders(founders)))
