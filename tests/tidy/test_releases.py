"""No release is forgotten in the upgrade tests."""

import re

from ottla import __version__
from tests.upgrade.release import RELEASES, REPOSITORY


def test_every_earlier_release_in_the_changelog_is_in_the_upgrade_tests():
    released = re.findall(r"^## ([\d.]+) ", (REPOSITORY / "CHANGELOG.md").read_text(), re.MULTILINE)

    assert {*released, __version__} == {*(each.version for each in RELEASES), __version__}
