"""The advice in the errors of ``ottla server plan`` leads to a working cluster."""

import json
import os
import re

import pytest

from ottla.cli.deployment.backup_plan import OFF
from tests.cli.deployment.servers import plan_directory
from tests.common.runtime.stores.conftest import bucket  # noqa: F401
from tests.integration.advice.server_errors import lose

# ruff: noqa: F811

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(300)]


def test_typos_in_a_first_plan_are_corrected(operator, user, tmp_path):
    a, *_ = operator.servers
    (tmp_path / "file").touch()

    with operator.fails("is not a name for a cluster", "put one such as prod before the servers"):
        operator.run("plan", a.name)
    with operator.fails("commands.py:_hosts", "omit any user and port"):
        operator.plan(f"root@{a.name}:22")
    with operator.fails("there is no plan", "specify only servers to create one"):
        operator.plan(a, "--new-ca", 1)
    operator.sit_at("file")
    with operator.fails("workstation.py:make_plan", "set XDG_CONFIG_HOME to another directory"):
        operator.plan(a)
    operator.sit_at("first")
    operator.found(a)

    operator.arrives(a)


def test_typos_in_a_removal_are_corrected(operator):
    a, b, c, *_ = operator.servers
    operator.plan(a, b)
    a.install("--new")

    with operator.fails("is not a server of", f"specify one of {a.name}, {b.name}"):
        operator.plan("--remove", "typo.example")
    with operator.fails("would be left", "name a new server in the same command"):
        operator.plan("--remove", b)
    operator.plan(c, "--remove", b)
    operator.install(a, c)
    lose(c)
    with operator.fails("both added and removed", "install its join file with --replace"):
        operator.plan(c, "--remove", c)
    c.install("--replace")

    operator.arrives(a, c)


def test_rounds_of_a_new_ca_are_taken_in_order(operator):
    a, *_ = operator.servers
    operator.found(a)

    with operator.fails("must follow round", "use --new-ca 1 first"):
        operator.plan("--new-ca", 2)
    operator.plan("--new-ca", 1)
    with operator.fails("CA is not complete", f"install {plan_directory() / a.name}.join there"):
        operator.plan("--new-ca", 2)
    a.install()
    operator.plan("--new-ca", 2)
    a.install()

    operator.arrives(a)


def test_damaged_plan_is_recovered(operator):
    a, *_ = operator.servers
    operator.found(a)
    file = plan_directory() / "plan.json"
    file.write_text("{")

    with operator.fails("workstation.py:_present_plan $", "remove it and use --recover"):
        operator.plan()
    file.unlink()
    with operator.fails("exists, but  does not", "use --recover if the plan is lost"):
        operator.plan()
    with (
        os.fdopen((ends := os.openpty())[0]),
        os.fdopen(ends[1], "rb") as terminal,
        operator.fails("is a terminal", "redirect it from a server's server.json"),
    ):
        operator.plan("--recover", stdin=terminal)
    with operator.fails("_present_plan the input", "pass a server's /etc/ottla/server.json"):
        operator.plan("--recover", stdin=a.layout.settings.read_bytes())
    operator.plan("--recover", stdin=a.layout.installation.read_bytes())
    a.install()

    operator.arrives(a)


def test_plan_is_recovered_beside_that_of_another_cluster(operator):
    a, b, *_ = operator.servers
    operator.found(a)
    operator.sit_at("second")
    operator.plan(b)

    with operator.fails("is the plan of another cluster", "choose another name"):
        operator.plan("--recover", stdin=a.layout.installation.read_bytes())
    operator.run("plan", "other", "--recover", stdin=a.layout.installation.read_bytes())
    a.install(join=operator.join_file(a, "other"))

    operator.arrives(a, plan="other")


def test_typos_in_the_options_for_backups_are_corrected(operator, user, bucket, monkeypatch):
    a, *_ = operator.servers
    backups = ("--backups", bucket.url("prod"))

    with operator.fails("commands.py:_duration_ms None$", "specify one such as 90s"):
        operator.plan(a, "--backup-every", "often")
    with operator.fails("is out of range", "specify between 1s and 36500d"):
        operator.plan(a, "--backup-every", "0")
    with operator.fails("apply only to a plan with", "add --backups with the URL of a bucket"):
        operator.plan(a, "--backup-every", "90s")
    with operator.fails("is a directory, which", "specify a bucket such as s3://BUCKET/PATH"):
        operator.plan(a, "--backups", "/backups")
    with operator.fails("backup_plan.py:_bucket None$", "s3://"):
        operator.plan(a, "--backups", bucket.url("prod", scheme="s4"))
    with operator.fails("to a key that the servers may keep", "unset it, and set AWS_ACCESS_KEY"):
        operator.plan(a, *backups)
    monkeypatch.delenv("AWS_SESSION_TOKEN")
    user.set_variable("AWS_SECRET_ACCESS_KEY", "key\n")
    with operator.fails("has a line break", "copy its value again"):
        operator.plan(a, *backups)
    user.set_variable("AWS_SECRET_ACCESS_KEY", "key")
    operator.plan(a, *backups, "--backup-every", "90s")
    a.install("--new")

    assert "prod/000001.manifest" in bucket.objects
    operator.arrives(a)


def test_keys_of_azure_and_google_are_completed(operator, user, bucket, monkeypatch, tmp_path):
    """These plans are never installed, because the mock bucket cannot accept their keys."""
    a, *_ = operator.servers
    azure, google = (("--backups", bucket.url("prod", scheme=each)) for each in ("az", "gs"))
    key = tmp_path / "key.json"
    key.write_text(json.dumps({"type": "authorized_user"}))
    user.set_variable("GOOGLE_APPLICATION_CREDENTIALS", str(key))
    monkeypatch.delenv("AZURE_STORAGE_ACCOUNT_NAME")

    with operator.fails("has no account", "set AZURE_STORAGE_ACCOUNT_NAME"):
        operator.plan(a, *azure)
    user.set_variable("AZURE_STORAGE_ACCOUNT_NAME", "tests")
    operator.plan(a, *azure)
    with operator.fails("of a service account", "set only GOOGLE_APPLICATION_CREDENTIALS, to the"):
        operator.plan(*google)
    key.write_text(json.dumps({"type": "service_account"}))
    operator.plan(*google)
    operator.plan("--backups", OFF)
    a.install("--new")

    operator.arrives(a)


def test_backups_that_fail_on_a_server_are_corrected(operator, bucket, monkeypatch):
    a, *_ = operator.servers
    monkeypatch.delenv("AWS_SESSION_TOKEN")
    bucket.objects["photos/cat.png"] = b""
    operator.plan(a, "--backups", bucket.url("prod", bucket="typo"))

    with operator.fails("its backups are unchanged", "repeat the plan with --backups"):
        a.install("--new")
    operator.plan("--backups", bucket.url("photos"))
    with operator.fails("but backups fail", "specify a new or empty directory"):
        a.install()
    operator.sit_at("second")
    operator.plan("--recover", stdin=a.layout.installation.read_bytes())
    a.layout.backup_keys.unlink()
    with operator.fails("the recovered plan has no keys", "repeat the plan with --backups"):
        a.install()
    operator.plan("--backups", bucket.url("prod"))
    a.install()

    assert "prod/000001.manifest" in bucket.objects
    operator.arrives(a)


def test_restored_cluster_gets_its_id_and_a_new_path(operator, user, bucket, monkeypatch):
    a, *_ = operator.servers
    monkeypatch.delenv("AWS_SESSION_TOKEN")
    operator.plan(a, "--backups", bucket.url("prod"))
    a.install("--new")
    a.wipe()
    directory = a.layout.directory(100)
    printed = user.run("restore", bucket.url("prod"), "--node-id", 100, "--log-dir", directory)
    restored = f"--restored={re.search(r'has the id (.{22})', printed)[1]}"

    with operator.fails("is not a cluster id", "copy it from the restore's output"):
        operator.plan("--restored", "prod")
    with operator.fails("before the restore", "add --backups with a new path in the bucket"):
        operator.plan(restored)
    operator.plan(restored, "--backups", bucket.url("restored"))
    a.install()

    assert "restored/000001.manifest" in bucket.objects
    operator.arrives(a)
