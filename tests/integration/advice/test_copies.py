"""Commands say that a topic is a copy, and the doctor's findings end with their causes."""

from uuid import uuid4

import pytest

from ottla.client.blocking import Admin
from tests.support.copies import SOURCE, HandCopy, record_at

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


@pytest.fixture
def copy(user, ottla_broker):
    user.connect_to(ottla_broker.grpc)
    name = f"copy-{uuid4().hex[:8]}"
    with Admin(ottla_broker.grpc) as admin:
        copy = HandCopy(admin, ottla_broker.grpc, name, {"retention.ms": "-1"})
    copy.extend([record_at(5, b"copied", timestamp_ms=1)], 10)
    yield copy
    for each in (name, f"{name}-restored"):
        user.run("topic", "delete", each, "--yes", status=None)


def test_finding_of_a_stopped_partition_ends_when_the_mirror_continues(user, copy):
    words = f"{copy.name} is a copy from {SOURCE}"
    copy.report(17, "the source is unavailable")
    (finding,) = user.findings(words)
    assert "the source is unavailable" in finding["problem"]

    copy.report(17)

    assert user.findings(words) == []
    assert f"from {SOURCE}; it is 7 offsets behind" in user.run("topic", "describe", copy.name)


@pytest.mark.parametrize("options", [(), ("--config", "mirror.source=")])
def test_restored_copy_is_a_copy_unless_the_setting_is_cleared(user, copy, tmp_path, options):
    restored = f"{copy.name}-restored"
    user.run("backup", "create", tmp_path / "backup")

    user.run("restore", tmp_path / "backup", "--topic", copy.name, "--as", restored, *options)

    assert ("read-only" in user.run("topic", "describe", restored)) is not bool(options)
