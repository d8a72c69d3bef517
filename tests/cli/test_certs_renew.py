"""Certificates are renewed by one command, before their end and after it."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509

from ottla.cli.main import run
from ottla.common.security.certificates import Authority
from ottla.common.security.tls import peer_credentials

CaptureFixture = pytest.CaptureFixture[str]


def certs(*arguments: str) -> int:
    return run(["certs", *arguments])


def certificate(out: Path, name: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate((out / f"{name}.pem").read_bytes())


def days_left(out: Path, name: str) -> int:
    left = certificate(out, name).not_valid_after_utc - datetime.now(UTC)
    return round(left / timedelta(days=1))


def write(out: Path, authority: Authority) -> None:
    """Write an authority with a certificate for a broker that is good for a year."""
    made = {"ca": authority.credential, "broker-0": authority.issue("broker-0", days=365)}
    for name, credential in made.items():
        (out / f"{name}.pem").write_bytes(credential.certificate)
        (out / f"{name}-key.pem").write_bytes(credential.key)


@pytest.fixture
def ended(tmp_path: Path) -> Path:
    """What was made a year and a day ago: the authority and all others ended on the same day."""
    authority = Authority.create(
        "authority", days=365, now=lambda: datetime.now(UTC) - timedelta(days=366)
    )
    write(tmp_path, authority)
    return tmp_path


def test_authority_outlives_what_it_signs(tmp_path: Path) -> None:
    certs("create", "--out", str(tmp_path), "--days", "5000")

    assert (days_left(tmp_path, "ca"), days_left(tmp_path, "broker-0")) == (15_000, 5_000)


def test_renewed_certificate_is_the_same_with_a_later_end(tmp_path: Path) -> None:
    certs("create", "--out", str(tmp_path), "--host", "a.example", "--days", "20")
    before = certificate(tmp_path, "broker-1")

    assert certs("renew", "--out", str(tmp_path)) == 0

    after = certificate(tmp_path, "broker-1")
    names = x509.SubjectAlternativeName
    assert days_left(tmp_path, "broker-1") == 365
    assert after.public_key() == before.public_key()
    assert after.subject == before.subject
    assert after.extensions.get_extension_for_class(names) == (
        before.extensions.get_extension_for_class(names)
    )


def test_certificates_that_have_ended_are_renewed_with_their_authority(ended: Path) -> None:
    assert certs("renew", "--out", str(ended)) == 0

    assert (days_left(ended, "ca"), days_left(ended, "broker-0")) == (3_650, 365)
    certificate(ended, "broker-0").verify_directly_issued_by(certificate(ended, "ca"))
    peer_credentials(
        certificate=ended / "broker-0.pem", key=ended / "broker-0-key.pem", ca=ended / "ca.pem"
    )


def test_nothing_is_added_to_an_authority_that_has_ended(
    ended: Path, capsys: CaptureFixture
) -> None:
    assert certs("create", "--out", str(ended), "--client", "billing") == 1

    assert f"renew it and its certificates first: ottla certs renew --out {ended}" in (
        capsys.readouterr().err
    )


def test_certificate_that_is_kept_and_has_ended_is_named(
    tmp_path: Path, capsys: CaptureFixture
) -> None:
    long_ago = datetime.now(UTC) - timedelta(days=366)
    authority = Authority.create("authority", days=3_650, now=lambda: long_ago)
    write(tmp_path, authority)

    assert certs("create", "--out", str(tmp_path)) == 0

    assert f"certificate in {tmp_path / 'broker-0.pem'} expired on" in capsys.readouterr().err


def test_certificate_of_another_authority_leaves_all_as_they_were(
    tmp_path: Path, capsys: CaptureFixture
) -> None:
    certs("create", "--out", str(tmp_path), "--days", "20")
    credential = Authority.create("other", days=9).issue("broker-9", days=9)
    (tmp_path / "broker-9.pem").write_bytes(credential.certificate)
    (tmp_path / "broker-9-key.pem").write_bytes(credential.key)

    assert certs("renew", "--out", str(tmp_path)) == 1

    assert "broker-9.pem: the certificate was not issued by this CA" in capsys.readouterr().err
    assert days_left(tmp_path, "broker-0") == 20


def test_without_the_authoritys_key_it_says_what_is_missing(
    tmp_path: Path, capsys: CaptureFixture
) -> None:
    assert certs("renew", "--out", str(tmp_path)) == 1

    assert f"{tmp_path / 'ca-key.pem'} are needed" in capsys.readouterr().err
