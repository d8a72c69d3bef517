"""No release is forgotten in the upgrade tests."""

import re

from ottla import __version__
from tests.checks.upgrade.release import LATEST
from tests.checks.upgrade.samples import STORED, releases_with
from tests.support.repository import ROOT

CHANGELOG = (ROOT / "CHANGELOG.md").read_text()
RELEASED = re.findall(r"^(?:##|\|) ([\d.]+) ", CHANGELOG, re.MULTILINE)
STORED_BYTES_MAX = 2_000_000
"""For one release. Every clone has the samples of all releases, for ever."""


def test_every_earlier_release_in_the_changelog_has_stored_data():
    assert {*RELEASED, __version__} == {*releases_with("one-killed"), __version__}


def test_working_tree_is_tested_beside_the_last_release_with_stored_data():
    assert LATEST.version == releases_with("one-killed")[-1]


def test_stored_data_is_small():
    sizes = {each.name: sum(f.stat().st_size for f in each.iterdir()) for each in STORED.iterdir()}

    assert max(sizes.values()) <= STORED_BYTES_MAX, sizes
