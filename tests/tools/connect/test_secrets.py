"""Secrets are recognised by name, by value and by declaration, and removed from messages."""

import pytest

from ottla.tools.connect.secrets import is_secret, keep_only, put_away, redact


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("connection.url", "jdbc:postgresql://db/shop?user=ann&password=x"),
        ("connection.url", "jdbc:sqlserver://db;user=ann;PWD={x;y}"),
        ("connection.url", "jdbc:oracle:thin:ann/x@db:1521"),
        ("connection.uri", "mongodb://ann:x@db/"),
        ("redis.uri", "redis://:x@cache"),
        ("aws.secret.access.key", "x"),
        ("azure.storage.account.key", "x"),
        ("ssl.keystore.key", "x"),
        ("value.converter.basic.auth.user.info", "ann:x"),
        ("key", '{"private_key": "x"}'),
        ("headers", "Authorization: Bearer abcdefgh"),
        ("database.password", "a${b}c"),
        ("sasl.jaas.config", 'M user="${env:U}" password="x";'),
    ],
)
def test_secret_is_recognised(key, value):
    assert is_secret(key, value)


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("connection.url", "jdbc:postgresql://db:5432/shop?user=ann"),
        ("connection.url", "jdbc:postgresql://db/shop?password=${file:/a:b}"),
        ("database.password", "${directory:/a:b}"),
        ("message.key.columns", "public.a:id"),
        ("transforms.a.type", "org.apache.kafka.connect.transforms.ValueToKey"),
    ],
)
def test_other_settings_are_not_secret(key, value):
    assert not is_secret(key, value)


def test_message_loses_known_secrets_and_credentials_in_addresses():
    text = "login as geheim at amqp://ann:p@ss@mq/ and jdbc:x://db?password=other&a=b failed"
    assert redact(text, ["geheim"]) == (
        "login as [hidden] at amqp://ann:[hidden]@mq/ and jdbc:x://db?password=[hidden]&a=b failed"
    )


def test_key_cannot_name_a_file_outside_of_its_folder(tmp_path):
    put_away("shop", {"../../a.password": "x"}, tmp_path / "secrets")
    assert [file.parent.name for file in tmp_path.rglob("*password")] == ["shop"]
    keep_only("shop", {}, tmp_path / "secrets")
    assert list((tmp_path / "secrets").iterdir()) == []
