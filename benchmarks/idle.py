"""What do the brokers of ``ottla up`` cost with six partitions and nothing to do?"""

import time
from pathlib import Path

import uvloop

from benchmarks.processes import cpu_s, proportional_mb, resident_mb
from benchmarks.report import Figure
from benchmarks.up import up
from ottla.client import Admin, NewTopic

SETTLE_S = 5
OBSERVED_S = 20


def measure(directory: Path) -> list[Figure]:
    """Memory and processor time of each broker, read from ``/proc``."""
    with up(directory) as cluster:
        uvloop.run(_create(cluster.bootstrap))
        time.sleep(SETTLE_S)
        pids = cluster.pids
        before = [cpu_s([pid]) for pid in pids]
        time.sleep(OBSERVED_S)
        used = [cpu_s([pid]) - earlier for pid, earlier in zip(pids, before, strict=True)]
        resident = [resident_mb(pid) for pid in pids]
        together = sum(map(proportional_mb, [*pids, cluster.supervisor]))
    return [
        Figure(
            name="idle memory of a broker (of three)",
            unit="MB",
            rounds=resident,
            goal=60,
            lower_is_better=True,
        ),
        Figure(name="... of all, and `ottla up`; shared pages once", unit="MB", rounds=[together]),
        Figure(
            name="idle CPU of a broker (of three)",
            unit="% of a core",
            rounds=[100 * seconds / OBSERVED_S for seconds in used],
            goal=1,
            lower_is_better=True,
        ),
    ]


async def _create(bootstrap: str) -> None:
    async with Admin(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic("idle", partitions=6, replication_factor=3)])
