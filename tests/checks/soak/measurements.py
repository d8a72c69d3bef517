"""Measures the brokers from outside, through ``/proc`` and their directories, and judges them."""

import os
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.processes import anonymous_mb, descendants
from compat.verdict import conclude
from ottla.storage.journal.contents import JOURNAL_DIRECTORY, JOURNAL_FILE_BYTES
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak.growth import JUDGED_MINUTES_MIN, peaks_of

STEADY: Final = "broker 0"
MIRROR: Final = "mirror"
"""These two never restart."""

WAL_MB_MAX: Final = 4.2
"""The ``journal_size_limit`` of :mod:`ottla.common.runtime.databases`."""


class Measure(NamedTuple):
    name: str
    tolerance: float
    survives_restart: bool = False
    """If not, only processes that never restart are judged."""


MEMORY: Final = Measure("memory (MB)", 3)
CHILD_MEMORY: Final = Measure("memory of the largest child (MB)", 3)
DESCRIPTORS: Final = Measure("descriptors", 20)
THREADS: Final = Measure("threads", 3)
DISK: Final = Measure("disk without the journal (MB)", 2, survives_restart=True)
FILES: Final = Measure("files and directories", 60, survives_restart=True)
METADATA: Final = Measure("metadata log and snapshots (MB)", 0.25, survives_restart=True)
STORES: Final = Measure("archive and backups (MB)", 2, survives_restart=True)
MEASURES: Final = (MEMORY, CHILD_MEMORY, DESCRIPTORS, THREADS, DISK, FILES, METADATA, STORES)

Series = defaultdict[tuple[Measure, str], list[tuple[float, float]]]
"""Minutes and values, by measure and by what was measured."""


def measure(cluster: ClusterProcesses, pids: dict[int, int]) -> dict[tuple[Measure, str], float]:
    """Take one sample. Descriptors and threads include those of child processes.

    Children come and go within seconds, so the sum of their memory would be a matter of chance.
    """
    sample = {}
    for broker_id, pid in pids.items():
        name, children = f"broker {broker_id}", descendants(pid)
        sample[MEMORY, name] = memory_mb(pid)
        sample[CHILD_MEMORY, name] = max(map(memory_mb, children), default=0)
        for kind, listing in ((DESCRIPTORS, "fd"), (THREADS, "task")):
            paths = [Path(f"/proc/{each}/{listing}") for each in (pid, *children)]
            sample[kind, name] = _total(lambda path: len(list(path.iterdir())), paths)
        entries = _entries(cluster.directory_of(broker_id))
        journal = set(_entries(cluster.directory_of(broker_id) / JOURNAL_DIRECTORY))
        # The journal grows in large steps, at any time, to a fixed size. Only an excess counts.
        excess_mb = max(0, _size_mb(journal) - sum(JOURNAL_FILE_BYTES) / 1e6)
        # So does the write-ahead log of each key index, over an hour or more.
        wals = {each for each in entries if each.endswith("-wal")}
        excess_mb += sum(max(0, _size_mb([each]) - WAL_MB_MAX) for each in wals)
        sample[DISK, name] = _size_mb(set(entries) - journal - wals) + excess_mb
        sample[FILES, name] = len(entries)
        sample[METADATA, name] = _size_mb(_entries(cluster.directory_of(broker_id) / "metadata"))
    for name in ("archive", "backups"):
        sample[STORES, name] = _size_mb(_entries(cluster.data_directory / name))
    return sample


def memory_mb(pid: int) -> float:
    """Mapped files are omitted, because their eviction would hide growth."""
    return _total(anonymous_mb, [pid])


def judge(series: Series, minutes: float, *, minutes_min: int = JUDGED_MINUTES_MIN) -> int:
    """Print the peaks, and return the exit status."""
    is_short = minutes < minutes_min
    has_failed = not series
    print(f"{'peak of':<44}{'middle third':>13}{'last third':>12}{'tolerance':>11}")
    for (kind, name), points in sorted(series.items()):
        if name not in (STEADY, MIRROR) and not kind.survives_restart:
            continue
        peaks = peaks_of(points, minutes)
        is_level = peaks is not None and peaks.is_level(kind.tolerance)
        has_failed |= not is_level
        figures = f"{peaks.middle:13.2f}{peaks.last:12.2f}" if peaks else "too few samples"
        verdict = "" if is_short else "  level" if is_level else "  NOT LEVEL"
        print(f"{f'{kind.name}, {name}':<44}{figures:>25}{kind.tolerance:11}{verdict}")
    if is_short:
        reason = f"the check of growth needs at least {minutes_min} minutes, not {minutes:g}"
        return conclude(has_failed=False, not_run=[reason])
    return conclude(has_failed=has_failed)


def _entries(directory: Path) -> list[str]:
    return [
        f"{parent}/{name}"
        for parent, directories, files in os.walk(directory)
        for name in (*directories, *files)
    ]


def _size_mb(entries: Iterable[str]) -> float:
    return _total(os.path.getsize, entries) / 1e6


def _total(value_of: Callable[..., float], items: Iterable[object]) -> float:
    """Processes and files may vanish while they are measured."""
    total = 0
    for item in items:
        with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
            total += value_of(item)
    return total
