"""What processes use, as Linux tells it."""

import contextlib
import os
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

_TICKS_PER_S: Final = os.sysconf("SC_CLK_TCK")
_CAP_SYS_NICE: Final = 23
_COMPILERS_NICENESS: Final = -10


def cpu_s(pids: Iterable[int]) -> float:
    """Processor time of all their threads, to the nanosecond."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)  # as clock_getcpuclockid(3)


def resident_mb(pid: int) -> float:
    """Memory, shared pages included."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def anonymous_mb(pid: int) -> float:
    """Memory without mapped files, whose pages the kernel may evict at any time."""
    resident, of_files = map(int, Path(f"/proc/{pid}/statm").read_text().split()[1:3])
    return (resident - of_files) * os.sysconf("SC_PAGE_SIZE") / 1e6


def proportional_mb(pid: int) -> float:
    """Memory, with each shared page divided among the processes that have it."""
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) * 1024 / 1e6


def reset_peaks(pids: Iterable[int]) -> None:
    """Restart the measurement of :func:`peak_mb`."""
    for pid in pids:
        Path(f"/proc/{pid}/clear_refs").write_text("5")


def peak_mb(pid: int) -> float:
    """The highest resident memory since the start, or since :func:`reset_peaks`."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) * 1024 / 1e6


def compiling_s(pids: Iterable[int]) -> float:
    """Processor time of the just-in-time compilers of those that are Java virtual machines."""
    total_ns = 0
    for thread in _compilers(pids):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            total_ns += int((thread / "schedstat").read_text().split()[0])
    return total_ns / 1e9


@contextlib.contextmanager
def compilers_first(pids: Iterable[int]) -> Iterator[None]:
    """Give those compilers priority, if allowed. On busy cores, a JVM is then warm much sooner."""
    threads = [int(each.name) for each in _compilers(pids)] if may_raise_priority() else []

    def set_niceness(niceness: int) -> None:
        for thread in threads:
            with contextlib.suppress(ProcessLookupError):
                os.setpriority(os.PRIO_PROCESS, thread, niceness)

    set_niceness(_COMPILERS_NICENESS)
    try:
        yield
    finally:
        set_niceness(os.getpriority(os.PRIO_PROCESS, 0))


def others_s(pids: Iterable[int]) -> float:
    """Processor time that went neither to these, nor to this process and its ended children.

    That is time in user mode, and what a hypervisor took. The kernel's time is left out, because
    its threads also work for those that are measured.
    """
    ticks = _machine_ticks()
    for pid in (*pids, os.getpid()):
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        ticks -= int(fields[11]) + int(fields[13])
    return ticks / _TICKS_PER_S


def stolen_s() -> float:
    """The part of :func:`others_s` that a hypervisor took."""
    return int(Path("/proc/stat").read_text().split()[8]) / _TICKS_PER_S


def written_mb() -> float:
    """What the machine has written to its disks."""
    return int(Path("/proc/vmstat").read_text().partition("pgpgout")[2].split()[0]) * 1024 / 1e6


def strangers_s() -> float:
    """Like :func:`others_s`, for all but this process and its descendants, running or ended."""
    ours = sum(int(fields[11]) + int(fields[13]) for fields in _family([os.getpid()]).values())
    return (_machine_ticks() - ours) / _TICKS_PER_S


def family_cpu_s(pids: Iterable[int]) -> float:
    """Processor time of these and their descendants, running or ended."""
    return (
        sum(int(ticks) for fields in _family(pids).values() for ticks in fields[11:15])
        / _TICKS_PER_S
    )


def descendants(pid: int) -> list[int]:
    """The running children of a process, their children, and so on."""
    return [each for each in _family([pid]) if each != pid]


def may_raise_priority() -> bool:
    """Whether this process has ``CAP_SYS_NICE``, which root in a container may lack."""
    capabilities = Path("/proc/self/status").read_text().partition("CapEff:")[2].split()[0]
    return bool(int(capabilities, 16) >> _CAP_SYS_NICE & 1)


def _compilers(pids: Iterable[int]) -> Iterator[Path]:
    for pid in pids:
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if "CompilerThre" in (thread / "comm").read_text():
                    yield thread


def _machine_ticks() -> int:
    machine = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    return machine[0] + machine[1] + machine[7]


def _family(pids: Iterable[int]) -> dict[int, list[str]]:
    """Return the fields of ``/proc/PID/stat`` after the name, for these and their descendants."""
    stats = {}
    for path in Path("/proc").iterdir():
        if path.name.isdigit():
            with contextlib.suppress(OSError):
                stat = (path / "stat").read_text(errors="replace")
                stats[int(path.name)] = stat.rpartition(")")[2].split()
    family, generation = {}, stats.keys() & pids
    while generation:
        family |= {pid: stats[pid] for pid in generation}
        generation = {pid for pid, fields in stats.items() if int(fields[1]) in generation}
    return family
