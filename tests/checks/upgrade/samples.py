"""Opens the samples of what each release stored, which :mod:`tests.checks.upgrade.save` has made.

``stored/VERSION`` has these, as far as the release had the feature. They are never edited.

=================================  ================================================================
``one-stopped``, ``three-stopped`` the data directories after a round of ``states/write_state.py``
``one-killed``, ``three-killed``   the same after a restart, a second round, and ``kill -9``
``backup``                         a full backup of the first round, and an increment of the second
``archive``                        a broker with an archived topic, and its store
=================================  ================================================================

The samples of three brokers lack the files of key indexes, which do not compress and are rebuilt.

Records, offsets and transactions expire, so a sample is opened with a clock that is set back to the
moment when it was saved.
"""

import json
import re
import tarfile
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from ottla.common.config.brokers.fill_settings import FILL_ENABLE
from ottla.common.config.topic_settings import QUOTED_KEYS
from ottla.common.runtime.posix import PosixFileSystem
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE
from ottla.storage.directory.copy_detection import ORIGINAL_FILE
from ottla.testing.broker_process import Launcher
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.upgrade.versions import NEW, Version, cluster_of, differences, read

STORED: Final = Path(__file__).with_name("stored")
EXPECTED: Final = "expected.json"
ARCHIVED_VALUES: Final = [b"%01000d" % number for number in range(3_000)]
JOURNALED_VALUES: Final = [b"last words %d" % number for number in range(20)]

_SET_BACK: Final = (
    "import runpy, time; now = time.time_ns; time.time_ns = lambda: now() - {}; "
    "runpy.run_module('ottla', run_name='__main__')"
)
"""Runs ``ottla`` with another wall clock. Unlike libfaketime, it needs nothing installed."""


def releases_with(name: str) -> list[str]:
    """Return the releases that have a sample, oldest first."""
    found = (path.parent.name for path in STORED.glob(f"*/{name}.tar.xz"))
    return sorted(found, key=lambda version: [*map(int, version.split("."))])


def archive_settings(folder: Path) -> dict[str, str]:
    return {"archive.location": str(folder / "store"), "log.retention.check.interval.ms": "200"}


def first_local_offset(folder: Path) -> int:
    """Return where the segments of the archived topic begin on the broker's disk."""
    return min(int(each.stem) for each in folder.glob("broker-0/archived-0/*.log"))


def as_saved(state: dict[str, Any], level: int) -> dict[str, Any]:
    """Leave out the last records of a killed cluster, and the settings that a migration adds."""
    added = {key for key, since in ((FILL_ENABLE, 3), (QUOTED_KEYS.key, 8)) if level < since}
    settings = {
        owner: {key: value for key, value in each.items() if key not in added}
        for owner, each in state["settings"].items()
    }
    state = {**state, "settings": settings}
    for part in ("topics", "records", "settings"):
        state[part] = {name: each for name, each in state[part].items() if "journaled" not in name}
    return state


@dataclass(frozen=True, slots=True)
class Sample:
    """An unpacked sample."""

    folder: Path
    expected: dict[str, Any]
    age_ns: int

    @classmethod
    def unpack(cls, release: str, name: str, folder: Path) -> Sample:
        with tarfile.open(STORED / release / f"{name}.tar.xz") as archive:
            archive.extraction_filter = lambda entry, _: entry  # the default depends on Python
            archive.extractall(folder)
        for original in folder.glob(f"*/{ORIGINAL_FILE}"):
            # An upgraded broker keeps its files, so these must not be taken for a copy.
            meta, identity = original.with_name(META_PROPERTIES_FILE), PosixFileSystem().identity
            noted = f"original.file={identity(original)}"
            meta.write_text(re.sub(r"original\.file=.*", noted, meta.read_text()))
        expected = json.loads((folder / EXPECTED).read_text())
        return cls(folder, expected, time.time_ns() - expected["saved_at_ms"] * 1_000_000)

    @property
    def level(self) -> int:
        """The metadata level of the release."""
        return self.expected["level"]

    def cluster(
        self, version: Version = NEW, *, folder: Path | None = None, size: int = 0
    ) -> ClusterProcesses:
        """Return brokers for the sample's directories, or for restored ones in ``folder``."""
        folder = folder or self.folder
        cluster = cluster_of(version, size or len(list(folder.glob("broker-[0-9]"))), folder)
        cluster.launcher = self.launcher(version)
        # The clients of the tests keep the true time.
        cluster.settings |= {"log.message.timestamp.after.max.ms": str(2**62)}
        return cluster

    def lost_in(self, cluster: ClusterProcesses) -> dict[str, Any]:
        """Return how the cluster differs from the saved state."""
        found = as_saved(read(NEW, cluster, self.level), self.level)
        return differences(self.expected["state"], found)

    def launcher(self, version: Version, prelude: str = "") -> Launcher:
        """Return a launcher with the sample's clock, which first runs the code in ``prelude``."""
        return partial(version.launch, start=("-c", prelude + _SET_BACK.format(self.age_ns)))

    def ottla(self, *arguments: object, version: Version = NEW) -> str:
        """Run a command with the sample's clock, and return its output."""
        return version.output_of("-c", _SET_BACK.format(self.age_ns), *arguments)
