"""A bucket's failures are classified, name their cause, and never show a secret.

Every request goes to a mock on loopback, with keys. Missing keys are tested without obstore.
"""

import ssl
import subprocess
import sys
import traceback

import pytest

from ottla.cli.certificates.create import make_certificates
from ottla.common.runtime.bucket_credentials import require_credentials
from ottla.common.runtime.objects import StoreRejectedError, StoreUnavailableError
from ottla.common.runtime.stores import open_blocking_store
from ottla.model.store_location import parse_location
from ottla.testing.ports import HeldPort
from tests.common.runtime.stores.mock_bucket import SECRET, MockBucket

SCHEMES = ["s3", "gs", "az"]
ACCOUNT = {"AZURE_STORAGE_ACCOUNT_NAME": "tests"}


def shown(raised):
    assert raised.value.__context__ is None
    return "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize(
    ("scheme", "environment", "remedy"),
    [
        ("s3", {}, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
        ("s3", {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": ""}, "credentials=machine"),
        ("s3", {"AWS_ROLE_ARN": "a"}, "but AWS_WEB_IDENTITY_TOKEN_FILE is not"),
        ("s3", {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "a"}, "no credentials"),
        ("s3", {"AWS_PROFILE": "work"}, "aws configure export-credentials"),
        ("gs", {"HOME": "/absent"}, "set GOOGLE_APPLICATION_CREDENTIALS"),
        ("az", {"AZURE_STORAGE_CONNECTION_STRING": "a"}, "CONNECTION_STRING is not supported"),
        ("az", {**ACCOUNT, "AZURE_CLIENT_CERTIFICATE_PATH": "a"}, "PATH is not supported"),
        ("az", {"AZURE_STORAGE_ACCOUNT_KEY": "a"}, "set AZURE_STORAGE_ACCOUNT_NAME"),
        ("az", {**ACCOUNT, "AZURE_CLIENT_ID": "a"}, "AZURE_STORAGE_ACCOUNT_KEY"),
    ],
)
def test_missing_credentials_are_rejected(scheme, environment, remedy):
    with pytest.raises(StoreRejectedError, match=remedy):
        require_credentials(parse_location(f"{scheme}://ottla"), environment)


@pytest.mark.parametrize(
    ("location", "variables"),
    [
        ("s3://ottla?credentials=machine", ""),
        ("gs://ottla?credentials=machine", ""),
        ("az://ottla?credentials=machine", ""),
        ("s3://ottla", "AWS_WEB_IDENTITY_TOKEN_FILE AWS_ROLE_ARN"),
        ("s3://ottla", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
        ("az://ottla", "AZURE_CLIENT_ID AZURE_TENANT_ID AZURE_FEDERATED_TOKEN_FILE"),
    ],
)
def test_a_machines_identity_is_accepted_if_it_is_asked_for(location, variables):
    environment = ACCOUNT | dict.fromkeys(variables.split(), "a")
    assert require_credentials(parse_location(location), environment).is_renewed


def test_opening_checks_the_credentials(bucket, monkeypatch):
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    with pytest.raises(StoreRejectedError, match="no credentials for s3://ottla"):
        open_blocking_store(bucket.url())


@pytest.mark.parametrize("scheme", SCHEMES)
def test_opening_makes_no_request(bucket, scheme):
    open_blocking_store(bucket.url(scheme=scheme))
    assert bucket.requests == []


@pytest.mark.parametrize(
    ("scheme", "variable", "value", "message"),
    [
        ("s3", "AWS_ACCESS_KEY_ID", f"{SECRET}\n", "AWS_ACCESS_KEY_ID contains"),
        ("s3", "AWS_ENDPOINT_URL", f"http://id:{SECRET}@127.0.0.1", "not a valid endpoint"),
        ("s3", "AWS_ENDPOINT_URL", "", "not a valid endpoint"),
        ("gs", "GOOGLE_SERVICE_ACCOUNT_KEY", f'"{SECRET}"', "malformed"),
        ("az", "AZURE_STORAGE_ACCOUNT_KEY", SECRET, "malformed"),
    ],
)
def test_a_malformed_variable_is_rejected_at_opening(
    bucket, monkeypatch, *, scheme, variable, value, message
):
    monkeypatch.setenv(variable, value)
    with pytest.raises(StoreRejectedError, match=message) as raised:
        open_blocking_store("s3://ottla" if "ENDPOINT" in variable else bucket.url(scheme=scheme))
    assert SECRET not in shown(raised)


@pytest.mark.parametrize("scheme", SCHEMES)
@pytest.mark.parametrize(
    ("failure", "kind", "message"),
    [
        ((403, "SignatureDoesNotMatch"), StoreRejectedError, "credentials are wrong"),
        ((404, "NoSuchBucket"), StoreRejectedError, "the bucket ottla does not exist"),
        ((404, ""), StoreRejectedError, "check the endpoint"),
        ((400, "AuthorizationHeaderMalformed"), StoreRejectedError, "another region"),
        ((400, "RequestTimeout"), StoreUnavailableError, "HTTP 400 RequestTimeout"),
    ],
)
def test_a_failure_is_classified_and_shows_no_secret(bucket, scheme, failure, kind, message):
    store = open_blocking_store(bucket.url(scheme=scheme))
    bucket.failure = failure
    for call in (store.check, store.list, lambda: store.get("a"), lambda: store.put("a", b"")):
        with pytest.raises(kind, match=message) as raised:
            call()
        assert SECRET not in shown(raised)


@pytest.mark.extended
def test_an_overloaded_store_is_retried_only_briefly(bucket):
    bucket.failure = (503, "SlowDown")
    with pytest.raises(StoreUnavailableError, match="HTTP 503 SlowDown"):
        open_blocking_store(bucket.url()).get("a")
    assert len(bucket.requests) <= 4


def test_a_conflict_with_a_write_in_progress_does_not_count_as_an_existing_object(bucket):
    store = open_blocking_store(bucket.url())
    store.check()
    bucket.failure = (409, "ConditionalRequestConflict")
    with pytest.raises(StoreUnavailableError):
        store.create("a", b"")


def test_nothing_is_written_to_a_bucket_that_does_not_exist(bucket):
    with pytest.raises(StoreRejectedError):
        open_blocking_store(bucket.url(bucket="mistyped")).put("a", b"")
    assert bucket.requests == ["GET"]


def test_the_urls_endpoint_overrides_the_environments(bucket, monkeypatch):
    closed = HeldPort()
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", f"http://127.0.0.1:{closed.port}")
    open_blocking_store(bucket.url()).check()
    with pytest.raises(StoreUnavailableError, match=f":{closed.port}: the connection was refused"):
        open_blocking_store("s3://ottla").check()
    closed.release()


@pytest.mark.extended
def test_https_to_a_plain_server_is_explained(bucket):
    with pytest.raises(StoreRejectedError, match="does not use TLS"):
        open_blocking_store(bucket.url().replace("http:", "https:")).check()


@pytest.mark.extended
def test_a_private_ca_is_trusted_only_if_it_is_named(bucket, tmp_path, monkeypatch):
    make_certificates(tmp_path, brokers=1, hosts=(), clients=(), days=1)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "broker-0.pem", tmp_path / "broker-0-key.pem")
    secured = MockBucket()
    secured.socket = context.wrap_socket(secured.socket, server_side=True)
    url = secured.url().replace("http:", "https:")
    with secured:
        with pytest.raises(StoreRejectedError, match="name its CA in SSL_CERT_FILE"):
            open_blocking_store(url).check()
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
        open_blocking_store(url).check()


@pytest.mark.slow
def test_a_server_that_never_responds_fails_the_check(bucket):
    silent = HeldPort()
    with silent.listener() as listener:
        listener.listen()
        with pytest.raises(StoreUnavailableError, match="did not respond in time"):
            open_blocking_store(f"s3://ottla?endpoint=http://127.0.0.1:{silent.port}").check()
    silent.release()


def test_a_folders_own_object_is_not_listed(bucket):
    bucket.objects |= {"a/": b"", "a/b/": b"", "a/b/c": b""}
    store = open_blocking_store(bucket.url("a"))
    assert (store.children(), store.children("b")) == (["b/"], ["c"])
    assert [each.name for each in store.list("b")] == ["b/c"]


def run(program, *arguments):
    prelude = (
        "import os, sys; from ottla.common.runtime.stores import open_blocking_store as opened\n"
    )
    command = [sys.executable, "-c", prelude + program, *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=50, check=False)


@pytest.mark.extended
def test_without_the_extra_the_error_has_the_command_that_installs_it(bucket):
    ended = run("sys.modules['obstore'] = None; opened(sys.argv[1])", bucket.url())
    assert "pip install '.[buckets]'" in ended.stderr


@pytest.mark.extended
def test_a_fork_works_before_the_first_request_and_fails_at_once_after_it(bucket):
    program = """
store = opened(sys.argv[1])
for name in ("before", "after"):
    if not os.fork():
        store.put(name, b"")
        sys.exit()
    os.wait()
    store.check()
"""
    assert "must not fork" in run(program, bucket.url()).stderr
    assert list(bucket.objects) == ["before"]
