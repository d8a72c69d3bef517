"""A certificate that others made works on every port, or the broker says why it does not."""

import codecs
import os
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID as Usage

from ottla.broker.certificate_watch import CertificateWatch
from ottla.broker.lifecycle import Broker
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.security.certificate_checks import defects_of, why_untrusted
from ottla.common.security.certificate_files import CertificateFiles
from ottla.common.security.tls import channel_credentials
from ottla.model.errors import InvalidConfigError
from tests.broker.test_certificates import get
from tests.common.security.issuing import issue

ROOT = issue("CN=root")
INTERMEDIATE = issue("CN=intermediate", ROOT, signs=True)
RSA = rsa.generate_private_key(65537, 2048)
VOTERS = {"controller.quorum.voters": "0@127.0.0.1:1,1@127.0.0.1:2,2@127.0.0.1:3"}


def pss(salt_bytes):
    return padding.PSS(padding.MGF1(hashes.SHA256()), salt_bytes)


def configured(
    folder, settings=(), *, issuer=ROOT, trusted=None, chain=(), name="CN=broker-0", **how
):
    key_format = how.pop("key_format", PrivateFormat.PKCS8)
    issued = issue(name, issuer, **{"names": ["127.0.0.1"], **how})
    certificate, key = issued.write(folder, "broker", *chain, key_format=key_format)
    return broker_config(
        {
            "grpc.listen": "127.0.0.1:0",
            "http.listen": "127.0.0.1:0",
            "listeners": "SSL://127.0.0.1:0",
            "log.dir": str(folder / "data"),
            "log.ephemeral": "true",
            "ssl.certificate.location": str(certificate),
            "ssl.key.location": str(key),
            "ssl.ca.location": str((trusted or issuer).write(folder, "ca")[0]),
            **dict(settings),
        }
    )


def defects(config):
    return [each.sentence for each in defects_of(config, machine="machine.example")]


def grpc_connects(tls):
    """Return whether gRPC's own library completes a handshake between two such brokers."""
    files = CertificateFiles(tls)
    with ThreadPoolExecutor(1) as threads:
        server = grpc.server(threads)
        port = server.add_secure_port("127.0.0.1:0", files.of_grpc_server()())
        server.start()
        with (
            grpc.secure_channel(f"127.0.0.1:{port}", files.to_brokers()()) as channel,
            pytest.raises(grpc.RpcError) as failed,
        ):
            channel.unary_unary("/no/method")(b"", timeout=20)
        server.stop(None).wait()
    return failed.value.code() is grpc.StatusCode.UNIMPLEMENTED


@pytest.mark.parametrize(
    ("how", "defect"),
    [
        ({"key": RSA, "key_format": PrivateFormat.TraditionalOpenSSL}, None),
        ({"key_format": PrivateFormat.TraditionalOpenSSL}, None),
        ({"key": ec.generate_private_key(ec.SECP384R1())}, None),
        ({"key": ec.generate_private_key(ec.SECP521R1())}, "it has a key of type P-521"),
        ({"key": ed25519.Ed25519PrivateKey.generate()}, "it has a key of type Ed25519"),
        ({"issuer": issue("CN=a", key=ec.generate_private_key(ec.SECP521R1()))}, None),
        ({"issuer": issue("CN=a", key=ed25519.Ed25519PrivateKey.generate())}, None),
        ({"issuer": issue("CN=a", key=ed448.Ed448PrivateKey.generate())}, "CN=a has a key"),
        ({"issuer": issue("CN=a", key=RSA), "rsa_padding": pss(32)}, None),
        ({"issuer": issue("CN=a", key=RSA), "rsa_padding": pss(200)}, "RSA-PSS"),
        ({"issuer": INTERMEDIATE}, None),
        ({"issuer": INTERMEDIATE, "trusted": ROOT, "chain": [INTERMEDIATE]}, None),
        ({"issuer": INTERMEDIATE, "trusted": ROOT}, "append any intermediate"),
        ({"usages": [Usage.SERVER_AUTH, Usage.CLIENT_AUTH]}, None),
        ({"usages": [Usage.SERVER_AUTH]}, "clientAuth"),
        ({"usages": [Usage.CLIENT_AUTH]}, "serverAuth"),
        ({"names": ["localhost"]}, "does not name 127.0.0.1"),
    ],
)
def test_defect_is_found_exactly_if_brokers_cannot_connect(tmp_path, how, defect):
    config = configured(tmp_path, VOTERS, **how)

    found = defects_of(config, machine="machine.example")

    assert [(defect in each.sentence, each.is_fatal) for each in found] == (
        [(True, True)] if defect else []
    )
    assert grpc_connects(config.tls) == (defect is None)


def test_files_written_on_windows_work_with_both_libraries(tmp_path):
    config = configured(tmp_path, VOTERS)
    for file in (config.tls.certificate, config.tls.key, config.tls.ca):
        file.write_bytes(codecs.BOM_UTF8 + file.read_bytes().replace(b"\n", b"\r\n"))

    assert (defects(config), why_untrusted(config.tls, as_client=True)) == ([], None)
    assert grpc_connects(config.tls)


def test_client_is_told_of_a_key_that_grpc_cannot_use(tmp_path):
    tls = configured(tmp_path, key=ed25519.Ed25519PrivateKey.generate()).tls

    with pytest.raises(InvalidConfigError, match="Ed25519"):
        channel_credentials(ca=tls.ca, certificate=tls.certificate, key=tls.key)


def test_only_brokers_that_show_their_certificate_to_others_need_its_name_and_usage(tmp_path):
    how = {"name": "CN=kafka", "usages": [Usage.SERVER_AUTH]}

    assert defects(configured(tmp_path, trusted=issue("CN=of clients"), **how)) == []
    assert defects(configured(tmp_path, {**VOTERS, "ssl.client.auth": "none"}, **how)) == []
    assert "accept only 'broker-0'" in defects(configured(tmp_path, VOTERS, **how))[0]


@pytest.mark.parametrize(
    ("settings", "missing"),
    [
        ({"grpc.advertised": "A.b.example:1"}, None),
        ({"grpc.advertised": "[0:0::1]:1"}, None),
        ({"grpc.advertised": "a.a.b.example:1"}, "a.a.b.example"),
        ({"grpc.listen": "0.0.0.0:0"}, "machine.example"),
        ({"advertised.listeners": "SSL://b.example:1"}, "b.example"),
        ({"listeners": "SSL://0.0.0.0:0"}, None),
        ({"listeners": "SSL://0.0.0.0:0", **VOTERS}, "machine.example"),
        ({"listeners": "PLAINTEXT://127.0.0.2:0"}, None),
        ({"listeners": "SSL://127.0.0.2:0", "ssl.certificate.hosts.check.enable": "false"}, None),
    ],
)
def test_certificate_must_name_each_host_that_is_advertised_with_tls(tmp_path, settings, missing):
    found = defects(configured(tmp_path, settings, names=["127.0.0.1", "::1", "*.b.example"]))

    assert [f"does not name {missing}," in each for each in found] == [True] * bool(missing)


@pytest.mark.slow
async def test_new_broker_does_not_start_without_its_host_and_an_old_one_is_not_ready(tmp_path):
    for _ in range(2):
        with pytest.raises(InvalidConfigError, match=r"--host 127\.0\.0\.1 --replace broker-0"):
            await Broker(configured(tmp_path, names=["other"])).start()

    for host, readiness in (("127.0.0.1", "200 ok"), ("other", "503 The certificate in")):
        broker = Broker(configured(tmp_path, names=[host]))
        await broker.start()
        try:
            assert (await get(broker, "/readyz")).startswith(readiness)
        finally:
            await broker.stop()


async def test_reload_takes_a_certificate_unless_it_has_a_new_defect(tmp_path):
    config = configured(tmp_path, names=["other"])
    watch = CertificateWatch([], SystemClock(), files=CertificateFiles(config.tls))
    await watch.check(config, machine="machine.example", has_served=True)
    outcomes = []

    for second, host in enumerate(["other", "127.0.0.1", "other"]):
        configured(tmp_path, names=[host])
        os.utime(config.tls.certificate, (second, second))
        outcomes.append((await watch.reload(), watch.why_useless() is None))

    assert outcomes == [(True, False), (True, True), (False, True)]
