"""Code that serves clients never takes this broker's log for the whole partition.

The records below a log's start may be in the archive. A reader that takes them for deleted skips
them in silence, so it must use ``Partition.start_offset``, ``ConsumerReader`` and ``Lookups``.
"""

import ast
import re

from tests.support.repository import ROOT

PACKAGE = ROOT / "ottla"

LOCAL_ONLY = {
    "log_start_offset",
    "leader_epochs",
    "read",
    "offset_for_timestamp",
    "first_record_from",
    "record_with_max_timestamp",
    "count_records",
}
MENTION = re.compile(rf"log\s*\.({'|'.join(LOCAL_ONLY)})\b")
"""Other files are not worth parsing."""

MAY_USE_THE_LOCAL_LOG = (
    "storage/",
    "replication/",
    "cluster/replicas/archive/",
    "cluster/replicas/compaction/",
    "cluster/replicas/erasure/",
    "cluster/replicas/replication/",
    "cluster/replicas/partitions/follower.py",
    "cluster/replicas/rounds/deferral.py",
    "cluster/replicas/partitions/image_change.py",
    "cluster/replicas/partitions/maintenance.py",
    "cluster/replicas/partitions/partition.py",
    "cluster/replicas/partitions/reclaiming.py",
    "cluster/replicas/partitions/truncation.py",
    "cluster/replicas/partitions/verifier.py",
    "cluster/quorum/controller/log_reporter.py",  # elections compare disks
    "cluster/coordination/coordinator/",  # internal topics are never archived
    "cluster/coordination/scheduling/",
    "cluster/serving/keys/",  # indexed topics are never archived
    "cluster/replicas/reads/read_ahead.py",  # of the local log only
    # These combine the log with the archive.
    "cluster/replicas/partitions/lookups.py",
    "cluster/replicas/partitions/lag_meter.py",
    "cluster/replicas/reads/reading.py",
    "cluster/serving/forwarding/repeats.py",
    "tools/backup/restore_cluster.py",  # writes logs
)


def local_uses(source):
    """Return the lines that use a name of ``LOCAL_ONLY`` on something that is called a log."""
    return [
        node.lineno
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Attribute)
        and node.attr in LOCAL_ONLY
        and ast.unparse(node.value).endswith("log")
    ]


def test_only_storage_and_replication_use_the_local_log_start():
    found = [
        f"{name}:{line}"
        for path in sorted(PACKAGE.rglob("*.py"))
        if not (name := path.relative_to(PACKAGE).as_posix()).startswith(MAY_USE_THE_LOCAL_LOG)
        and MENTION.search(source := path.read_text())
        for line in local_uses(source)
    ]
    assert found == []


def test_the_search_finds_a_local_start_but_not_the_field_of_a_response():
    source = "a = self.hosted.log.log_start_offset\nb = log.log_start_offset\n"
    assert local_uses(source + "c = response.log_start_offset") == [1, 2]
