"""Each client of a load gets the login of a secured cluster, and nothing for a plain one."""

import argparse

import pytest

from benchmarks.load import logins, programs
from ottla.common.security.certificates import Authority


@pytest.fixture
def login(tmp_path):
    (tmp_path / "ca.pem").write_bytes(Authority.create("test", days=1).credential.certificate)
    return {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(tmp_path / "ca.pem"),
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": "ann",
        "sasl.password": "secret",
    }


def test_login_reaches_a_python_load_through_its_flag(login):
    parser = argparse.ArgumentParser()
    logins.add_flag(parser)

    assert parser.parse_args(programs.flags(logins.as_flag(login))).login == login


@pytest.mark.parametrize("convert", [logins.for_ottla, logins.for_aiokafka, logins.for_java])
def test_plain_cluster_needs_no_settings(convert):
    assert not convert({})


def test_aiokafka_trusts_only_the_authority_of_the_cluster(login):
    assert len(logins.for_aiokafka(login)["ssl_context"].get_ca_certs()) == 1


def test_java_logs_in_with_the_user_and_password(login):
    assert 'required username="ann" password="secret";\n' in logins.for_java(login)
