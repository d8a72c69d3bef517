"""The files of Java's and librdkafka's clients are understood, and no message repeats a secret."""

import shutil
import ssl
import subprocess

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12

from ottla.common.security.certificates import Authority
from ottla.common.security.passwords import Passwords, credential_for
from ottla.common.security.scram import ScramExchange
from ottla.model.errors import AuthenticationError, InvalidConfigError
from ottla.model.users import ScramMechanism, UserMechanism
from ottla.tools.mirror.kafka.connection import log_in_with_scram
from ottla.tools.mirror.kafka.keystores import read_store
from ottla.tools.mirror.kafka.properties import Login, parse_servers, read_access

AUTHORITY = Authority.create("source", days=1)
CLIENT = AUTHORITY.issue("mirror", days=1)


@pytest.fixture
def read(tmp_path):
    def read_text(text):
        (tmp_path / "client.properties").write_text(text)
        return read_access(tmp_path / "client.properties")

    return read_text


def write_pkcs12(path):
    path.write_bytes(
        pkcs12.serialize_key_and_certificates(
            b"mirror",
            serialization.load_pem_private_key(CLIENT.key, None),
            x509.load_pem_x509_certificate(CLIENT.certificate),
            [x509.load_pem_x509_certificate(AUTHORITY.credential.certificate)],
            serialization.BestAvailableEncryption(b"secret"),
        )
    )
    return path


@pytest.mark.parametrize(
    "login",
    [
        (
            "sasl.mechanism = PLAIN\nsasl.jaas.config=a.b.PlainLoginModule required \\\n"
            """    username="ann" \\\n    password='se\\\\\\\\c"ret;';"""
        ),
        'sasl.mechanisms:plain\nsasl.username=ann\nsasl.password=se\\c"ret;',
    ],
    ids=["java", "librdkafka"],
)
def test_login_is_read(read, login):
    access = read(f"# note\nbootstrap.servers=a\\:1,b:2\nsecurity.protocol=sasl_plaintext\n{login}")

    assert (list(map(str, access.servers)), access.tls) == (["a:1", "b:2"], None)
    assert access.login == Login("PLAIN", "ann", 'se\\c"ret;')
    assert "ret;" not in repr(access)


def test_stores_are_recognised_by_their_content(read, tmp_path):
    inline = " \\\n".join(AUTHORITY.credential.certificate.decode().splitlines())

    access = read(
        f"security.protocol=SSL\nssl.truststore.certificates={inline}\n"
        f"ssl.keystore.location={write_pkcs12(tmp_path / 'own.jks')}\nssl.keystore.password=secret"
    )

    assert len(access.tls.get_ca_certs()) == 1
    assert access.tls.sslobject_class is not ssl.SSLObject  # which verifies no host


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("keytool"), reason="needs Java's keytool")
def test_key_of_a_jks_file_is_read(tmp_path):
    source, path = write_pkcs12(tmp_path / "own.p12"), tmp_path / "own.jks"
    command = (
        "keytool -importkeystore -srcstorepass secret -deststorepass secret -deststoretype JKS"
    )
    subprocess.run([*command.split(), "-srckeystore", source, "-destkeystore", path], check=True)

    store = read_store(path.read_bytes(), "secret", key_password="secret")

    assert store.key.public_key() == x509.load_pem_x509_certificate(CLIENT.certificate).public_key()
    assert store.certificates.startswith(CLIENT.certificate.decode())


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("security.protocol=TLS", "specify one of PLAINTEXT"),
        (
            "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER",
            "not support the SASL mechanism .* or copy with MirrorMaker",
        ),
        ("security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.password=hunter2", "lacks a user"),
        ("security.protocol=SSL\nssl.ca.location=/missing", "cannot read /missing"),
        ("security.protocol=SSL\nssl.key.pem=hunter2", "cannot use ssl.key.pem"),
        ("bootstrap.servers=ann:hunter2@old:9092", "must not contain a user or a password"),
    ],
)
def test_mistake_is_named_without_the_secret(read, text, words):
    with pytest.raises(InvalidConfigError, match=words) as caught:
        read(text)

    assert "hunter2" not in str(caught.value)


def test_file_in_a_code_page_is_rejected_with_its_line(tmp_path):
    (tmp_path / "client.properties").write_text("sasl.username=a\nsasl.password=hasło", "cp1250")

    with pytest.raises(InvalidConfigError, match="line 2 that are not UTF-8"):
        read_access(tmp_path / "client.properties")


def test_address_may_have_a_scheme():
    assert parse_servers("kafka://a:1,b:2/") == parse_servers("SASL_SSL://a:1,SASL_SSL://b:2")


@pytest.mark.parametrize("mechanism", ScramMechanism)
@pytest.mark.parametrize("is_forged", [False, True])
async def test_scram_login_succeeds_unless_the_broker_cannot_prove_itself(mechanism, is_forged):
    credential = credential_for("secret", mechanism)
    if is_forged:
        credential = credential._replace(server_key=b"guessed")
    passwords = Passwords(lambda: {UserMechanism("a=b,c", mechanism): credential})
    broker, error = ScramExchange(passwords, mechanism), None

    async def exchange(message):
        return (await broker.step(message.encode())).decode()

    try:
        await log_in_with_scram(Login(mechanism.title, "a=b,c", "secret"), exchange)
    except AuthenticationError as raised:
        error = raised

    assert (broker.user, error is not None) == ("a=b,c", is_forged)
