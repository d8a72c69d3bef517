"""Finds out whether clients and other brokers would accept a broker's certificate.

Otherwise each of them would find it out in a handshake, and the broker would not notice. Dates are
checked by :mod:`ottla.common.security.expiry`. Everything here reads files, and may wait for the
disk.
"""

import contextlib
import ssl
from collections.abc import Iterator
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID
from msgspec import Struct

from ottla.common.config.brokers.broker_config import BrokerConfig, TlsConfig
from ottla.common.security.chains import chain_of, missing_hosts, why_unusable_by_grpc
from ottla.common.security.identity import BROKER_NAME_PREFIX
from ottla.common.security.peer import common_name_of
from ottla.common.security.tls import client_context, server_context

_NO_CHECK_TIME: Final = 0x200000
"""OpenSSL's flag ``X509_V_FLAG_NO_CHECK_TIME``, which :mod:`ssl` does not name."""

_HANDSHAKE_ROUNDS: Final = 3


class Defect(Struct, frozen=True):
    """A reason for which others reject a certificate."""

    sentence: str
    is_fatal: bool
    """Other brokers reject it, so the broker cannot work for any client."""


def defects_of(config: BrokerConfig, *, machine: str) -> list[Defect]:
    """Return the defects of a broker's certificate; ``machine`` is this one's name for others.

    Raises :exc:`InvalidConfigError` if the files cannot be used at all.
    """
    tls, listeners = config.tls, config.listeners
    assert tls.certificate is not None, "no TLS"
    chain = chain_of(tls.certificate, tls.ca)
    if not chain:
        return []  # in a form that only the TLS libraries read
    is_alone = config.quorum.is_alone(config.node.node_id)
    has_peers = listeners.is_encrypted_between_brokers and not is_alone
    reasons = []
    serves_grpc = any(one.is_encrypted for one in listeners.grpc_listeners)
    if serves_grpc and (reason := why_unusable_by_grpc(chain)):
        reasons.append(f"cannot be used with gRPC: {reason}")
    if _lacks_usage(chain[0], ExtendedKeyUsageOID.SERVER_AUTH):
        reasons.append("lacks the extended key usage serverAuth; issue one that has it")
    if has_peers:
        reasons += _rejections_by_brokers(config, chain[0])
    defects = [Defect(f"the certificate in {tls.certificate} {one}", has_peers) for one in reasons]
    return [*defects, *_host_defects(config, machine=machine, has_peers=has_peers)]


def why_untrusted(tls: TlsConfig, *, as_client: bool = False) -> str | None:
    """Return OpenSSL's reason if the broker's authorities reject its own certificate."""
    assert tls.certificate is not None
    assert tls.key is not None
    assert tls.ca is not None
    server = server_context(
        certificate=tls.certificate, key=tls.key, ca=tls.ca, client_certificate_required=as_client
    )
    client = client_context(certificate=tls.certificate, key=tls.key, ca=tls.ca)
    client.sslobject_class = ssl.SSLObject  # Hosts are checked separately.
    if as_client:
        client.verify_mode = ssl.CERT_NONE
    for context in (server, client):
        context.verify_flags |= _NO_CHECK_TIME
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = client.wrap_bio(back, there), server.wrap_bio(there, back, server_side=True)
    try:
        for end in ends * _HANDSHAKE_ROUNDS:
            with contextlib.suppress(ssl.SSLWantReadError):
                end.do_handshake()
    except ssl.SSLError as error:
        return str(getattr(error, "verify_message", None) or error.reason)
    return None


def _lacks_usage(certificate: x509.Certificate, usage: x509.ObjectIdentifier) -> bool:
    try:
        usages = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    except x509.ExtensionNotFound:
        return False  # then it is valid for all
    return usage not in usages


def _rejections_by_brokers(config: BrokerConfig, certificate: x509.Certificate) -> Iterator[str]:
    tls = config.tls
    is_shown = tls.client_certificate_required
    name = common_name_of(certificate.public_bytes(Encoding.DER))
    expected = f"{BROKER_NAME_PREFIX}{config.node.node_id}"
    instead = "or set ssl.client.auth=none and give the brokers a shared secret"
    if is_shown and name != expected:
        yield (
            f"has the common name {name!r}, and other brokers accept only {expected!r} from this "
            f"one; issue one with that name, {instead}"
        )
    if is_shown and _lacks_usage(certificate, ExtendedKeyUsageOID.CLIENT_AUTH):
        yield (
            "lacks the extended key usage clientAuth, which it needs for calls to other brokers; "
            f"issue one that has it, {instead}"
        )
    elif tls.ca is not None and not _lacks_usage(certificate, ExtendedKeyUsageOID.SERVER_AUTH):
        reason = why_untrusted(tls) or (is_shown and why_untrusted(tls, as_client=True))
        if reason:
            yield (
                f"is rejected by brokers that trust {tls.ca}: {reason}; append any intermediate CA "
                "certificates to it, and add its CA to ssl.ca.location"
            )


def _host_defects(config: BrokerConfig, *, machine: str, has_peers: bool) -> Iterator[Defect]:
    certificate, node_id = config.tls.certificate, config.node.node_id
    assert certificate is not None
    hosts = dict(_client_hosts(config, machine)) if config.tls.checks_hosts else {}
    between_brokers = None
    if has_peers:
        listener, voters = config.listeners.to_brokers, config.quorum.voters
        address = config.quorum.address_of(node_id, listener.advertised or listener.listen)
        between_brokers = machine if address.is_wildcard else address.host
        hosts[between_brokers] = (
            "controller.quorum.voters" if node_id in voters else "grpc.advertised"
        )
    for host in missing_hosts(certificate, hosts):
        is_fatal = host == between_brokers
        remedy = (
            f"issue one that does (ottla certs create --out DIR --host {host} --replace "
            f"{BROKER_NAME_PREFIX}{node_id}), or set {hosts[host]} to a host that it names"
        )
        if not is_fatal:
            remedy += "; if no client verifies hosts, set ssl.certificate.hosts.check.enable=false"
        yield Defect(
            f"the certificate in {certificate} does not name {host}, where "
            f"{'other brokers' if is_fatal else 'clients'} connect to this broker; {remedy}",
            is_fatal,
        )


def _client_hosts(config: BrokerConfig, machine: str) -> Iterator[tuple[str, str]]:
    """Yield each host that clients get for a listener with TLS, and the setting that changes it."""
    for grpc in config.listeners.grpc_listeners:
        address = grpc.advertised or grpc.listen
        if grpc.is_encrypted:
            yield machine if address.is_wildcard else address.host, "grpc.advertised"
    is_alone = config.quorum.is_alone(config.node.node_id)
    for kafka in config.listeners.kafka:
        address = kafka.advertised or kafka.listen
        # A single broker at every address gives each client the address by which it came.
        if kafka.is_encrypted and not (address.is_wildcard and is_alone):
            yield machine if address.is_wildcard else address.host, "advertised.listeners"
