"""A profile says how to reach a cluster and as whom, and keeps its secrets from other users."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from ottla.cli.connection import Connection
from ottla.client.profile import Profile, completed, load_profile
from ottla.client.settings import BOOTSTRAP_DEFAULT, ConnectionSettings, read_settings
from ottla.model.errors import InvalidConfigError


def written(directory: Path, text: str, *, mode: int = 0o600, name: str = "prod") -> Path:
    file = directory / "ottla" / f"{name}.toml"
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    file.chmod(mode)
    return file


def loaded(directory: Path, text: str, **environment: str) -> Profile:
    written(directory, text)
    return load_profile("prod", environment={"XDG_CONFIG_HOME": str(directory), **environment})


BILLING = 'bootstrap_servers = "a:1"\nusername = "billing"\npassword = "hunter2"\n'


def test_name_stands_for_a_file_of_the_user(tmp_path: Path) -> None:
    options = loaded(tmp_path, BILLING).options()

    assert options["username"] == "billing"
    assert options["password"] == "hunter2"


def test_files_are_found_beside_the_profile(tmp_path: Path) -> None:
    options = loaded(tmp_path, 'ssl_ca_location = "ca.pem"').options()

    assert options["ssl_ca_location"] == tmp_path / "ottla" / "ca.pem"


@pytest.mark.parametrize("mode", [0o640, 0o604, 0o644, 0o660])
def test_secret_that_others_can_read_is_refused(tmp_path: Path, mode: int) -> None:
    file = written(tmp_path, BILLING, mode=mode)

    with pytest.raises(InvalidConfigError, match="chmod 600") as refusal:
        load_profile(str(file), environment={})
    assert "hunter2" not in str(refusal.value)


def test_profile_without_a_secret_may_be_public(tmp_path: Path) -> None:
    file = written(tmp_path, 'bootstrap_servers = "a:1"', mode=0o644)

    assert load_profile(str(file), environment={}).values == {"bootstrap_servers": "a:1"}


@pytest.mark.parametrize(
    "text", ["password = secret", "password = ['secret']", "pasword = 'secret'"]
)
def test_what_is_wrong_is_said_without_the_secret(tmp_path: Path, text: str) -> None:
    with pytest.raises(InvalidConfigError, match=r"prod\.toml") as refusal:
        loaded(tmp_path, text)
    assert "secret" not in str(refusal.value)


def test_secrets_are_in_no_representation(tmp_path: Path) -> None:
    profile = loaded(tmp_path, BILLING)
    settings = ConnectionSettings(token="secret")

    assert "secret" not in repr(profile) + repr(settings)


def test_environment_outranks_the_file(tmp_path: Path) -> None:
    profile = loaded(tmp_path, BILLING, OTTLA_BOOTSTRAP="b:2", OTTLA_PASSWORD="newer")

    assert profile.values["bootstrap_servers"] == "b:2"
    assert profile.values["password"] == "newer"


def test_another_user_does_not_get_the_password() -> None:
    below = {"username": "ann", "password": "secret"}

    assert completed({"username": "bob"}, below) == {"username": "bob"}
    assert completed({"username": "ann"}, below) == below
    assert completed({"token": "t"}, below) == {"token": "t"}


def test_client_takes_from_its_profile_what_is_not_given(tmp_path: Path) -> None:
    file = written(tmp_path, BILLING)

    settings = read_settings(ConnectionSettings, BOOTSTRAP_DEFAULT, {"profile": str(file)})
    elsewhere = read_settings(ConnectionSettings, "c:3", {"profile": str(file), "username": None})

    assert (settings.bootstrap_servers, settings.username) == ("a:1", "billing")
    assert (elsewhere.bootstrap_servers, elsewhere.username) == ("c:3", "billing")


def test_client_without_a_profile_reads_none() -> None:
    assert "OTTLA_PROFILE" not in os.environ

    assert (
        read_settings(ConnectionSettings, BOOTSTRAP_DEFAULT, {}).bootstrap_servers
        == "127.0.0.1:7092"
    )


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", {"security.protocol": "PLAINTEXT"}),
        ("ssl_ca_location = '/ca.pem'", {"security.protocol": "SSL", "ssl.ca.location": "/ca.pem"}),
        (
            "ssl_ca_location = '/ca.pem'\nusername = 'ann'\npassword = 'secret'",
            {
                "security.protocol": "SASL_SSL",
                "ssl.ca.location": "/ca.pem",
                "sasl.mechanism": "SCRAM-SHA-256",
                "sasl.username": "ann",
                "sasl.password": "secret",
            },
        ),
    ],
)
def test_librdkafka_gets_the_same_in_its_words(
    tmp_path: Path, text: str, expected: dict[str, str]
) -> None:
    profile = loaded(tmp_path, f"kafka_bootstrap_servers = 'a:9'\n{text}")

    assert profile.librdkafka() == {"bootstrap.servers": "a:9", **expected}


def test_librdkafka_asks_for_a_token_when_it_needs_one(tmp_path: Path) -> None:
    profile = loaded(tmp_path, "kafka_bootstrap_servers = 'a:9'\ntoken_location = 'token'")
    token = tmp_path / "ottla" / "token"
    callback = profile.librdkafka()["oauth_cb"]

    token.write_text("first\n")
    assert callback("")[0] == "first"
    token.write_text("second\n")
    assert callback("")[0] == "second"


@pytest.mark.parametrize(
    ("variables", "user", "password"),
    [
        ({"OTTLA_PASSWORD": "variable"}, "ann", "variable"),
        ({"OTTLA_PASSWORD": "variable"}, "billing", "variable"),
        ({"OTTLA_USER": "bob", "OTTLA_PASSWORD": "bob's"}, "ann", None),
        ({"OTTLA_USER": "bob", "OTTLA_PASSWORD": "bob's"}, "billing", "hunter2"),
        ({"OTTLA_TOKEN": "token"}, "billing", "hunter2"),
        ({}, "ann", None),
    ],
)
def test_given_user_gets_the_first_password_that_is_not_another_users(
    tmp_path, variables, user, password
):
    file = written(tmp_path, BILLING)

    values = load_profile(str(file), environment=variables, given={"username": user}).values

    assert (values["username"], values.get("password")) == (user, password)
    assert "token" not in values


def test_command_and_client_take_the_password_variable_beside_a_profile(tmp_path, monkeypatch):
    profile = str(written(tmp_path, BILLING))
    monkeypatch.setenv("OTTLA_PASSWORD", "variable")

    options = {"profile": profile, "username": "ann"}
    assert read_settings(ConnectionSettings, BOOTSTRAP_DEFAULT, options).password == "variable"
    assert Connection(profile=profile, user="ann").options()["password"] == "variable"


@pytest.mark.integration
@pytest.mark.slow
def test_command_without_a_terminal_does_not_take_its_input_for_a_password():
    command = [sys.executable, "-m", "ottla", "--user", "ann", "produce", "orders"]

    done = subprocess.run(
        command,
        input="a record\n",
        capture_output=True,
        text=True,
        start_new_session=True,
        check=False,
    )

    assert done.returncode != 0
    assert "OTTLA_PASSWORD" in done.stderr


def test_given_authority_turns_tls_on_although_the_profile_has_none(tmp_path):
    profile = str(written(tmp_path, 'security_protocol = "PLAINTEXT"'))
    options = {"profile": profile, "ssl_ca_location": "ca.pem"}

    assert read_settings(ConnectionSettings, BOOTSTRAP_DEFAULT, options).uses_tls


@pytest.mark.parametrize("line", [b"password = secret\n", b'password = "secret', b"# \xe9\n"])
def test_syntax_error_names_its_line(tmp_path, line):
    file = written(tmp_path, "")
    file.write_bytes(b'\xef\xbb\xbf# prod\nusername = "ann"\n' + line)

    with pytest.raises(InvalidConfigError, match=r"line 3 (of the profile|that are not UTF-8)"):
        load_profile(str(file), environment={})
