"""``ottla certs create`` leaves files that a cluster can use, and touches none that is there."""

from pathlib import Path

import pytest

from ottla.cli.connection import Connection
from ottla.cli.main import run
from ottla.cli.server import secure
from ottla.cli.server.options import Sources
from ottla.common.security.chains import missing_hosts
from ottla.common.security.tls import channel_credentials, peer_credentials

CaptureFixture = pytest.CaptureFixture[str]


def create(out: Path, *arguments: str) -> int:
    return run(["certs", "create", "--out", str(out), *arguments])


def contents(directory: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in directory.iterdir()}


def test_every_broker_and_client_has_files_that_go_together(tmp_path: Path) -> None:
    out = tmp_path / "made" / "certs"

    assert create(out, "--brokers", "2") == 0

    names = {file.name for file in out.iterdir()}
    assert names == {
        f"{name}{ending}"
        for name in ("ca", "broker-0", "broker-1", "client")
        for ending in (".pem", "-key.pem")
    }
    for name in ("broker-0", "broker-1", "client"):
        peer_credentials(
            certificate=out / f"{name}.pem", key=out / f"{name}-key.pem", ca=out / "ca.pem"
        )


def test_keys_are_for_their_owners_eyes(tmp_path: Path) -> None:
    create(tmp_path)

    for key in tmp_path.glob("*-key.pem"):
        assert key.stat().st_mode & 0o777 == 0o600


def test_second_run_adds_and_overwrites_nothing(tmp_path: Path, capsys: CaptureFixture) -> None:
    create(tmp_path)
    before = contents(tmp_path)

    assert create(tmp_path, "--brokers", "4", "--client", "billing") == 0

    after = contents(tmp_path)
    assert before.items() <= after.items()
    assert after.keys() - before.keys() == {
        "broker-3.pem", "broker-3-key.pem", "billing.pem", "billing-key.pem"
    }  # fmt: skip
    assert "broker-0.pem already exists and is kept" in capsys.readouterr().err


def test_it_says_what_to_do_next(tmp_path: Path, capsys: CaptureFixture) -> None:
    create(tmp_path)

    advice = capsys.readouterr().out
    assert f"ottla up --brokers 3 --certs {tmp_path}" in advice
    assert f"OTTLA_SSL_CERTIFICATE_LOCATION={tmp_path / 'broker-0.pem'}" in advice


@pytest.mark.parametrize("name", ["ca", "broker-1", "../x", "", "a b", "x" * 65])
def test_name_that_is_no_clients_is_refused(
    tmp_path: Path, capsys: CaptureFixture, name: str
) -> None:
    assert create(tmp_path / "out", "--client", name) == 1
    assert "is not a valid client name" in capsys.readouterr().err
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize("host", ["a.example:7092", "a b", "", "-x", "ä.example"])
def test_host_that_is_none_is_refused(tmp_path: Path, capsys: CaptureFixture, host: str) -> None:
    assert create(tmp_path / "out", "--host", host) == 1
    assert "neither a host name nor an IP address" in capsys.readouterr().err


def test_half_an_authority_is_not_replaced(tmp_path: Path, capsys: CaptureFixture) -> None:
    create(tmp_path)
    (tmp_path / "ca-key.pem").unlink()

    assert create(tmp_path, "--brokers", "4") == 1

    assert "ca.pem exists, but" in capsys.readouterr().err
    assert not (tmp_path / "broker-3.pem").exists()


def test_directory_that_cannot_be_made_is_named(tmp_path: Path, capsys: CaptureFixture) -> None:
    (tmp_path / "file").touch()

    assert create(tmp_path / "file" / "below") == 1
    assert f"cannot write to {tmp_path / 'file'}" in capsys.readouterr().err


def test_one_option_gives_a_client_its_files(tmp_path: Path) -> None:
    create(tmp_path)

    options = Connection(certs=tmp_path).options()

    assert options["ssl_ca_location"] == tmp_path / "ca.pem"
    channel_credentials(
        ca=tmp_path / "ca.pem",
        certificate=tmp_path / "client.pem",
        key=tmp_path / "client-key.pem",
    )
    assert options["ssl_certificate_location"] == tmp_path / "client.pem"
    assert options["ssl_key_location"] == tmp_path / "client-key.pem"


def test_file_that_is_named_outranks_the_directory() -> None:
    options = Connection(certs=Path("certs"), ssl_ca_location=Path("mine.pem")).options()

    assert options["ssl_ca_location"] == Path("mine.pem")


def test_hosts_of_each_broker_are_printed_with_those_that_a_kept_one_lacks(tmp_path, capsys):
    create(tmp_path, "--brokers", "1")
    capsys.readouterr()

    create(tmp_path, "--brokers", "2", "--host", "b.example")

    printed = capsys.readouterr().out
    assert "broker-0\n    lacks b.example; to change that, add --replace broker-0\n" in printed
    assert "b.example, broker-1\n\n" in printed


def test_replace_changes_the_hosts_of_one_certificate_and_nothing_else(tmp_path):
    create(tmp_path, "--host", "old.example")
    before = contents(tmp_path)

    assert create(tmp_path, "--host", "10.0.0.7", "--replace", "broker-1") == 0

    after, file = contents(tmp_path), tmp_path / "broker-1.pem"
    assert [name for name in after if after[name] != before[name]] == [file.name]
    assert missing_hosts(file, ["old.example", "10.0.0.7", "broker-1"]) == ["old.example"]
    peer_credentials(certificate=file, key=tmp_path / "broker-1-key.pem", ca=None)


@pytest.mark.parametrize("name", ["ca", "client", "broker-7", "broker-0-key"])
def test_only_an_existing_broker_can_be_replaced(tmp_path, name):
    create(tmp_path)
    before = contents(tmp_path)

    assert create(tmp_path, "--replace", name) == 1
    assert contents(tmp_path) == before


def test_secure_cluster_gets_certificates_for_each_host_that_it_is_started_at(tmp_path):
    for host in ("10.0.0.1", "10.0.0.2"):
        directory = secure.certificates(None, Sources(None, (), tmp_path), brokers=2, host=host)

    assert missing_hosts(directory / "broker-1.pem", ["10.0.0.1", "10.0.0.2"]) == []
    assert missing_hosts(directory / "broker-1.pem", ["broker-0", "broker-1"]) == ["broker-0"]
