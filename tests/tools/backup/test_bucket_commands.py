"""The commands take a bucket as they take a directory, and explain what is wrong with one."""

import json
import signal
import subprocess
import time
from pathlib import Path

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.common.runtime.stores.conftest import bucket  # noqa: F401
from tests.common.runtime.stores.mock_bucket import SECRET
from tests.integration.advice.conftest import user  # noqa: F401
from tests.support.commands import OTTLA
from tests.tools.backup.test_format import SAMPLE

# ruff: noqa: F811

COMMANDS = ["backup create", "backup list", "backup verify", "backup prune --keep 1"]


@pytest.mark.extended
def test_copied_directory_is_a_valid_bucket(bucket, user, tmp_path):
    for path in filter(Path.is_file, Path(SAMPLE.location).rglob("*")):
        bucket.objects[f"shop/{path.relative_to(SAMPLE.location)}"] = path.read_bytes()
    url = bucket.url("shop")

    assert len(json.loads(user.run("backup", "list", url, "--json"))) == 2
    assert "Removed backup 1." in user.run("backup", "prune", url, "--keep=1", "--yes")
    assert user.run("backup", "verify", url) == "Backup 2 is intact.\n"
    assert "from backup 2" in user.run("restore", url, "--data", tmp_path / "new", "--yes")


@pytest.mark.parametrize("command", [*COMMANDS, "restore --topic web"])
def test_wrong_key_is_reported_before_the_cluster_is_asked(bucket, user, command):
    bucket.failure = (403, "InvalidAccessKeyId")
    printed = user.run(*command.split(), bucket.url(), status=1)
    assert "check AWS_ACCESS_KEY_ID" in printed
    assert SECRET not in printed


def test_existing_directory_may_look_like_a_mistyped_url(user, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert "not a supported URL" in user.run("backup", "verify", "az:1", status=2)
    (tmp_path / "az:1").symlink_to(SAMPLE.location)
    assert "Backup 2 is intact." in user.run("backup", "verify", "az:1")


def test_key_in_a_url_is_rejected_and_not_repeated(bucket, user):
    printed = user.run("backup", "list", bucket.url(bucket=f"id:{SECRET}@ottla"), status=2)
    assert "put keys into environment variables" in printed
    assert SECRET not in printed


@pytest.mark.integration
@pytest.mark.slow
def test_ctrl_c_ends_a_backup_whose_store_hangs(bucket, user):
    with BrokerProcess() as source:
        command = [*OTTLA, "backup", "create", bucket.url(), "--bootstrap", source.grpc_address]
        bucket.hangs_at = ".metadata"
        with subprocess.Popen(command) as process:
            while not bucket.is_hanging:
                assert process.poll() is None
                time.sleep(0.01)
            process.send_signal(signal.SIGINT)
            assert process.wait(15) == 130
        bucket.hangs_at = None
        assert "Created backup 1" in user.run(*command[len(OTTLA) :])
    assert not any(SECRET.encode() in content for content in bucket.objects.values())
