"""A copy of Ottla whose slowest bounds are reached within minutes, and not within hours or days.

Only the numbers differ, so what is bounded here is bounded in the product.
"""

import re
import shutil
from pathlib import Path
from typing import Final

from tests.support.repository import ROOT

SMALL_BOUNDS: Final = {
    "cluster/coordination/coordinator/group_partitions.py:_HASHES_REMEMBERED": 500,
    "cluster/serving/publish/growth.py:PUBLISHERS_REMEMBERED_MAX": 200,
    "common/metrics/history.py:HISTORY_MS": 600_000,
    "common/metrics/producers.py:PUBLISHERS_REMEMBERED_MAX": 200,
    "common/wire/reader.py:_UUIDS_REMEMBERED": 200,
    "coordinator/delivery/history.py:HISTORY_MS": 600_000,
    "model/deleted_topics.py:DELETED_TOPICS_MAX": 1_000,
    "model/limits.py:SMALL_CACHE_BYTES_MAX": 200_000,
}
"""By module and constant."""


def copy_with_small_bounds(directory: Path) -> None:
    """Copy the package into ``directory``, which is meant for ``PYTHONPATH``."""
    package = shutil.copytree(
        ROOT / "ottla", directory / "ottla", ignore=shutil.ignore_patterns("__pycache__")
    )
    for place, value in SMALL_BOUNDS.items():
        module, name = place.split(":")
        source, count = re.subn(
            rf"^{name}: Final = .*$",
            f"{name}: Final = {value}",
            (package / module).read_text(),
            flags=re.MULTILINE,
        )
        assert count == 1, f"{module} has no constant {name}; update SMALL_BOUNDS"
        (package / module).write_text(source)
