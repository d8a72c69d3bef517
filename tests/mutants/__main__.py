"""``make mutants``: do the tests notice a seeded sample of small mistakes in the source?"""

import argparse
import subprocess
import sys
from pathlib import Path

from tests.mutants.trial import Package, run

ROOT = Path(__file__).resolve().parents[2]
CLUSTER = [
    f"tests/cluster/{folder}/test_*.py"
    for folder in ("partitions", "replication", "services", "transactions", "coordinator")
] + ["tests/cluster/test_*broker.py"]
ACCESS = ["tests/security/test_*.py", "tests/access/test_*.py", "tests/console/test_*.py"]
PACKAGES = {
    "transactions": Package(
        [
            "ottla/coordinator/transactions/*.py",
            "ottla/cluster/transactions/*.py",
            "ottla/storage/log/producer_state.py",
        ],
        [
            "tests/coordinator/transactions/test_*.py",
            "tests/storage/test_*producer*.py",
            "tests/storage/test_*transaction*.py",
            "tests/storage/test_compaction.py",
            "tests/cluster/transactions/test_*.py",
            "tests/cluster/rpc/test_transaction*.py",
        ],
    ),
    "compaction": Package(
        ["ottla/storage/compaction/*.py", "ottla/cluster/compaction/*.py"],
        [
            "tests/storage/test_compaction.py",
            "tests/storage/test_key_hashes.py",
            "tests/*/compaction/test_*.py",
        ],
    ),
    "replication": Package(
        [
            "ottla/replication/*.py",
            "ottla/cluster/replication/*.py",
            "ottla/cluster/partitions/*.py",
        ],
        ["tests/replication/test_*.py", *CLUSTER],
    ),
    "access": Package(
        ["ottla/cluster/access/*.py"],
        [*ACCESS, "tests/kafka/whole/test_*.py", "tests/cluster/services/test_authorized*.py"],
    ),
    "security": Package(
        ["ottla/security/*.py"],
        [
            *ACCESS,
            "tests/cli/test_certs*.py",
            "tests/client/test_tls.py",
            "tests/cluster/**/test_*certificates.py",
            "tests/kafka/network/test_server.py",
        ],
    ),
}


def names(text):
    return text.split(",")


def parse(arguments, packages):
    parser = argparse.ArgumentParser(prog="python -m tests.mutants", description=__doc__)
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
