"""A backup command gets the metadata, or the advice to upgrade if it could not read it."""

import pytest

from ottla.controller.snapshot import exported_snapshot
from ottla.model.errors import PolicyViolationError
from ottla.model.metadata_levels import LATEST_LEVEL, VERSIONS
from ottla.tools.backup.metadata import decode_metadata
from tests.controller.test_archives import Archiving


@pytest.mark.parametrize("level", [LATEST_LEVEL, LATEST_LEVEL + 1])
def test_snapshot_has_the_level_of_the_cluster(level):
    image = decode_metadata(exported_snapshot(Archiving().machine.state, level)).image

    assert (image.metadata_level, list(image.topics)) == (LATEST_LEVEL, ["web"])


@pytest.mark.parametrize("level", [0, LATEST_LEVEL - 1])
def test_command_below_the_level_of_the_cluster_is_rejected_with_the_version_it_needs(level):
    with pytest.raises(PolicyViolationError, match=f"command to Ottla {VERSIONS[LATEST_LEVEL]}"):
        exported_snapshot(Archiving().machine.state, level)
