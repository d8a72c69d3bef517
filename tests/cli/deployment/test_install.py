"""``install`` says what is wrong before it starts anything, and founds only on request."""

import json
import shutil
import socket
from pathlib import Path

import msgspec
import pytest

from ottla.cli.deployment import checks
from ottla.cli.deployment.install import print_files
from ottla.cli.deployment.join_file import JoinFile
from ottla.cli.deployment.layout import broker_settings, brokers_that_fit
from ottla.cli.deployment.running import run_server
from ottla.cli.deployment.unit import unit_text
from ottla.cli.failure import CommandError
from ottla.cli.main import run
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.security.expiry import DAY_MS
from ottla.storage.directory.checkpoints import read_meta_properties
from ottla.storage.directory.quorum_voters import read_voters
from tests.cli.deployment.servers import LocalServer, join_file_of, loopback_names
from tests.support.repository import ROOT

GIB = 1 << 30


class StoppedError(Exception):
    pass


class InterruptedServer(LocalServer):
    """Its installation ends where the service would start."""

    def start(self):
        raise StoppedError

    def prepare(self, *flags, **options):
        with pytest.raises(StoppedError):
            self.install(*flags, **options)


def plan(*arguments):
    assert run(["server", "plan", "prod", *arguments]) == 0


@pytest.fixture
def names():
    return loopback_names(2)


@pytest.fixture
def server(tmp_path, names):
    plan(*names, "--brokers", "2")
    return InterruptedServer(tmp_path / "server", names[0])


def assert_rejected(server, message, **options):
    with pytest.raises(CommandError, match=message):
        server.install("--new", **options)
    assert not server.layout.installation.exists()
    assert not list(server.layout.data.glob("broker-*"))


def test_only_the_first_broker_founds_and_all_belong_to_the_cluster(server):
    server.prepare("--new")
    directories, files = [server.layout.directory(each) for each in (100, 101)], PosixFileSystem()

    assert [read_voters(each, file_system=files) for each in directories] == [{100}, None]
    assert {read_meta_properties(files, each).cluster_id for each in directories} == {
        join_file_of(server.name).cluster.cluster_id
    }
    assert server.layout.joining.exists()


@pytest.mark.extended
def test_repeated_installation_keeps_the_data_and_renews_the_certificates(server):
    server.prepare("--new")
    meta, certificate = server.layout.directory(100), server.layout.credential("broker-100")
    before = read_meta_properties(PosixFileSystem(), meta), certificate.read_text()
    plan("--brokers", "1")

    server.prepare("--new")

    assert read_meta_properties(PosixFileSystem(), meta) == before[0]
    assert certificate.read_text() != before[1]
    assert server.layout.installed().brokers == 2


@pytest.mark.extended
def test_founding_continues_after_some_directories_were_created(server):
    server.prepare("--new")
    server.layout.installation.unlink()
    shutil.rmtree(server.layout.directory(100))

    server.prepare("--new")

    assert read_voters(server.layout.directory(100), file_system=PosixFileSystem()) == {100}
    assert server.layout.installed().brokers == 2


def test_first_server_without_new_is_told_to_add_it(server, names):
    with pytest.raises(CommandError, match=f"{names[1]}:7092: Connection refused.* add --new"):
        server.install()
    assert not list(server.layout.data.iterdir())


@pytest.mark.extended
def test_first_round_of_a_new_ca_replaces_only_expired_certificates(server):
    plan("--days", "1")
    server.prepare("--new")
    certificate = server.layout.credential("broker-100")
    before = certificate.read_text()
    plan("--new-ca", "1")

    server.prepare()
    assert certificate.read_text() == before
    assert server.layout.authorities.read_text().count("BEGIN") == 2

    server.clock_ahead_ms = 2 * DAY_MS
    server.prepare()
    assert certificate.read_text() != before


@pytest.mark.extended
def test_keys_are_private_and_the_password_is_not_stored(server):
    server.prepare("--new")

    for file in filter(Path.is_file, server.root.rglob("*")):
        assert join_file_of(server.name).password not in file.read_text()
        assert "PRIVATE KEY" not in file.read_text() or not file.stat().st_mode & 0o027


def test_emptied_server_neither_founds_again_nor_starts(server):
    server.prepare("--new")
    shutil.rmtree(server.layout.data)

    with pytest.raises(CommandError, match="was a server of prod before"):
        server.install("--new")
    with pytest.raises(CommandError, match="broker-100 is missing; mount its disk"):
        run_server(server.layout)


def test_old_plan_founds_no_cluster(server):
    server.clock_ahead_ms = 8 * DAY_MS
    assert_rejected(server, "--new is accepted only for 7 days")


@pytest.mark.extended
def test_older_join_file_is_rejected(server):
    older = join_file_of(server.name)
    plan()
    server.prepare("--new")

    with pytest.raises(CommandError, match="older than the one that is installed"):
        server.install(join=older)


@pytest.mark.extended
def test_data_of_another_cluster_is_left_alone(server, workstation):
    server.prepare("--new")
    before = server.layout.authorities.read_text()
    shutil.rmtree(workstation)
    plan(server.name)

    with pytest.raises(CommandError, match="has the data of another cluster"):
        server.install("--new")
    assert server.layout.authorities.read_text() == before


def test_data_of_a_removed_server_is_left_alone(server):
    server.prepare("--new")
    plan("other.example", "--remove", server.name)
    plan(server.name)

    with pytest.raises(CommandError, match="has the data of another or a removed server"):
        server.install()


def test_broker_that_was_installed_by_hand_is_left_alone(server):
    (server.layout.configuration / "ottla.toml").touch()
    assert_rejected(server, "installed by hand")


def test_file_of_another_server_is_rejected(server, names):
    assert_rejected(server, f"is for {names[1]}, which is .* not this", join=join_file_of(names[1]))


def test_name_that_does_not_resolve_is_reported(server, names):
    server.unknown_names = {names[1]}
    assert_rejected(server, f"{names[1]} does not resolve on {names[0]}; add it to DNS")


@pytest.mark.parametrize("port", [7093, 7292, 8081, 8093, 9092])
def test_taken_port_is_reported(server, port):
    with socket.create_server((server.name, port)):
        assert_rejected(server, f"cannot listen on {server.name}:{port}")


@pytest.mark.parametrize(
    ("ahead_ms", "message"), [(-120_000, "behind the workstation's"), (800 * DAY_MS, "expired on")]
)
def test_wrong_clock_is_reported(server, ahead_ms, message):
    server.clock_ahead_ms = ahead_ms
    assert_rejected(server, message)


def test_clock_may_differ_from_a_peer_by_a_minute():
    checks.check_clock_of_peer("a", "b", -60_000)
    with pytest.raises(CommandError, match=r"clock of a is .* behind that of b"):
        checks.check_clock_of_peer("a", "b", -61_000)


@pytest.mark.extended
def test_slow_disk_is_reported_and_a_far_too_slow_one_is_rejected(server, capsys):
    server.sync_ms = 600
    assert_rejected(server, "too slow for a cluster")

    server.sync_ms = 30
    server.prepare("--new")
    assert "takes 30.0 ms to sync a write; producers wait" in capsys.readouterr().err


def test_print_shows_no_secret_and_changes_nothing(server, capsys):
    join, before = join_file_of(server.name), set(server.root.rglob("*"))

    print_files(join, server)

    printed = capsys.readouterr().out
    assert "ExecStart=" in printed
    assert f"grpc.advertised={server.name}:7093" in printed
    assert join.password not in printed
    assert "PRIVATE KEY" not in printed
    assert set(server.root.rglob("*")) == before


def test_own_settings_add_super_users_but_cannot_name_voters(server):
    server.prepare("--new")
    installed = server.layout.installed()

    server.layout.settings.write_text('super.users = "User:ops"')
    first, second = broker_settings(installed, server.layout)
    assert first["super.users"] == "User:admin;User:CN=ottla-server;User:CN=ottla-backup;User:ops"
    assert (second["brokers.per.machine"], second["authorizer.enable"]) == ("2", "true")

    server.layout.settings.write_text('controller.quorum.voters = "100@a:7092"')
    with pytest.raises(CommandError, match="voters is set by the installation"):
        broker_settings(installed, server.layout)


@pytest.mark.parametrize(
    ("cores", "memory_bytes", "brokers"),
    [(1, GIB // 2, 1), (2, 8 * GIB, 1), (8, 32 * GIB, 6), (8, 4 * GIB, 4), (128, 512 * GIB, 32)],
)
def test_cores_and_memory_limit_the_brokers(cores, memory_bytes, brokers):
    assert brokers_that_fit(cores=cores, memory_bytes=memory_bytes) == brokers


@pytest.mark.extended
def test_new_plan_gives_a_large_server_four_brokers(tmp_path, names):
    plan(*names)
    server = InterruptedServer(tmp_path / "server", names[0])
    server.fitting = 24

    server.prepare("--new")

    assert server.layout.installed().brokers == 4


@pytest.mark.extended
def test_plan_of_an_earlier_release_gives_a_large_server_all_brokers_that_fit(tmp_path, names):
    plan(*names)
    server = InterruptedServer(tmp_path / "server", names[0])
    server.fitting = 6
    content = json.loads(msgspec.json.encode(join_file_of(names[0])))
    del content["cluster"]["fitting_brokers_max"]

    server.prepare("--new", join=msgspec.convert(content, JoinFile))

    assert server.layout.installed().brokers == 6


def test_unit_has_the_limits_of_the_unit_of_one_broker():
    by_hand = (ROOT / "systemd" / "ottla.service").read_text()
    missing = {*by_hand.splitlines()} - {*unit_text().splitlines()}

    assert {line.partition("=")[0] for line in missing if not line.startswith("#")} == {
        "Description",
        "ExecStart",
        "StateDirectory",
        "StateDirectoryMode",
        "TimeoutStopSec",
    }
