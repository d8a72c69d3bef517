"""The registry's client sends the right credentials, retries what is transient, and is bounded."""

import base64
import socket

import pytest

from ottla.client import (
    IncompatibleSchemaError,
    NoSchemaRegistryError,
    Schema,
    SchemaNotFoundError,
    SchemaRegistry,
    SchemaRegistryAccessError,
    SchemaRegistryError,
    SchemaRegistryUnavailableError,
    SchemaType,
    WrongClusterError,
)
from ottla.client.schemas.errors import UnknownRouteError
from ottla.client.schemas.transport import RESPONSE_BYTES_MAX
from ottla.common.security.tls import server_context
from ottla.model.errors import InvalidConfigError, InvalidRequestError
from tests.client.schemas.fake_registry import ANN, USER, FakeRegistry
from tests.common.security.test_tls import Authority

TEXT = Schema(SchemaType.AVRO, '"string"')


def basic(credentials):
    return f"Basic {base64.b64encode(credentials).decode()}"


async def test_subject_with_special_characters_is_one_segment_of_the_path(fake):
    registry = SchemaRegistry(fake.url)

    schema_id = await registry.register("a/b c?.proto", TEXT)

    found = await registry.version("a/b c?.proto")
    assert (found.id, found.version, found.schema) == (schema_id, 1, TEXT)


async def test_empty_subject_does_not_address_the_whole_registry(fake):
    with pytest.raises(InvalidRequestError):
        await SchemaRegistry(fake.url).set_compatibility("NONE", "")

    assert not fake.requests


async def test_codec_follows_references_and_is_fetched_once(fake):
    fake.add("user", USER)
    reference = {"name": "User", "subject": "user", "version": 1}
    schema_id = fake.add("users", {"type": "array", "items": "User"}, references=[reference])
    registry = SchemaRegistry(fake.url)

    for _ in range(2):
        codec = await registry.codec(schema_id)

    assert codec.decode(b"\2" + ANN[5:] + b"\0") == [{"name": "ann", "age": 30}]
    assert len(fake.requests) == 2


@pytest.mark.parametrize(
    ("status", "document", "kind"),
    [
        (404, {"error_code": 40401, "message": "no"}, SchemaNotFoundError),
        (409, {"error_code": 409, "message": "no"}, IncompatibleSchemaError),
        (401, b"<html>", SchemaRegistryAccessError),
        (403, {"error_code": 40301, "message": "no"}, SchemaRegistryAccessError),
        (422, {"error_code": 42201, "message": "no"}, SchemaRegistryError),
        (404, b"<html>a proxy's page</html>", UnknownRouteError),
        (404, {"error_code": 404, "message": "no such route"}, UnknownRouteError),
        (302, b"", SchemaRegistryError),
        (200, b"<html>", SchemaRegistryError),
        (200, {"other": "service"}, SchemaRegistryError),
    ],
)
async def test_permanent_failure_has_its_class_and_is_not_retried(fake, status, document, kind):
    fake.failure = status, document

    with pytest.raises(SchemaRegistryError) as caught:
        await SchemaRegistry(fake.url).subjects()

    assert (type(caught.value), len(fake.requests)) == (kind, 1)


async def test_oversized_response_is_rejected(fake):
    fake.failure = 200, b" " * (RESPONSE_BYTES_MAX + 1)

    with pytest.raises(SchemaRegistryError, match="exceeds"):
        await SchemaRegistry(fake.url).subjects()


@pytest.mark.parametrize("status", [0, 503])
async def test_transient_failure_moves_on_to_the_next_url(fake, status):
    with FakeRegistry() as broken:
        broken.failure = status, b""

        assert await SchemaRegistry(f"{broken.url},{fake.url}").subjects() == []


async def test_deletion_that_may_have_arrived_is_not_repeated(fake):
    fake.failure = 0, b""

    with pytest.raises(SchemaRegistryUnavailableError):
        await SchemaRegistry(fake.url).delete_version("s", "latest")

    assert len(fake.requests) == 1


async def test_closed_port_is_reported_after_the_connect_timeout():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{closed.getsockname()[1]}"

        with pytest.raises(SchemaRegistryUnavailableError, match="refused"):
            await SchemaRegistry(url, request_timeout_ms=600_000, connect_timeout_ms=1).subjects()


async def test_silent_registry_times_out_without_revealing_the_password():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://ann:secret@127.0.0.1:{silent.getsockname()[1]}"

        with pytest.raises(SchemaRegistryUnavailableError, match="did not respond") as caught:
            await SchemaRegistry(url, request_timeout_ms=30).subjects()

    assert "secret" not in str(caught.value)


@pytest.mark.parametrize(
    "url", ["", "host:8081", "ftp://a", "http://a:secret@h:x", "http://a:sec/ret@h", "http://h/a b"]
)
def test_invalid_url_is_rejected_without_revealing_the_password(url):
    with pytest.raises(InvalidConfigError, match="is not valid") as caught:
        SchemaRegistry(url)

    assert "sec" not in str(caught.value)


async def test_credentials_come_from_the_url_or_the_arguments(fake):
    await SchemaRegistry(fake.url.replace("//", "//ann:p%40ss@")).subjects()
    await SchemaRegistry(fake.url, username="bob", password="x").subjects()
    await SchemaRegistry(fake.url, token=lambda: "abc").subjects()

    sent = [authorization for *_, authorization in fake.requests]
    assert sent == [basic(b"ann:p@ss"), basic(b"bob:x"), "Bearer abc"]


async def test_token_is_renewed_only_after_it_was_rejected(fake):
    registry = SchemaRegistry(fake.url, token=iter(["old", "new"]).__next__)
    await registry.subjects()
    fake.failure = 401, b""
    with pytest.raises(SchemaRegistryAccessError):
        await registry.subjects()
    fake.failure = None

    await registry.subjects()

    assert [each[2] for each in fake.requests] == ["Bearer old", "Bearer old", "Bearer new"]


async def test_registry_of_the_cluster_is_found_again_after_it_has_moved(advertising, fake):
    registry = SchemaRegistry.of_cluster(
        advertising.bootstrap, username="ann", password="x", retry_backoff_ms=1
    )
    with FakeRegistry() as first:
        advertising.schema_registry_url = first.url
        await registry.subjects()
        first.failure, advertising.schema_registry_url = (503, b""), fake.url

        await registry.subjects()

    assert fake.requests[-1] == ("GET", "/subjects", basic(b"ann:x"))


async def test_advertised_registry_of_another_cluster_stores_nothing(advertising, fake):
    advertising.schema_registry_url, fake.cluster_id = fake.url, "other"

    with pytest.raises(WrongClusterError, match=f"advertised address {fake.url}.*fake.*other"):
        await SchemaRegistry.of_cluster(advertising.bootstrap).register("web", TEXT)

    assert not fake.subjects


async def test_cluster_without_a_registry_is_reported(cluster):
    with pytest.raises(NoSchemaRegistryError, match=r"schema\.registry\.listen"):
        await SchemaRegistry.of_cluster(cluster.bootstrap).subjects()


async def test_tls_verifies_the_registry_and_presents_the_client_certificate(tmp_path):
    authority = Authority(tmp_path, "authority")
    certificate, key = authority.issue("registry")
    ca = authority.ca
    tls = server_context(certificate=certificate, key=key, ca=ca, client_certificate_required=True)
    files = {"ssl_certificate_location": certificate, "ssl_key_location": key}
    with FakeRegistry(tls) as secure:
        assert await SchemaRegistry(secure.url, ssl_ca_location=ca, **files).subjects() == []
        with pytest.raises(SchemaRegistryError, match="is not trusted"):
            await SchemaRegistry(secure.url, **files).subjects()
