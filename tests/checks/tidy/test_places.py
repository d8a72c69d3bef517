"""Every place that can hold a record's content is in the table of docs/erasure.md.

A module that writes files or objects, creates a topic or creates a table is a possible place. So
each is listed here, with its row of that table, or with the reason why an erasure need not reach
it.
"""

import re

import pytest

from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import ReachKind
from ottla.model.topic_names import (
    CONSUMER_OFFSETS,
    INTERNAL_TOPICS,
    SCHEDULED_RECORDS,
    TRANSACTION_STATE,
)
from tests.support.repository import ROOT

NOT_IN_PRODUCTION = {"testing", "v1"}

STORES = re.compile(
    r"file_system\.replace\(|\bopen\(.*create=True|(objects|store)\.put|\.write_(bytes|text)\("
    r"|\bopen\([^)\n]*\"[wax]b?\+?\"|\bO_CREAT\b|\btempfile\b"
    r"|\bNewTopic\(|CREATE TABLE|models\.Model\b|\bRdict\b|\brocksdict\b"
)

PLACES = {
    "replicas": (
        "storage/compaction/segment_writer.py",
        "storage/directory/log_creation.py",
        "storage/log/splitting.py",
        "storage/segment/segment.py",
    ),
    "the journal": ("storage/directory/journal_recovery.py", "storage/journal/journal.py"),
    "kept directories": (
        "storage/directory/kept_erasing.py",
        "storage/directory/kept_records.py",
        "storage/log/salvage.py",
    ),
    "caches": (),
    "key indexes": ("storage/keys/index_file.py",),
    "the archive": (
        "tools/backup/restore_archive.py",
        "cluster/replicas/archive/cutting.py",
        "cluster/replicas/archive/repairer.py",
    ),
    "dead letters": (
        "client/admin/dead_letters.py",
        "client/admin/queue_creation.py",
        "client/consumer/undecodable.py",
        "cluster/serving/subscribe/queue_setup.py",
        "streams/dead_letters.py",
    ),
    "scheduled records": ("cluster/serving/services/cluster.py",),
    "errors of jobs": ("cluster/coordination/coordinator/coordinator_topic.py",),
    "results of tasks": (
        "celery/_internal/chords.py",
        "celery/_internal/result_keys.py",
        "celery/_internal/workflows.py",
        "client/end_watch.py",
        "client/result_sweep.py",
        "client/result_topic.py",
        "django/results.py",
    ),
    "internal topics of stream applications": (),
    "local state of stream applications": ("streams/erasing.py", "streams/instance.py"),
    "tables of loaders": (
        "tools/loading/dead_letters.py",
        "tools/loading/ledger.py",
        "tools/loading/migration.py",
        "tools/loading/row_origins.py",
    ),
    "backups": ("tools/backup/capture.py", "tools/backup/store.py"),
}

OTHERS = {
    "It creates topics that the user names, and that an erasure can name.": (
        "tools/backup/interim.py",
        "tools/backup/restore_deleted.py",
        "tools/backup/restore_topic.py",
        "celery/_internal/topics.py",
        "cli/topic/copy_target.py",
        "cli/topic/run.py",
        "client/admin/admin.py",
        "client/admin/queues.py",
        "client/admin/topics.py",
        "tools/console/topic_changes.py",
        "controller/requests.py",
        "eventsourcing/topic.py",
        "broker/kafka/admin/create_topics.py",
        "tools/mirror/preflight.py",
        "tools/mirror/target.py",
    ),
    "It writes the user's own file or database, or files that end with the command.": (
        "cli/records/output_file.py",
        "cli/records/output_table.py",
        "django/models.py",
        "tables/latest.py",
        "tables/querying.py",
        "tables/writing.py",
    ),
    "It stores offsets, times, checksums or metadata.": (
        "tools/backup/attempt.py",
        "tools/backup/erasures.py",
        "tools/backup/lease.py",
        "tools/backup/location.py",
        "tools/backup/restore_cluster.py",
        "cli/doctor/bundle.py",
        "cli/server/archive.py",
        "client/admin/backup_reports.py",
        "cluster/replicas/archive/archiver.py",
        "cluster/replicas/archive/claims.py",
        "cluster/replicas/archive/describer.py",
        "cluster/replicas/archive/later_uploads.py",
        "cluster/replicas/archive/objects.py",
        "controller/raft/journal.py",
        "controller/raft/snapshots.py",
        "common/runtime/witness.py",
        "storage/compaction/key_hashes.py",
        "storage/directory/arrival_checkpoint.py",
        "storage/directory/checkpoints.py",
        "storage/directory/claim.py",
        "storage/directory/copy_detection.py",
        "storage/directory/disk_probe.py",
        "storage/directory/log_manager.py",
        "storage/directory/quorum_voters.py",
        "storage/log/compaction_note.py",
        "storage/log/durability.py",
        "storage/log/erasure_note.py",
        "storage/log/loss_mark.py",
        "storage/log/producer_snapshots.py",
        "storage/log/restart_point.py",
        "storage/log/split_note.py",
        "storage/log/truncation_note.py",
        "storage/segment/transaction_index.py",
        "streams/checkpoints.py",
    ),
    "It stores programs, settings, schemas or credentials.": (
        "cli/connect/up.py",
        "cli/deployment/admission.py",
        "cli/deployment/files.py",
        "cli/deployment/install.py",
        "cli/deployment/machine.py",
        "cli/deployment/workstation.py",
        "cli/server/secure.py",
        "cli/server/up.py",
        "cli/certificates/create.py",
        "tools/connect/jars.py",
        "tools/connect/login.py",
        "tools/connect/plugin.py",
        "tools/connect/secrets.py",
        "broker/grpc/relay.py",
        "tools/mirror/kafka/properties.py",
        "common/schemas/protoc.py",
        "common/security/broker_secret.py",
    ),
    "It only carries out what its callers ask.": (
        "common/runtime/directory_store.py",
        "common/runtime/open_files.py",
        "common/runtime/posix.py",
        "common/runtime/retrying_files.py",
        "common/runtime/threaded_store.py",
    ),
}

ROWS = {
    HolderKind.UNKNOWN: None,
    HolderKind.UNAVAILABLE_BROKER: "replicas",
    HolderKind.REPLICA: "replicas",
    HolderKind.JOURNAL: "the journal",
    HolderKind.KEPT_DIRECTORY: "kept directories",
    HolderKind.ARCHIVE: "the archive",
    HolderKind.BACKUPS: "backups",
    HolderKind.LOADER: "tables of loaders",
    HolderKind.APPLICATION: "local state of stream applications",
    ReachKind.NAMED: "replicas",
    ReachKind.SOURCE: None,
    ReachKind.DEAD_LETTERS: "dead letters",
    ReachKind.SCHEDULED: "scheduled records",
    ReachKind.DERIVED: "internal topics of stream applications",
    ReachKind.JOB_ERRORS: "errors of jobs",
    CONSUMER_OFFSETS: "errors of jobs",
    SCHEDULED_RECORDS: "scheduled records",
    TRANSACTION_STATE: None,
}
"""What the brokers know of places; ``None`` if it stands for no record's content."""


def test_each_module_that_stores_something_is_a_listed_place_or_has_no_records():
    paths = (path.relative_to(ROOT / "ottla") for path in (ROOT / "ottla").rglob("*.py"))
    found = {
        path.as_posix()
        for path in paths
        if path.parts[0] not in NOT_IN_PRODUCTION
        and STORES.search((ROOT / "ottla" / path).read_text())
    }

    assert found == {path for listed in (PLACES | OTHERS).values() for path in listed}


def test_manual_lists_exactly_these_places():
    page = (ROOT / "docs" / "erasure.md").read_text()
    section = page.partition("## Where records are erased")[2].partition("\n## ")[0]
    _, _, *rows = re.findall(r"^\| (.*?) \|", section, re.MULTILINE)

    assert rows == list(PLACES)


def test_each_kind_of_holder_reach_and_internal_topic_has_its_place():
    assert ROWS.keys() == {*HolderKind, *ReachKind, *INTERNAL_TOPICS}
    assert set(ROWS.values()) - {None} <= PLACES.keys()


@pytest.mark.parametrize(
    "line",
    [
        "self._file_system.open(path, create=True)",
        "path.write_bytes(record.value)",
        'open(path, "ab")',
        'NewTopic(f"{name}.retries")',
    ],
)
def test_new_place_is_noticed(line):
    assert STORES.search(line)
