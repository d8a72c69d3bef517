"""A starting broker takes the voters from its directory, and otherwise from its configuration."""

from pathlib import Path

import pytest

from ottla.broker.stored_voters import load_voters
from ottla.common.config.brokers.broker_config import broker_config
from ottla.controller.raft.engine import JOURNAL_FILE
from ottla.controller.raft.fatal import raise_node_stopped
from ottla.controller.raft.journal import Journal
from ottla.controller.raft.voters import Voter, VoterSet
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY, OtherVotersError
from simulation.machines.disk import SimulatedDisk

DATA = Path("/data")
FOUNDING = {"controller.quorum.voters": "0@a:1,1@b:1,2@c:1"}
JOINING = {"controller.quorum.bootstrap.servers": "a:1"}


@pytest.fixture
def disk():
    made = SimulatedDisk(seed=1)
    made.make_directory(DATA)
    return made


def start(disk, settings):
    config = broker_config({"node.id": "1", "log.dir": str(DATA), **settings})
    return load_voters(config, file_system=disk).known.latest.ids


@pytest.mark.parametrize(
    ("settings", "voters"), [({}, {1}), (FOUNDING, {0, 1, 2}), (JOINING, set())]
)
def test_empty_directory_gets_the_configured_voters(disk, settings, voters):
    assert start(disk, settings) == start(disk, settings) == voters


def test_founder_may_replace_its_voters_by_bootstrap_servers(disk):
    start(disk, FOUNDING)

    assert start(disk, JOINING) == {0, 1, 2}


def test_other_founders_are_rejected(disk):
    start(disk, {})

    with pytest.raises(OtherVotersError):
        start(disk, FOUNDING)


@pytest.mark.parametrize("settings", [{}, FOUNDING, JOINING])
def test_changed_voters_override_any_configuration(disk, settings):
    start(disk, {})
    disk.make_directory(DATA / METADATA_DIRECTORY)
    path = DATA / METADATA_DIRECTORY / JOURNAL_FILE
    journal = Journal.open(path, file_system=disk, snapshot=None, fatal=raise_node_stopped)
    journal.learn_voters(VoterSet(9, (Voter(1), Voter(7)), "c"))
    journal.close()

    assert start(disk, settings) == {1, 7}
