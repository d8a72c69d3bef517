"""One run: the applications, the operator's work and the mishaps, while samples are taken."""

import asyncio
import itertools
import ssl
import subprocess
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, TextIO

import httpx2
from prometheus_client.parser import text_string_to_metric_families

from ottla.model.image import QuotaEntity
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak.deployment import AttemptFailedError, Site, flags_to_reach
from tests.checks.soak.ledger import SoakError
from tests.checks.soak.measurements import MEMORY, MIRROR, STORES, Series, measure, memory_mb
from tests.checks.soak.mirroring import Mirroring
from tests.checks.soak.mishaps import RESTARTS, WHILE_CLOCK_WRONG, WHILE_DEGRADED, Mishaps
from tests.checks.soak.residents import KEYS_TOPIC, Residents
from tests.checks.soak.visits import VISITS, visit
from tests.support.wall_clocks import WallClocks

SAMPLE_INTERVAL_S: Final = 5
SUSPENDED_S: Final = 30
"""A longer gap between samples counts as this long: a suspended machine does not shorten a run."""

PROGRESS_MINUTES: Final = 10
"""Every feature must do some work in each such period."""

COUNTERS: Final = {
    "ottla_archive_downloaded_bytes_total": "bytes read from the archive",
    "ottla_compaction_removed_bytes_total": "bytes removed by compaction",
}
FEATURES: Final = (
    *("group records", "committed records", "aborted transactions", "jobs", "retried jobs", "keys"),
    *("scheduled jobs", "archived records", "verified backups", "quotas", "denials"),
    *("mirrored records", RESTARTS, WHILE_DEGRADED, WHILE_CLOCK_WRONG),
    *(kind.feature for kind in VISITS),
    *COUNTERS.values(),
)


def require_progress(before: Counter[str], now: Counter[str]) -> None:
    """Raise unless every feature has done work."""
    if idle := [feature for feature in FEATURES if now[feature] <= before[feature]]:
        raise SoakError(f"these features did no work: {', '.join(idle)}")


class Run:
    """Drives a started cluster, and writes each sample to ``samples`` as CSV."""

    def __init__(
        self, cluster: ClusterProcesses, clocks: WallClocks, mirror: Mirroring, samples: TextIO
    ) -> None:
        self._cluster = cluster
        self._mirror = mirror
        self._samples = samples
        ports = [broker.http_port for broker in cluster.brokers]
        self.site = Site(cluster.data_directory, cluster.bootstrap, cluster.kafka_bootstrap, ports)
        self.series: Series = defaultdict(list)
        self._residents = Residents(self.site, mirror.source)
        self._mishaps = Mishaps(
            cluster, clocks, self.site, lambda: sum(self._residents.work.values())
        )
        self._backups = str(self.site.directory / "backups")
        self._is_pruned = True
        """Backups are measured only then: an unfinished one grows with the machine's load."""
        self._connection = flags_to_reach(cluster)
        self._ending = asyncio.Event()

    @property
    def work(self) -> Counter[str]:
        return self.site.work + Counter(self._residents.work)

    async def run(self, minutes: float) -> None:
        """Raises :exc:`SoakError`, possibly in a group."""
        site = self.site
        async with site.admin:
            await site.retry(self._residents.create)
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._residents.run(self._ending))
                for interval_s, step in (
                    (4, lambda turn: visit(site, turn)),
                    (0.4, lambda turn: site.retry(self._change_quota, turn)),
                    (15, lambda _: site.retry(self._scrape)),
                    (70, lambda _: site.retry(self._back_up)),
                    (50, self._mishaps.run),
                ):
                    tasks.create_task(self._repeat(interval_s, step))
                await self._watch(minutes)
                self._ending.set()
            await site.retry(self._back_up)
            restored = await site.retry(self._restore)
            for topic in (KEYS_TOPIC, restored):
                await site.retry(self._residents.check_keys, topic)
            await site.retry(self._command, "archive", "verify", *self._connection)
        self._require_running()
        require_progress(Counter(), self.work)

    async def _repeat(self, interval_s: float, step: Callable[[int], Awaitable[None]]) -> None:
        due_s = time.monotonic()
        for turn in itertools.count():
            due_s = max(due_s + interval_s, time.monotonic())
            with suppress(TimeoutError):
                await asyncio.wait_for(self._ending.wait(), due_s - time.monotonic())
            if self._ending.is_set():
                return
            await step(turn)

    async def _watch(self, minutes: float) -> None:
        minute, checked_minute, checked = 0.0, 0, self.work
        print("minute,measure,of,value", file=self._samples)
        while minute < minutes:
            began_s = time.monotonic()
            self._require_running()
            sample = await asyncio.to_thread(measure, self._cluster, dict(self._mishaps.pids))
            sample[MEMORY, MIRROR] = memory_mb(self._mirror.process.pid)
            if not self._is_pruned:
                del sample[STORES, "backups"]
            for (kind, name), value in sample.items():
                self.series[kind, name].append((minute, value))
                print(f"{minute:.2f},{kind.name},{name},{value:g}", file=self._samples, flush=True)
            await asyncio.sleep(SAMPLE_INTERVAL_S)
            minute += min(time.monotonic() - began_s, SUSPENDED_S) / 60
            if minute >= checked_minute + PROGRESS_MINUTES:
                require_progress(checked, self.work)
                checked_minute, checked = checked_minute + PROGRESS_MINUTES, self.work
                print(f"minute {checked_minute}: every feature is working", flush=True)

    def _require_running(self) -> None:
        self._mishaps.require_running()
        self._mirror.require_running()

    async def _change_quota(self, turn: int) -> None:
        """Cheap entries in the metadata log, so that each third of a run has several snapshots."""
        entity = QuotaEntity(client_id=f"client-{turn:07}")
        for rate in (1e6, None):
            await self.site.admin.alter_quotas(entity, {"producer_byte_rate": rate})
        self.site.work["quotas"] += 1

    async def _scrape(self) -> None:
        files, tls = self.site.certificates, ssl.create_default_context(cafile=self.site.authority)
        tls.load_cert_chain(files / "client.pem", files / "client-key.pem")
        async with httpx2.AsyncClient(trust_env=False, timeout=30, verify=tls) as client:
            reply = await client.get(f"https://127.0.0.1:{self.site.http_ports[0]}/metrics")
        totals = Counter()
        for family in text_string_to_metric_families(reply.raise_for_status().text):
            for sample in family.samples:
                totals[sample.name] += sample.value
        for name, feature in COUNTERS.items():
            self.site.work[feature] = int(totals[name])

    async def _back_up(self) -> None:
        self._is_pruned = False
        await self._command("backup", "create", self._backups, *self._connection)
        await self._command("backup", "prune", self._backups, "--keep", "2", "--yes")
        self._is_pruned = True
        try:
            await self._command("backup", "verify", self._backups)
        except AttemptFailedError as error:
            raise SoakError(f"a backup is damaged: {error}") from None
        self.site.work["verified backups"] += 1

    async def _restore(self) -> str:
        name = f"{KEYS_TOPIC}-{time.time_ns()}"
        await self._command(
            "restore", self._backups, "--topic", KEYS_TOPIC, "--as", name, *self._connection
        )
        return name

    async def _command(self, *arguments: object) -> None:
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "ottla", *arguments),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )
        try:
            output, _ = await process.communicate()
        finally:
            if process.returncode is None:
                process.kill()
        if process.returncode:
            raise AttemptFailedError(output.decode()[-1000:])
