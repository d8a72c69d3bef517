"""Log in by password, token and profile, with every client and every SASL mechanism."""

import asyncio
import json
import tempfile
import time
from pathlib import Path

import confluent_kafka
import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from harness import broker, raises, web_server

from ottla import client
from ottla.client import blocking
from ottla.client.profile import Profile, load_profile
from ottla.model.errors import AuthenticationError

KEY = rsa.generate_private_key(65537, 2048)
KEYS = {"keys": [jwt.algorithms.RSAAlgorithm.to_jwk(KEY.public_key(), as_dict=True) | {"kid": "1"}]}
CLAIMS = {"iss": "provider", "aud": "ottla", "name": "ann", "exp": int(time.time()) + 3600}
TOKEN = jwt.encode(CLAIMS, KEY, "RS256", {"kid": "1"})
SETTINGS = {
    "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
    "authorizer.enable": "true",
    "super.users": "User:ann",
    "grpc.authentication.required": "true",
    "connections.max.reauth.ms": "600000",
    "sasl.oauthbearer.expected.issuer": "provider",
    "sasl.oauthbearer.expected.audience": "ottla",
    "sasl.oauthbearer.sub.claim.name": "name",
}


async def with_asyncio(servers, login):
    async with client.Admin(servers, **login) as admin:
        assert await admin.list_topics() == ["web"]
    async with client.Producer(servers, **login) as producer:
        await producer.send_and_wait("web", b"v")
    async with client.Consumer("web", bootstrap_servers=servers, auto_offset_reset="earliest", **login) as consumer:
        assert (await consumer.getone()).value == b"v"


def without_asyncio(servers, login):
    with blocking.Admin(servers, **login) as admin:
        assert admin.list_topics() == ["web"]
    with blocking.Producer(servers, **login) as producer:
        producer.send_and_wait("web", b"v")
    with blocking.Consumer("web", bootstrap_servers=servers, auto_offset_reset="earliest", **login) as consumer:
        assert consumer.getone().value == b"v"


def write_profile(file, ready, **login):
    values = {"bootstrap_servers": ready["grpc"], "kafka_bootstrap_servers": ready["kafka"]} | login
    file.touch(0o600)
    file.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in values.items()))
    return str(file)


def main(folder, ready):
    servers, password = ready["grpc"], {"username": "ann", "password": "secret"}
    (folder / "token").write_text(TOKEN)
    with blocking.Admin(servers, token=TOKEN) as admin:
        admin.create_topics([client.NewTopic("web", 1, 1)])
        admin.set_password("ann", "secret")
    profile = write_profile(folder / "ann.toml", ready, **password)
    for login in (password, {"token": lambda: TOKEN}, {"token_location": folder / "token"}, {"profile": profile}):
        asyncio.run(with_asyncio(servers, login))
        without_asyncio(servers, login)
    with raises(AuthenticationError), blocking.Admin(servers, username="ann", password="wrong") as admin:
        admin.list_topics()
    loaded = load_profile(profile, environment={})
    assert isinstance(loaded, Profile) and loaded.values["username"] == "ann"
    with blocking.Admin(**loaded.options()) as admin:
        assert admin.list_topics() == ["web"]
    logins = [password | {"sasl_mechanism": m} for m in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")]
    for login in (*logins, {"token_location": "token"}):
        settings = load_profile(write_profile(folder / "kafka.toml", ready, **login)).librdkafka()
        producer = confluent_kafka.Producer(settings)
        producer.poll(0)
        assert "web" in producer.list_topics(timeout=60).topics


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name, web_server(lambda *_: (200, KEYS)) as provider:
        with broker(SETTINGS | {"sasl.oauthbearer.jwks.endpoint.url": provider}) as line:
            main(Path(name), line)
    print("done")
