"""A plan takes a bucket and its keys once, and rejects what would not give lasting backups."""

import json
import subprocess

import msgspec
import pytest

from ottla.cli.deployment.backup_plan import Backups, variables_for
from ottla.cli.deployment.backup_service import keys_text
from ottla.cli.deployment.join_file import JoinFile, decode, encode
from ottla.cli.deployment.layout import Installation
from ottla.cli.deployment.workstation import Wanted, make_plan
from ottla.cli.failure import CommandError
from ottla.cli.main import run
from tests.cli.deployment.servers import join_file_of, plan_directory
from tests.common.runtime.stores.conftest import use_only

URL = "s3://acme/prod"
KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "very-secret"}
RESTORED = "--restored=" + "a" * 22


@pytest.fixture(autouse=True)
def keys(monkeypatch):
    use_only(KEYS, monkeypatch)


def plan(*arguments):
    assert run(["server", "plan", "prod", *arguments]) == 0
    return join_file_of("a")


def installed(join):
    return encode(Installation(cluster=join.cluster, server_name="a", brokers=1))


def test_plan_without_backups_has_no_secrets_for_them():
    plan("a")

    assert b"backup_secrets" not in (plan_directory() / "a.join").read_bytes()


@pytest.mark.extended
def test_later_plans_keep_the_keys_whatever_the_environment_has(monkeypatch):
    plan("a", "--backups", URL, "--backup-keep", "7d")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "of-another-project")

    join = plan("b", "--backup-every", "5m", "--new-ca", "1")

    assert join.cluster.backups == Backups(location=URL, interval_ms=300_000, keep_ms=604_800_000)
    assert join.backup_secrets.variables == KEYS


def test_keys_are_not_in_the_file_that_everyone_on_a_server_can_read():
    assert b"very-secret" not in installed(plan("a", "--backups", URL))


@pytest.mark.extended
def test_ending_backups_forgets_the_keys():
    plan("a", "--backups", URL)

    assert plan("--backups", "off").cluster.backups is None
    assert "very-secret" not in (plan_directory() / "plan.json").read_text()


def test_recovered_plan_has_the_backups_but_not_their_keys():
    before = plan("a", "--backups", URL)
    (plan_directory() / "plan.json").unlink()

    make_plan(Wanted(name="prod", days=30, recover_from=installed(before)))

    join = join_file_of("a")
    assert (join.cluster.backups, join.backup_secrets.variables) == (before.cluster.backups, None)


@pytest.mark.parametrize(
    ("mistake", "variables", "message", "advised"),
    [
        ("--backups=/backups", {}, "is a directory", f"--backups={URL}"),
        ("--backups=s3:/acme", {}, "not a supported URL", f"--backups={URL}"),
        ("--backups=s3://id:very-secret@acme", {}, "contains a user", f"--backups={URL}"),
        (f"--backups={URL}", {"AWS_ACCESS_KEY_ID": ""}, "no keys", f"--backups={URL}"),
        (f"--backups={URL}", {"AWS_SESSION_TOKEN": "t"}, "would expire", f"--backups={URL}"),
        (f"--backups={URL}", {"AWS_ACCESS_KEY_ID": "a\n"}, "line break", f"--backups={URL}"),
        ("--backups=gs://acme", {}, "set GOOGLE_APP", "--backups=gs://acme?credentials=machine"),
        ("--backup-every=5m", {}, "add --backups", f"--backup-every=5m --backups={URL}"),
        (f"--backups={URL} --backup-keep=0s", {}, "out of range", f"--backups={URL}"),
    ],
)
def test_mistake_changes_nothing_and_its_advice_works(
    monkeypatch, capsys, *, mistake, variables, message, advised
):
    before = plan("a")
    use_only(KEYS | variables, monkeypatch)

    assert run(["server", "plan", "prod", *mistake.split()]) != 0

    printed = capsys.readouterr().err
    assert message in printed
    assert "very-secret" not in printed
    assert join_file_of("a") == before
    use_only(KEYS, monkeypatch)
    assert plan(*advised.split()).cluster.backups is not None


@pytest.mark.parametrize("advised", ["s3://acme/restored", "off"])
def test_restored_cluster_needs_another_location(capsys, advised):
    plan("a", "--backups", URL)

    assert run(["server", "plan", "prod", RESTORED]) == 1

    assert "add --backups with a new path" in capsys.readouterr().err
    assert plan(RESTORED, "--backups", advised).cluster.backups == plan(RESTORED).cluster.backups


def test_key_file_of_google_is_taken_by_its_content(tmp_path):
    key, file = {"type": "service_account", "private_key": "two\nlines"}, tmp_path / "key.json"
    environment = {"GOOGLE_APPLICATION_CREDENTIALS": str(file)}
    with pytest.raises(CommandError, match="JSON key of a service account"):
        variables_for("gs://acme", environment)
    file.write_text(json.dumps(key, indent=2))

    assert json.loads(variables_for("gs://acme", environment)["GOOGLE_SERVICE_ACCOUNT_KEY"]) == key


def test_role_of_the_machine_takes_the_account_but_no_keys():
    account = {"AZURE_STORAGE_ACCOUNT_NAME": "acme"}
    key, url = {"AZURE_STORAGE_ACCOUNT_KEY": "key"}, "az://backups?credentials=machine"
    with pytest.raises(CommandError, match="set AZURE_STORAGE_ACCOUNT_NAME"):
        variables_for(url, key)

    assert variables_for(url, account | key) == account


def test_shell_reads_the_keys_file_unchanged():
    value = "a\\n \"b\" $HOME `c` 'd' \\"
    script = keys_text({"KEY": value}) + 'printf %s "$KEY"'

    assert subprocess.check_output(["sh", "-c", script], text=True) == value


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (URL, "/etc"),
        (URL, f"{URL}\\nUser=root"),
        ("AWS_ACCESS_KEY_ID", "PYTHONPATH"),
        ("very-secret", "a\\nPYTHONPATH=b"),
    ],
)
def test_join_file_with_other_text_for_the_unit_is_rejected(old, new):
    content = msgspec.json.encode(plan("a", "--backups", URL)).replace(old.encode(), new.encode())

    with pytest.raises(CommandError, match="is not valid"):
        decode(content, JoinFile, what="the join file", remedy="")
