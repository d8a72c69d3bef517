"""The signals of failing disks; see ``scripts/monitoring_signals.py``."""

from typing import Final

from monitoring_types import CRITICAL, WARNING, Alert, Signal

DISK_FAILURE_SIGNALS: Final = (
    Signal(
        "Failed disks",
        "ottla_directory_has_failed{$job}",
        is_tile=True,
        alert=Alert(
            "OttlaDiskFailed",
            "> 0",
            "1m",
            CRITICAL,
            "a disk write or sync failed; the broker rejects all writes",
            "[replace the disk](operations.md#replacing-a-disk), or restart the broker",
        ),
    ),
    Signal(
        "Damaged files",
        "ottla_directory_damaged_files{$job}",
        is_tile=True,
        alert=Alert(
            "OttlaDiskDamaged",
            "> 0",
            "1m",
            WARNING,
            "a disk has returned read errors or wrong data",
            "`ottla doctor` names the file; see [a bad sector](operations.md#a-bad-sector)",
        ),
    ),
    Signal(
        "Stalled disks",
        "ottla_directory_is_stalled{$job}",
        is_tile=True,
        alert=Alert(
            "OttlaDiskStalled",
            "> 0",
            "1m",
            CRITICAL,
            "a disk operation hangs; the broker rejects records",
            "[check the disk and its connection](operations.md#a-stalled-disk)",
        ),
    ),
)
