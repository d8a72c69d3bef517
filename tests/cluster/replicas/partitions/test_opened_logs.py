"""Everything unusual that the start finds in a data directory is logged, and nothing else."""

import logging
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.replicas.partitions.opened_logs import report_directory, report_log
from ottla.model.errors import StorageError
from ottla.model.ids import TopicPartition
from ottla.model.log_condition import LogCondition
from ottla.model.replacing import replace
from ottla.storage.directory.opening_report import OpeningReport
from ottla.storage.log.recovery import RecoveryReport
from ottla.storage.log.salvage import Loss
from tests.cluster.world import DIRECTORY

WEB = TopicPartition("web", 0)
USUAL = next(each for each in LogCondition if each is not LogCondition.SUSPECT)
DIRECTORY_AS_LEFT = OpeningReport(
    clean=True,
    stopped_broker_epoch=1,
    opened=1,
    removed=(),
    ignored=(),
    damaged=(),
    damaged_checkpoints=(),
)


@pytest.fixture(autouse=True)
def _all_events(caplog):
    caplog.set_level(logging.INFO, logger="ottla")


@pytest.mark.parametrize(
    ("found", "events"),
    [
        ({}, []),
        ({"copied_from": UUID(int=1)}, ["broker.directory_copied"]),
        ({"removed": ("web-0",)}, ["broker.directory_removed"]),
        ({"ignored": ("web-0",)}, ["broker.directory_ignored"]),
        ({"damaged": ("web-0",)}, ["broker.directory_damaged"]),
        ({"damaged_checkpoints": (SimpleNamespace(path="file"),)}, ["broker.checkpoint_damaged"]),
    ],
)
def test_finding_in_a_directory_is_logged(caplog, found, events):
    report_directory(DIRECTORY, replace(DIRECTORY_AS_LEFT, **found))

    assert caplog.messages == events


@pytest.mark.parametrize(
    ("found", "events"),
    [
        ({}, []),
        ({"removed": ("0.log.cleaned",)}, ["broker.leftovers_removed"]),
        ({"cut": "a torn batch"}, ["broker.log_truncated"]),
        ({"lost": (Loss(1, 3),)}, ["broker.records_lost"]),
        ({"condition": LogCondition.SUSPECT}, ["broker.log_suspect"]),
    ],
)
def test_finding_in_a_log_is_logged(caplog, found, events):
    recovery = replace(RecoveryReport(clean=True, condition=USUAL), **found)

    report_log(WEB, SimpleNamespace(recovery=recovery, log_end_offset=3))

    assert caplog.messages == events


def test_lost_records_are_logged_with_their_first_and_last_offsets(caplog):
    recovery = RecoveryReport(clean=True, condition=USUAL, lost=(Loss(1, 3), Loss(7, 10)))

    report_log(WEB, SimpleNamespace(recovery=recovery))

    (event,) = (each.ottla_fields for each in caplog.records)
    assert (event["records"], event["offsets"]) == (5, "1 to 2, 7 to 9")


def test_log_that_cannot_be_opened_is_logged(caplog):
    report_log(WEB, StorageError("the disk failed"))

    assert caplog.messages == ["broker.log_offline"]
