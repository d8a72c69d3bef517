"""The probe of a disk survives what happens to its file."""

from pathlib import Path

from ottla.storage.directory.disk_probe import PROBE_FILE, DiskProbe
from simulation.machines.disk import SimulatedDisk

DATA = Path("/data")


def test_truncated_probe_file_is_written_again():
    disk = SimulatedDisk(seed=1)
    disk.make_directory(DATA)
    probe = DiskProbe(DATA, file_system=disk)
    probe.write()
    whole = disk.read(DATA / PROBE_FILE)
    disk.replace(DATA / PROBE_FILE, b"")

    probe.write()

    assert disk.read(DATA / PROBE_FILE) == whole
