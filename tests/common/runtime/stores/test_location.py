"""A location is a directory or a bucket's URL, and no error repeats a secret in it."""

from pathlib import Path

import pytest

from ottla.model.errors import InvalidConfigError
from ottla.model.store_location import BucketUrl, parse_location


@pytest.mark.parametrize("text", ["backups", "/mnt/a:b", "./s3:x", "me@host", "a?b"])
def test_anything_but_a_url_is_a_directory(text):
    assert parse_location(text) == Path(text)


def test_a_url_has_a_bucket_a_prefix_and_options():
    url = parse_location("S3://logs/a//b/?region=eu-1&endpoint=http%3A%2F%2F127.0.0.1:9")
    assert url == BucketUrl(
        scheme="s3", bucket="logs", prefix="a/b", region="eu-1", endpoint="http://127.0.0.1:9"
    )
    assert parse_location(str(url)) == url


@pytest.mark.parametrize(
    "text",
    [
        "",
        "s3://",
        "s3:/logs",
        "s3:logs",
        "s3://logs/../a",
        "gs://logs?region=eu",
        "s3://logs?region=a&region=b",
        "s3://logs?endpoint=127.0.0.1",
        "s3://id:SECRET@logs/a",
        "s3://id:SE/CR?ET@logs/a",
        "s3://id:SECRET",
        "s3:/id:SECRET@logs",
        "s3://logs#SECRET",
        "s3://logs/a&key=SECRET",
        "s3://logs?secret_access_key=SECRET",
        "s3://logs?credentials=SECRET",
        "s3://logs?endpoint=http://id:SECRET@127.0.0.1",
        "s3://logs?endpoint=http://id:SECRET%40127.0.0.1",
        "az://logs?sv=2020&sig=SECRET",
        "https://127.0.0.1/logs?sig=SECRET",
    ],
)
def test_an_invalid_url_is_rejected_without_its_secret(text):
    with pytest.raises(InvalidConfigError) as raised:
        parse_location(text)
    assert "SE" not in str(raised.value)
    assert "ET" not in str(raised.value).replace("BUCKET", "")
