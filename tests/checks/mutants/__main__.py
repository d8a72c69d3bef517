"""``make mutants``: do the tests notice a seeded sample of small mistakes in the source?

``make mutants SEED=1 COUNT=100`` mutates the sample in memory only, and prints the mutants that no
test detects. Survivors do not fail the command. ``PACKAGES=`` selects parts of the source, which
are listed below. Keep samples of ``backup,archive,delivery,access,values,writing`` at 90 % or more.
To rerun a mutant, pass the same ``SEED``, and its name in ``ONLY=``.
"""

import argparse
import subprocess
import sys

from tests.checks.mutants.trial import Package, run
from tests.support.repository import ROOT

CLUSTER = [
    f"tests/cluster/*/{folder}/test_*.py"
    for folder in ("partitions", "replication", "services", "transactions", "coordinator")
] + ["tests/broker/test_*broker.py"]
ACCESS = [
    "tests/common/security/test_*.py",
    "tests/integration/access/test_*.py",
    "tests/tools/console/test_*.py",
]
# The steps of "The write path" in ARCHITECTURE.md.
WRITE_PATH = [
    "ottla/broker/kafka/data/produce.py",
    "ottla/cluster/serving/services/produce.py",
    "ottla/cluster/serving/services/batch_preparation.py",
    "ottla/common/record/validation.py",
    "ottla/storage/log/appending.py",
    "ottla/storage/log/durability.py",
    "ottla/storage/journal/*.py",
    "ottla/cluster/replicas/partitions/partition.py",
    "ottla/cluster/replicas/partitions/readers.py",
    "ottla/cluster/replicas/rounds/*.py",
]
PACKAGES = {
    "transactions": Package(
        [
            "ottla/coordinator/transactions/*.py",
            "ottla/cluster/coordination/transactions/*.py",
            "ottla/storage/log/producer_state.py",
        ],
        [
            "tests/coordinator/transactions/test_*.py",
            "tests/storage/test_*producer*.py",
            "tests/storage/test_*transaction*.py",
            "tests/storage/test_compaction.py",
            "tests/cluster/coordination/transactions/test_*.py",
            "tests/cluster/rpc/test_transaction*.py",
        ],
    ),
    "compaction": Package(
        ["ottla/storage/compaction/*.py", "ottla/cluster/replicas/compaction/*.py"],
        [
            "tests/storage/test_compaction.py",
            "tests/storage/test_key_hashes.py",
            "tests/*/compaction/test_*.py",
        ],
    ),
    "replication": Package(
        [
            "ottla/replication/*.py",
            "ottla/cluster/replicas/replication/*.py",
            "ottla/cluster/replicas/partitions/*.py",
            "ottla/cluster/replicas/rounds/*.py",
            "ottla/cluster/rpc/follow/*.py",
        ],
        ["tests/replication/test_*.py", *CLUSTER],
    ),
    "access": Package(
        ["ottla/cluster/serving/access/*.py", "ottla/cluster/api/admin_requests.py"],
        [
            *ACCESS,
            "tests/broker/kafka/whole/test_*.py",
            "tests/cluster/serving/services/test_authorized*.py",
        ],
        with_slow_tests=True,
    ),
    "security": Package(
        ["ottla/common/security/*.py"],
        [
            *ACCESS,
            "tests/cli/test_certs*.py",
            "tests/client/test_tls.py",
            "tests/cluster/**/test_*certificates.py",
            "tests/broker/test_certificates.py",
            "tests/broker/kafka/network/test_server.py",
        ],
    ),
    "backup": Package(
        [
            "ottla/tools/backup/*.py",
            "ottla/cluster/serving/services/backups.py",
        ],
        [
            "tests/tools/backup/test_*.py",
            "tests/cluster/replicas/archive/test_reading.py",
        ],
        with_slow_tests=True,
    ),
    "archive": Package(
        [
            "ottla/cluster/replicas/archive/*.py",
            "ottla/storage/chunks/*.py",
            "ottla/controller/archive*.py",
            "ottla/cluster/serving/services/archives.py",
        ],
        [
            "tests/cluster/replicas/archive/test_*.py",
            "tests/cluster/serving/services/test_archive_*.py",
            "tests/simulation/test_archive.py",
            "tests/controller/test_archives.py",
            "tests/storage/test_archive_*.py",
            "tests/tools/backup/test_*.py",
        ],
        with_slow_tests=True,
    ),
    "delivery": Package(
        ["ottla/coordinator/delivery/*.py", "ottla/cluster/coordination/delivery/*.py"],
        [
            "tests/coordinator/delivery/test_*.py",
            "tests/cluster/coordination/delivery/test_*.py",
            "tests/cluster/replicas/archive/test_reading.py",
            "tests/cluster/coordination/coordinator/test_share_*.py",
            "tests/broker/kafka/*/test_share_*.py",
            "tests/integration/access/test_dead_letters.py",
            "tests/integration/access/test_queue_*.py",
            "tests/broker/http/api/test_queues.py",
        ],
        with_slow_tests=True,
    ),
    "values": Package(
        ["ottla/common/schemas/codec/*.py"],
        [
            "tests/common/schemas/values/test_*.py",
            "tests/common/schemas/codec/test_*.py",
            "tests/client/schemas/test_decoder.py",
            "tests/client/schemas/test_typed_records.py",
            "tests/client/test_serialization.py",
            "tests/cli/test_cells.py",
        ],
        with_slow_tests=True,
    ),
    "writing": Package(
        WRITE_PATH,
        [
            *CLUSTER,
            "tests/broker/kafka/data/test_produce*.py",
            "tests/broker/kafka/data/test_quotas.py",
            "tests/common/record/test_validation*.py",
            "tests/storage/test_*.py",
        ],
    ),
    "demotion": Package(
        [
            "ottla/controller/degradation.py",
            "ottla/controller/demotions.py",
            "ottla/controller/suspects.py",
            "ottla/cluster/quorum/degradation/*.py",
        ],
        [
            "tests/controller/test_degradation.py",
            "tests/controller/test_demotions.py",
            "tests/cluster/quorum/degradation/test_*.py",
        ],
    ),
    "clocks": Package(
        [
            "ottla/controller/agreement.py",
            "ottla/controller/staleness.py",
            "ottla/cluster/quorum/agreement/*.py",
            "ottla/coordinator/stored_time.py",
        ],
        [
            "tests/controller/test_agreement.py",
            "tests/controller/test_staleness.py",
            "tests/cluster/quorum/agreement/test_*.py",
            "tests/coordinator/**/test_clock_jumps.py",
            "tests/coordinator/test_stored_time.py",
        ],
    ),
    "balancing": Package(
        ["ottla/controller/*balancing.py", "ottla/controller/placement.py"],
        [
            "tests/controller/test_*balancing.py",
            "tests/controller/test_generated_goals.py",
            "tests/controller/test_placement.py",
            "tests/controller/test_filling.py",
            "tests/controller/test_demotions.py",
            "tests/controller/test_mover.py",
        ],
    ),
    "mirror": Package(["ottla/tools/mirror/*.py"], ["tests/tools/mirror/test_*.py"]),
    "groups": Package(
        [
            "ottla/coordinator/mixed/*.py",
            "ottla/coordinator/losses.py",
            "ottla/coordinator/mirrored_commits.py",
        ],
        [
            "tests/coordinator/test_mi*.py",
            "tests/coordinator/test_converted_members.py",
            "tests/coordinator/test_group_kinds.py",
            "tests/coordinator/test_losses.py",
            "tests/cluster/coordination/coordinator/test_missed_records.py",
        ],
    ),
    "space": Package(
        [
            "ottla/cluster/replicas/partitions/reclaiming.py",
            "ottla/cluster/replicas/partitions/size_limits.py",
            "ottla/cluster/replicas/partitions/spare_space.py",
            "ottla/cluster/replicas/compaction/space.py",
            "ottla/storage/log/exact_retention.py",
            "ottla/storage/log/split*.py",
        ],
        [
            "tests/cluster/replicas/partitions/test_reclaiming.py",
            "tests/cluster/replicas/partitions/test_size_limits.py",
            "tests/cluster/*/test_*space.py",
            "tests/cluster/replicas/compaction/test_size_limit.py",
            "tests/cluster/coordination/delivery/test_backlogs.py",
            "tests/cluster/coordination/delivery/test_finished_jobs.py",
            "tests/storage/test_splitting.py",
            "tests/storage/test_*retention.py",
        ],
    ),
    "scheduler": Package(
        ["ottla/common/runtime/scheduler.py", "ottla/common/runtime/fair_queue.py"],
        ["tests/common/runtime/test_scheduler.py", "tests/common/runtime/test_fair_queue.py"],
    ),
}


def names(text):
    return text.split(",")


def parse(arguments, packages):
    parser = argparse.ArgumentParser(prog="python -m tests.checks.mutants", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=100)
    parser.add_argument("--packages", type=names, default=list(packages), help=",".join(packages))
    parser.add_argument("--only", type=names, help="names of mutants from a run with this seed")
    parser.add_argument("--budget", type=float, default=10, help="CPU seconds of tests per mutant")
    parser.add_argument("--verbose", action="store_true", help="also print the noticed mutants")
    options = parser.parse_args(arguments)
    if unknown := set(options.packages) - set(packages):
        parser.error(f"unknown package {min(unknown)}; choose from {', '.join(packages)}")
    if options.count <= 0 or options.budget <= 0:
        parser.error("--count and --budget must be positive")
    return options


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    chosen = parse(sys.argv[1:], PACKAGES)
    print("mutants: commit", subprocess.getoutput("git describe --always --dirty --exclude='*'"))
    sys.exit(run(ROOT, PACKAGES, chosen))
