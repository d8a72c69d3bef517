"""Each kind of identity gets its token, or the error blames its source instead of the store.

Every identity names a token service on loopback, so that no request goes to a cloud.
"""

import json
import ssl
from http.server import BaseHTTPRequestHandler

import pytest

from ottla.cli.certificates.create import make_certificates
from ottla.common.runtime.bucket_credentials import require_credentials
from ottla.common.runtime.objects import StoreRejectedError, StoreUnavailableError
from ottla.common.runtime.stores import open_blocking_store
from ottla.model.store_location import parse_location
from tests.common.runtime.stores.conftest import use_only
from tests.common.runtime.stores.mock_bucket import SECRET, MockBucket
from tests.common.runtime.stores.test_bucket_failures import ACCOUNT, shown

pytestmark = pytest.mark.slow

KEY = {"AccessKeyId": "issued", "SecretAccessKey": SECRET, "Expiration": "2200-01-01T00:00:00Z"}
TOKEN = {"Token": SECRET, "access_token": "issued", "expires_in": 3600, "expires_on": "7258118400"}
ENTRA = {"AZURE_CLIENT_ID": "a", "AZURE_TENANT_ID": "b", "AZURE_AUTHORITY_HOST": "https://{host}"}
IDENTITIES = {
    "s3 AWS_WEB_IDENTITY_TOKEN_FILE": {
        "AWS_WEB_IDENTITY_TOKEN_FILE": "{file}",
        "AWS_ROLE_ARN": "role",
        "AWS_ENDPOINT_URL_STS": "https://{host}",
    },
    "s3 AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": {
        "AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://{host}/credentials",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "{file}",
    },
    "az AZURE_CLIENT_SECRET": {**ENTRA, "AZURE_CLIENT_SECRET": SECRET},
    "az AZURE_FEDERATED_TOKEN_FILE": {**ENTRA, "AZURE_FEDERATED_TOKEN_FILE": "{file}"},
    "s3 machine": {},
    "gs machine": {},
    "az machine": {},
}
"""By their scheme, and the word that identifies them in a message."""
METADATA_SERVICES = {
    "AWS_METADATA_ENDPOINT": "http://{host}",
    "GCE_METADATA_HOST": "{host}",
    "GCE_METADATA_IP": "{host}",
    "AZURE_MSI_ENDPOINT": "http://{host}/token",
}


class TokenHandler(BaseHTTPRequestHandler):
    def log_message(self, *_arguments):
        pass

    def respond(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, text = self.server.failure or (200, self.token())
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = respond  # noqa: N815

    def token(self):
        if "AssumeRole" in self.path:
            text = "".join(f"<{k}>{v}</{k}>" for k, v in {**KEY, "SessionToken": SECRET}.items())
            for tag in ("Credentials", "AssumeRoleWithWebIdentityResult", "Response"):
                text = f"<{tag}>{text}</{tag}>"
            return text
        return "name" if self.path.endswith(("/api/token", "/")) else json.dumps(KEY | TOKEN)


@pytest.fixture(params=IDENTITIES)
def identity(request, bucket, tmp_path, monkeypatch):
    """A store, its token service, and the word that messages must have."""
    (scheme, word), variables = request.param.split(), IDENTITIES[request.param]
    service = MockBucket()
    service.RequestHandlerClass = TokenHandler
    if "https://{host}" in variables.values():
        make_certificates(tmp_path, brokers=1, hosts=(), clients=(), days=1)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(tmp_path / "broker-0.pem", tmp_path / "broker-0-key.pem")
        service.socket = context.wrap_socket(service.socket, server_side=True)
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    (tmp_path / "token").write_text(SECRET)
    values = {"host": f"127.0.0.1:{service.server_port}", "file": tmp_path / "token"}
    variables = {name: v.format(**values) for name, v in (METADATA_SERVICES | variables).items()}
    use_only({**ACCOUNT, **variables, "HOME": str(tmp_path)}, monkeypatch)
    monkeypatch.delenv("IDENTITY_ENDPOINT", raising=False)
    url = bucket.url(scheme=scheme) + "&credentials=machine" * (word == "machine")
    with service:
        yield open_blocking_store(url), service, word


def test_the_store_gets_the_issued_token(identity, bucket):
    bucket.rule = lambda request: "issued" not in request.headers["Authorization"] and (401, "")
    identity[0].put("a", b"1")
    assert bucket.objects == {"a": b"1"}


@pytest.mark.parametrize("status", [400, 403, 404])
def test_a_rejected_identity_is_named(identity, status):
    store, service, word = identity
    service.failure = (status, SECRET)
    for call in (store.check, lambda: store.get("a")):
        with pytest.raises(StoreRejectedError, match=f"token service.*rejected.*{word}") as raised:
            call()
        assert SECRET not in shown(raised)


def test_an_outage_of_the_token_service_is_transient(identity):
    store, service, _ = identity
    service.failure = (503, "")
    with pytest.raises(StoreUnavailableError, match=r"token service .* is unavailable"):
        store.check()


def test_an_expired_token_is_transient_if_it_will_be_renewed(identity, bucket):
    bucket.failure = (400, "ExpiredToken")
    with pytest.raises(StoreUnavailableError, match="expired before its renewal"):
        identity[0].check()


@pytest.mark.parametrize("identity", ["az AZURE_CLIENT_SECRET"], indirect=True)
def test_an_expired_client_secret_is_named(identity):
    store, service, _ = identity
    text = "AADSTS7000222: secret keys for app 'a' are expired"
    service.failure = (401, json.dumps({"error": "invalid_client", "error_description": text}))
    with pytest.raises(StoreRejectedError, match=r"have expired.*AZURE_CLIENT_SECRET"):
        store.check()


@pytest.mark.parametrize("identity", [each for each in IDENTITIES if "FILE" in each], indirect=True)
def test_a_missing_token_file_is_named(identity, tmp_path):
    store, _, word = identity
    (tmp_path / "token").unlink()
    with pytest.raises(StoreRejectedError, match=f"cannot read the token file.*{word}"):
        store.check()


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (None, "cannot be read .No such file"),
        ('{"type": "external_account"}', "the type external_account, which is not supported"),
        ('{"type": "service_account"}', "incomplete or malformed"),
    ],
)
def test_an_unusable_file_of_google_is_explained(bucket, tmp_path, monkeypatch, content, words):
    host = bucket.endpoint.removeprefix("http://")
    use_only({name: v.format(host=host) for name, v in METADATA_SERVICES.items()}, monkeypatch)
    monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", str(tmp_path / "key.json"))
    if content:
        (tmp_path / "key.json").write_text(content)
    with pytest.raises(StoreRejectedError, match=words):
        open_blocking_store(bucket.url(scheme="gs"))


def test_a_temporary_key_without_its_token_is_named():
    variables = {"AWS_ACCESS_KEY_ID": "ASIA1", "AWS_SECRET_ACCESS_KEY": "a"}
    source = require_credentials(parse_location("s3://ottla"), variables).source
    assert source.endswith("AWS_SESSION_TOKEN (which is empty)")
