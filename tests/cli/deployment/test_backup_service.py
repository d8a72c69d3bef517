"""``install`` succeeds only if backups work, and its advice leads there; with real processes."""

import json
import shutil

import pytest

from ottla.cli.deployment.workstation import Wanted, make_plan
from ottla.cli.failure import CommandError
from ottla.cli.main import run
from tests.cli.deployment.servers import local_servers, plan_directory
from tests.common.runtime.stores.conftest import bucket  # noqa: F401

# ruff: noqa: F811

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]


def plan(*arguments):
    assert run(["server", "plan", "prod", *arguments]) == 0


@pytest.fixture
def server(tmp_path, bucket, monkeypatch):
    monkeypatch.delenv("AWS_SESSION_TOKEN")
    with local_servers(tmp_path, 1) as (made,):
        plan(made.name, "--backups", bucket.url("prod"))
        made.install("--new")
        yield made


def topics(capsys):
    capsys.readouterr()
    assert run(["topic", "list", "--profile", "prod", "--json"]) == 0
    return json.dumps(json.loads(capsys.readouterr().out))


def test_first_backup_exists_after_install_and_a_new_plan_restarts_nothing(server, bucket):
    assert "prod/000001.manifest" in bucket.objects
    process = server.backups
    plan("--new-password")

    server.install()

    assert server.backups is process
    assert server.layout.backup_keys.stat().st_mode & 0o077 == 0


def test_wrong_bucket_leaves_the_present_backups_running(server, bucket):
    process = server.backups
    plan("--backups", bucket.url("prod", bucket="typo"))

    with pytest.raises(CommandError, match="repeat the plan with --backups"):
        server.install()

    assert process.poll() is None
    plan("--backups", bucket.url("other"))
    server.install()
    assert "other/000001.manifest" in bucket.objects


def test_service_that_exits_fails_each_install_with_its_reason(server, bucket):
    bucket.objects["photos/cat.png"] = b""
    plan("--backups", bucket.url("photos"))

    for _ in range(2):
        with pytest.raises(CommandError, match="specify a new or empty directory"):
            server.install()

    plan("--backups", bucket.url("photos/backups"))
    server.install()
    assert "photos/backups/000001.manifest" in bucket.objects


def test_recovered_plan_keeps_the_keys_of_a_server_but_has_none_for_a_new_one(server, bucket):
    shutil.rmtree(plan_directory())
    make_plan(Wanted(name="prod", days=30, recover_from=server.layout.installation.read_bytes()))
    server.install()
    assert server.backups_are_running()
    server.layout.backup_keys.unlink()

    with pytest.raises(CommandError, match="the recovered plan has no keys"):
        server.install()

    plan("--backups", bucket.url("prod"))
    server.install()
    assert "prod/000002.manifest" in bucket.objects


def test_ending_backups_removes_the_service_its_secrets_and_its_reports(server, capsys):
    assert "_ottla_backups" in topics(capsys)
    plan("--backups", "off")

    server.install()

    assert not server.backups_are_running()
    assert not [*(server.root / "etc").rglob("*backup*")]
    assert "_ottla_backups" not in topics(capsys)
