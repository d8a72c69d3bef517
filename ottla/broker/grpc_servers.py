"""Creates the server of each gRPC listener, with its kind of TLS and its services."""

import socket

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.certified_calls import CertifiedCalls
from ottla.broker.grpc.listeners import GrpcListeners, Server
from ottla.broker.grpc.relay import Relay
from ottla.broker.grpc.server import GrpcServer
from ottla.broker.wiring import BrokerParts, between_brokers
from ottla.cluster.api.services import Services
from ottla.cluster.rpc.follow.port import ReplicationPort
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.listeners import REPLICATION_NAMES, GrpcListener


def grpc_servers(
    config: BrokerConfig, parts: BrokerParts, served: Services, calls: Calls
) -> GrpcListeners:
    """Return the servers, not yet started."""
    files, clock = parts.control.surroundings.certificates, parts.control.surroundings.clock
    relayed = files.with_optional_client("h2") if files.tls.login_suffices else None

    parts.control.guard.admitted = calls.logins.note

    def server(listener: GrpcListener) -> Server:
        if listener.name in REPLICATION_NAMES:
            context = files.of_port(protocols=["h2"]) if listener.is_encrypted else None
            return ReplicationPort(parts.streams, parts.control.guard, context)
        serves_brokers = listener in config.broker_listeners
        tls = relayed if listener.is_encrypted else None
        is_native = listener.is_encrypted and not tls
        vouched = files.connections if is_native and files.tls.client_certificate_required else None
        is_relayed = tls is not None or (calls.memory.budget.is_small and not is_native)
        return GrpcServer(
            served,
            clock,
            calls,
            credentials=files.of_grpc_server() if is_native else None,
            certified=None if vouched is None else CertifiedCalls(vouched),
            relay=Relay(tls, calls.logins, calls.admission.shedding.count) if is_relayed else None,
            between_brokers=between_brokers(parts) if serves_brokers else (),
            listener=listener.name,
            cluster_id=lambda: parts.control.applied.image.cluster_id,
        )

    return GrpcListeners(
        config.served_grpc_listeners, server, machine=socket.gethostname(), watch=calls.logins.run
    )
