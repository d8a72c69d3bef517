"""The configuration of one broker: every setting as a typed value, checked as a whole.

A configuration starts as text by key (:mod:`ottla.common.config.brokers.sources`).
:func:`broker_config` turns it into frozen values, one small class per area, or rejects it with
*all* its problems at once, so that an operator does not need five starts to find five mistakes.

Topic defaults remain text here (:attr:`BrokerConfig.values`).
:func:`~.resolved_settings.resolve_topic_settings` converts them to numbers, together with
each topic's own settings.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.config.addresses import Address, parse_address, parse_addresses, parse_voters
from ottla.common.config.brokers.access_settings import (
    GRPC_LOGIN,
    AccessConfig,
    access_config,
    token_contradictions,
)
from ottla.common.config.brokers.group_settings import (
    GroupsConfig,
    group_contradictions,
    groups_config,
)
from ottla.common.config.brokers.grpc_listeners import Problem, grpc_contradictions, grpc_listeners
from ottla.common.config.brokers.http_api_settings import HttpApiConfig, http_api_config
from ottla.common.config.brokers.inter_broker_settings import (
    SECRET,
    SECRET_LOCATION,
    InterBrokerConfig,
    inter_broker_config,
)
from ottla.common.config.brokers.listeners import (
    AUTO,
    PLAINTEXT,
    REPLICATION,
    REPLICATION_LISTEN,
    SECURITY_PROTOCOLS,
    SSL,
    UNCERTIFIED_REPLICATION,
    GrpcListener,
    KafkaListener,
    ListenerConfig,
    OtherRegistry,
    parse_listeners,
    parse_protocol_map,
)
from ottla.common.config.brokers.registry_settings import (
    REGISTRY_LISTEN,
    RegistryConfig,
    registry_config,
)
from ottla.common.config.brokers.settings import SETTINGS, canonical_pair
from ottla.common.config.brokers.transaction_settings import TransactionsConfig, transactions_config
from ottla.common.config.brokers.values import HIDDEN
from ottla.common.config.topic_settings import INT64_MAX
from ottla.model.errors import InvalidConfigError
from ottla.model.ids import BrokerId
from ottla.model.limits import REPLICAS_FOR_FAILOVER


class BadConfigurationError(Exception):
    """The configuration is not one a broker can run with; ``problems`` are sentences."""

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__("\n".join(problems))
        self.problems = tuple(problems)


class NodeConfig(Struct, frozen=True, kw_only=True):
    """Who this broker is."""

    node_id: BrokerId
    rack: str
    """The broker's rack, or empty if none is set."""
    brokers_per_machine: int = 1
    """How many share its memory and its disk, including this one."""


class QuorumConfig(Struct, frozen=True, kw_only=True):
    """Who keeps the cluster's metadata."""

    voters: Mapping[BrokerId, Address]
    """The founders, by ascending id. Later voters may be listed for their addresses."""
    bootstrap_servers: tuple[Address, ...] = ()
    """Brokers that know the current voters."""
    accepts_copies: bool = False
    """Voters may vote with copies of their directories, whatever those have forgotten."""

    def ids(self, node_id: BrokerId) -> frozenset[BrokerId]:
        """Return the founders in the configuration of broker ``node_id``; none if it only joins."""
        if self.voters or self.bootstrap_servers:
            return frozenset(self.voters)
        return frozenset({node_id})

    def is_alone(self, node_id: BrokerId) -> bool:
        """Return whether broker ``node_id`` is configured as the only founder."""
        return self.ids(node_id) == {node_id}

    def address_of(self, broker_id: BrokerId, registered: Address) -> Address:
        """Return where other brokers connect to ``broker_id``, whose clients use ``registered``.

        A voter's address is one that brokers reach; clients may get another one, as where the
        brokers are in containers and the clients are not.
        """
        return self.voters.get(broker_id, registered)


class ReplicationConfig(Struct, frozen=True, kw_only=True):
    """How long brokers wait for each other, and who leads."""

    session_timeout_ms: int
    replica_lag_time_max_ms: int
    balances_leaders: bool
    """Preferred leaders lead again by themselves."""
    balance_check_interval_ms: int


class ConnectionLimits(Struct, frozen=True, kw_only=True):
    """What connections of Kafka's protocol may take."""

    idle_max_ms: int | None
    """The longest time that a connection may be idle, or ``None`` for no limit."""
    connections_max: int
    connections_per_ip_max: int
    request_bytes_max: int
    queued_bytes_max: int | None
    """The most queued bytes of all connections together, or ``None`` for no limit."""
    fetch_bytes_max: int
    """The most bytes in one fetch response."""


class QuotaConfig(Struct, frozen=True, kw_only=True):
    """The period over which the rates of clients are kept."""

    window_count: int
    window_ms: int


class TlsConfig(Struct, frozen=True, kw_only=True):
    """PEM files; nothing here has been read yet (:mod:`ottla.common.security.tls` does)."""

    certificate: Path | None
    key: Path | None
    ca: Path | None
    client_certificate_required: bool
    """Whether clients must present a certificate (mutual TLS)."""
    login_suffices: bool = False
    """A gRPC client may log in instead of showing the required certificate."""
    checks_hosts: bool = True
    """The certificate must name the hosts that are advertised to clients."""

    @property
    def enabled(self) -> bool:
        """Whether gRPC is served over TLS."""
        return self.certificate is not None


class TopicDefaults(Struct, frozen=True, kw_only=True):
    """The defaults for a new topic that has no values of its own."""

    auto_create: bool
    num_partitions: int
    replication_factor: int


class StorageConfig(Struct, frozen=True, kw_only=True):
    """Where the data is, and how often it is maintained."""

    log_dir: Path
    ephemeral: bool
    """Whether the data is ephemeral, so that nothing is synced."""

    reserve_bytes: int
    """The disk space that producers cannot use, which is kept for the work that makes room."""
    disk_timeout_ms: int
    retention_check_interval_ms: int
    clock_jump_delay_ms: int
    verification_interval_ms: int
    """The interval between verifications, or 0 for none."""
    verification_bytes_per_second: int
    checkpoint_interval_ms: int


class DiagnosticsConfig(Struct, frozen=True, kw_only=True):
    """What the broker writes about itself to standard error."""

    level: str
    """The log level: ``debug``, ``info``, ``warning`` or ``error``."""
    format: str
    """The log format: ``text`` or ``json``."""


class BrokerConfig(Struct, frozen=True, kw_only=True):
    """All settings of one broker."""

    node: NodeConfig
    quorum: QuorumConfig
    replication: ReplicationConfig
    listeners: ListenerConfig
    http_api: HttpApiConfig
    registry: RegistryConfig
    connections: ConnectionLimits
    quotas: QuotaConfig
    tls: TlsConfig
    access: AccessConfig
    inter_broker: InterBrokerConfig
    topics: TopicDefaults
    groups: GroupsConfig
    transactions: TransactionsConfig
    scheduled_records_max: int
    storage: StorageConfig
    diagnostics: DiagnosticsConfig
    values: Mapping[str, str]
    """What was set, by key in canonical form; a key that is missing has its default. This is the
    ``broker_configs`` of :func:`~.resolved_settings.resolve_topic_settings`. Secrets are
    hidden here."""

    @property
    def restricts_clients(self) -> bool:
        """Whether there are rules, or any listener asks for a login or a certificate.

        Calls between brokers then need a broker's certificate or the brokers' secret.
        """
        return (
            self.access.is_enforced
            or bool(self.access.grpc_requires_user)
            or self.tls.client_certificate_required
            or any(listener.has_sasl for listener in self.listeners.kafka)
        )

    @property
    def lacks_broker_credentials(self) -> bool:
        """Whether brokers with these settings would reject each other's calls."""
        return (
            self.restricts_clients
            and not self.inter_broker.has_secret
            and not self.checks_certificates(self.listeners.to_brokers)
        )

    @property
    def broker_listeners(self) -> tuple[GrpcListener, ...]:
        """The listeners that serve calls between brokers.

        These are the configured ones and, for a voter, the one that has its address in
        ``controller.quorum.voters``.
        """
        listeners = self.listeners
        names = {listeners.to_brokers.name, *listeners.inter_broker_others}
        if (voter := self.quorum.voters.get(self.node.node_id)) is not None:
            every = listeners.grpc_listeners
            found = [one for one in every if voter in (one.advertised, one.listen)] or [
                one for one in every if one.listen.port == voter.port
            ]
            if not any(one.name in names for one in found):
                names.update(one.name for one in found)
        return tuple(one for one in listeners.grpc_listeners if one.name in names)

    @property
    def served_grpc_listeners(self) -> tuple[GrpcListener, ...]:
        """The configured gRPC listeners, then that for replication, with the brokers' TLS."""
        listeners = self.listeners
        if listeners.replication is None:
            return listeners.grpc_listeners
        is_certified = self.checks_certificates(listeners.to_brokers)
        replication = GrpcListener(
            name=REPLICATION if is_certified else UNCERTIFIED_REPLICATION,
            listen=listeners.replication,
            is_encrypted=listeners.is_encrypted_between_brokers,
        )
        return (*listeners.grpc_listeners, replication)

    def checks_certificates(self, listener: GrpcListener) -> bool:
        """Return whether ``listener`` serves calls between brokers only with a certificate."""
        return listener.is_encrypted and self.tls.client_certificate_required


def broker_config(
    values: Mapping[str, str],
    *,
    origins: Mapping[str, str] | None = None,
    default_log_dir: Path | None = None,
) -> BrokerConfig:
    """Check ``values`` and return them typed.

    ``origins`` has the place of each key, for the messages (``ottla.toml:3``).
    ``default_log_dir`` is the directory of all brokers' data, in which ``broker-<node.id>`` is used
    if ``log.dir`` is not set.

    Raises :exc:`BadConfigurationError` with every problem that there is.
    """
    origins = origins or {}
    problems: list[str] = []
    canonical: dict[str, str] = {}
    for key, text in values.items():
        try:
            known, value = canonical_pair(key, text)
        except InvalidConfigError as error:
            problems.append(f"{error}{_found(key, origins)}")
        else:
            canonical[known] = value
    _derive_listeners(canonical)
    _replicate_on_voters(canonical)
    # A setting that was refused counts as not set below, so that it is reported once.
    reader = _Reader(canonical)
    if default_log_dir is None and not reader.text("log.dir"):
        problems.append("log.dir is not set: set it to the broker's data directory")
    config = _assemble(reader, default_log_dir or Path())
    problems.extend(
        f"{problem.sentence}{_found(problem.key, origins)}"
        for problem in _contradictions(config, reader)
    )
    if problems:
        raise BadConfigurationError(problems)
    return config


def _derive_listeners(canonical: dict[str, str]) -> None:
    """Write the listeners that are not set: at ``listen.host``, and as protected as gRPC."""
    name = SSL if canonical.get("ssl.certificate.location") else PLAINTEXT
    if canonical.get(GRPC_LOGIN) == "true":
        name = f"SASL_{name}"
    kafka = parse_listeners(SETTINGS["listeners"].default)[PLAINTEXT]
    if (host := canonical.get("listen.host")) is not None:
        kafka = kafka._replace(host=host)
        for key in ("grpc.listen", "http.listen"):
            canonical.setdefault(key, str(parse_address(SETTINGS[key].default)._replace(host=host)))
    if host is not None or name != PLAINTEXT:
        canonical.setdefault("listeners", f"{name}://{kafka}")


def _replicate_on_voters(canonical: dict[str, str]) -> None:
    """Give new topics three replicas by default, if the cluster has the voters for them."""
    if len(_Reader(canonical).voters("controller.quorum.voters")) >= REPLICAS_FOR_FAILOVER:
        canonical.setdefault("default.replication.factor", str(REPLICAS_FOR_FAILOVER))


def catch_up_rate(values: Mapping[str, str]) -> int | None:
    """Return how many bytes a second to copy of what is not in sync; ``None``: any number.

    It can be changed while a broker runs, so it is looked up in the values in force each time.
    """
    return _rate(values, "follower.replication.throttled.rate")


def sending_rate(values: Mapping[str, str]) -> int | None:
    """Return how many bytes a second others may copy from here, as :func:`catch_up_rate`."""
    return _rate(values, "leader.replication.throttled.rate")


def _rate(values: Mapping[str, str], key: str) -> int | None:
    rate = int(values.get(key, SETTINGS[key].default))
    return None if rate == INT64_MAX else rate


class _Reader:
    """Canonical text by key, read as what it stands for."""

    def __init__(self, canonical: Mapping[str, str]) -> None:
        self.canonical = canonical

    def text(self, key: str) -> str:
        return self.canonical.get(key, SETTINGS[key].default)

    def number(self, key: str) -> int:
        return int(self.text(key))

    def limit(self, key: str) -> int | None:
        number = self.number(key)
        return None if number < 0 else number

    def flag(self, key: str) -> bool:
        return self.text(key) == "true"

    def path(self, key: str) -> Path | None:
        text = self.text(key)
        return Path(text).expanduser() if text else None

    def voters(self, key: str) -> dict[BrokerId, Address]:
        text = self.text(key)
        if not text:
            return {}
        return {BrokerId(node_id): address for node_id, address in parse_voters(text).items()}

    def address(self, key: str) -> Address | None:
        text = self.text(key)
        return parse_address(text) if text else None


def _listeners(reader: _Reader) -> ListenerConfig:
    http = reader.address("http.listen")
    assert http is not None
    between_brokers = _names(reader.text("grpc.inter.broker.listener").upper()) or ("",)
    return ListenerConfig(
        grpc_listeners=grpc_listeners(reader.text),
        inter_broker=between_brokers[0],
        inter_broker_others=between_brokers[1:],
        replication=reader.address(REPLICATION_LISTEN),
        http=http,
        kafka=_kafka_listeners(reader),
        http_requires_tls=reader.flag("http.tls.required"),
        console_enabled=reader.flag("http.console.enable"),
        metrics_targets=_names(reader.text("http.metrics.targets")),
        console_hosts=_names(reader.text("http.console.hosts")),
        console_cluster_name=reader.text("http.console.cluster.name"),
        connect_worker=reader.text("http.console.connect.worker"),
        console_registry=_console_registry(reader),
    )


def _assemble(reader: _Reader, default_log_dir: Path) -> BrokerConfig:
    listeners = _listeners(reader)
    node_id = reader.number("node.id")
    return BrokerConfig(
        node=NodeConfig(
            node_id=BrokerId(node_id),
            rack=reader.text("broker.rack"),
            brokers_per_machine=reader.number("brokers.per.machine"),
        ),
        quorum=QuorumConfig(
            voters=reader.voters("controller.quorum.voters"),
            bootstrap_servers=parse_addresses(reader.text("controller.quorum.bootstrap.servers")),
            accepts_copies=reader.flag("controller.quorum.copies.enable"),
        ),
        replication=ReplicationConfig(
            session_timeout_ms=reader.number("broker.session.timeout.ms"),
            replica_lag_time_max_ms=reader.number("replica.lag.time.max.ms"),
            balances_leaders=reader.flag("auto.leader.rebalance.enable"),
            balance_check_interval_ms=1_000
            * reader.number("leader.imbalance.check.interval.seconds"),
        ),
        listeners=listeners,
        registry=registry_config(reader.text, listeners),
        http_api=http_api_config(reader.text, listeners.http),
        connections=ConnectionLimits(
            idle_max_ms=reader.limit("connections.max.idle.ms"),
            connections_max=reader.number("max.connections"),
            connections_per_ip_max=reader.number("max.connections.per.ip"),
            request_bytes_max=reader.number("socket.request.max.bytes"),
            queued_bytes_max=reader.limit("queued.max.request.bytes"),
            fetch_bytes_max=reader.number("fetch.max.bytes"),
        ),
        quotas=QuotaConfig(
            window_count=reader.number("quota.window.num"),
            window_ms=1_000 * reader.number("quota.window.size.seconds"),
        ),
        tls=_tls(reader),
        access=access_config(reader.flag, reader.text, reader.number),
        inter_broker=inter_broker_config(reader.text, reader.path),
        topics=TopicDefaults(
            auto_create=reader.flag("auto.create.topics.enable"),
            num_partitions=reader.number("num.partitions"),
            replication_factor=reader.number("default.replication.factor"),
        ),
        groups=groups_config(reader.number, reader.text),
        transactions=transactions_config(reader.number),
        scheduled_records_max=reader.number("scheduled.records.max"),
        storage=_storage(reader, default_log_dir / f"broker-{node_id}"),
        diagnostics=DiagnosticsConfig(
            level=reader.text("diagnostics.level"), format=reader.text("diagnostics.format")
        ),
        values=_without_secrets(reader.canonical),
    )


def _storage(reader: _Reader, default_log_dir: Path) -> StorageConfig:
    return StorageConfig(
        log_dir=reader.path("log.dir") or default_log_dir,
        ephemeral=reader.flag("log.ephemeral"),
        reserve_bytes=reader.number("log.disk.reserve.bytes"),
        disk_timeout_ms=reader.number("log.disk.timeout.ms"),
        retention_check_interval_ms=reader.number("log.retention.check.interval.ms"),
        clock_jump_delay_ms=reader.number("clock.jump.delay.ms"),
        verification_interval_ms=reader.number("log.verification.interval.ms"),
        verification_bytes_per_second=reader.number("log.verification.max.bytes.per.second"),
        checkpoint_interval_ms=reader.number("log.flush.offset.checkpoint.interval.ms"),
    )


def _without_secrets(values: Mapping[str, str]) -> dict[str, str]:
    return {key: HIDDEN if SETTINGS[key].is_secret else text for key, text in values.items()}


def _names(text: str) -> tuple[str, ...]:
    return tuple(name for each in text.split(",") if (name := each.strip()))


def _console_registry(reader: _Reader) -> OtherRegistry | None:
    url = reader.text("http.console.schema.registry.url")
    ca = reader.path("http.console.schema.registry.ssl.ca.location")
    return OtherRegistry(url, ca) if url else None


def _kafka_listeners(reader: _Reader) -> tuple[KafkaListener, ...]:
    text = reader.text("listeners")
    advertised = parse_listeners(reader.text("advertised.listeners"))
    protocols = _protocols(reader)
    return tuple(
        KafkaListener(
            name=name,
            listen=address,
            security_protocol=protocols.get(name, PLAINTEXT),
            advertised=advertised.get(name),
        )
        for name, address in parse_listeners(text).items()
    )


def _protocols(reader: _Reader) -> dict[str, str]:
    named = {protocol: protocol for protocol in SECURITY_PROTOCOLS}
    automatic = SSL if reader.text("ssl.certificate.location") else PLAINTEXT
    given = parse_protocol_map(reader.text("listener.security.protocol.map"))
    return named | {
        name: automatic if protocol == AUTO else protocol for name, protocol in given.items()
    }


def _tls(reader: _Reader) -> TlsConfig:
    client_auth = reader.text("ssl.client.auth")
    if not client_auth and reader.text("ssl.ca.location"):
        # Where Kafka's clients get in by a login over TLS, gRPC's do too.
        has_logins = any(one.has_sasl and one.is_encrypted for one in _kafka_listeners(reader))
        client_auth = "unless-login" if has_logins else "required"
    return TlsConfig(
        certificate=reader.path("ssl.certificate.location"),
        key=reader.path("ssl.key.location"),
        ca=reader.path("ssl.ca.location"),
        client_certificate_required=client_auth in ("required", "unless-login"),
        login_suffices=client_auth == "unless-login",
        checks_hosts=reader.flag("ssl.certificate.hosts.check.enable"),
    )


_VOTERS: Final = (0, 1, 3, 5)
"""0: not set. Two voters survive no more losses than one does, four no more than three."""


def _contradictions(config: BrokerConfig, reader: _Reader) -> Iterator[Problem]:
    """Say which settings are fine alone and not together."""
    listeners = config.listeners
    yield from _tls_contradictions(config.tls)
    yield from token_contradictions(config.access.tokens)
    if listeners.http_requires_tls and not config.tls.enabled:
        yield Problem(
            "http.tls.required",
            "http.tls.required needs ssl.certificate.location and ssl.key.location",
        )
    yield from _listener_contradictions(config, reader)
    for key, sentence in group_contradictions(config.groups.coordinator):
        yield Problem(key, sentence)
    yield from grpc_contradictions(listeners, reader.text)
    if config.inter_broker.secrets and config.inter_broker.secret_file is not None:
        yield Problem(SECRET, f"{SECRET} and {SECRET_LOCATION} are both set: remove one of them")
    if len(config.quorum.voters) not in _VOTERS:
        yield Problem(
            "controller.quorum.voters",
            f"controller.quorum.voters cannot have {len(config.quorum.voters)} voters: specify 1, "
            "3 or 5; further brokers join the cluster without voting",
        )
    replicas, needed = config.topics.replication_factor, reader.number("min.insync.replicas")
    if needed > replicas:
        yield Problem(
            "min.insync.replicas",
            f"min.insync.replicas cannot be '{needed}' while default.replication.factor is "
            f"{replicas}: every write with acks=all would be rejected",
        )


def _tls_contradictions(tls: TlsConfig) -> Iterator[Problem]:
    if tls.certificate is not None and tls.key is None:
        yield Problem(
            "ssl.certificate.location",
            "ssl.certificate.location is set and ssl.key.location is not: a certificate needs "
            "its private key",
        )
    if tls.key is not None and tls.certificate is None:
        yield Problem(
            "ssl.key.location",
            "ssl.key.location is set and ssl.certificate.location is not: a private key needs "
            "its certificate",
        )
    if tls.ca is not None and tls.certificate is None and tls.key is None:
        yield Problem(
            "ssl.ca.location",
            "ssl.ca.location is set and ssl.certificate.location is not: without a certificate and "
            "its key the broker would serve in plaintext",
        )
    elif tls.client_certificate_required and not (tls.enabled and tls.ca is not None):
        yield Problem(
            "ssl.client.auth",
            f"ssl.client.auth cannot be '{'unless-login' if tls.login_suffices else 'required'}' "
            "without ssl.certificate.location, ssl.key.location and ssl.ca.location",
        )


def _listener_contradictions(config: BrokerConfig, reader: _Reader) -> Iterator[Problem]:
    listeners, protocols = config.listeners.kafka, _protocols(reader)
    taken = {listener.listen: "grpc.listen" for listener in config.listeners.grpc_listeners}
    taken[config.listeners.http] = "http.listen"
    for key, listen in (
        (REGISTRY_LISTEN, config.registry.listen),
        (REPLICATION_LISTEN, config.listeners.replication),
    ):
        if listen and listen.port and (other := taken.setdefault(listen, key)) != key:
            sentence = f"{key} and {other} cannot both be '{listen}': give one of them another port"
            yield Problem(key, sentence)
    for listener in listeners:
        if listener.name not in protocols:
            yield Problem(
                "listeners",
                f"listeners has '{listener.name}', which has no protocol in "
                f"listener.security.protocol.map: add {listener.name}:PLAINTEXT, or use another "
                f"of {', '.join(SECURITY_PROTOCOLS)}",
            )
        if listener.is_encrypted and not config.tls.enabled:
            yield Problem(
                "listeners",
                f"listeners has '{listener}', which uses SSL: that needs ssl.certificate.location "
                "and ssl.key.location",
            )
        if listener.listen.port and listener.listen in taken:
            yield Problem(
                "listeners",
                f"listeners and {taken[listener.listen]} cannot both have '{listener.listen}': "
                "give one of them another port",
            )
        taken[listener.listen] = f"its {listener.name}"
    names = {listener.name for listener in listeners}
    for name, address in parse_listeners(reader.text("advertised.listeners")).items():
        if name not in names:
            yield Problem(
                "advertised.listeners",
                f"advertised.listeners has '{name}', which is not in listeners "
                f"({', '.join(sorted(names)) or 'which is empty'})",
            )
        if address.is_wildcard or not address.port:
            yield Problem(
                "advertised.listeners",
                f"advertised.listeners cannot have '{address}': clients cannot connect to a "
                "wildcard address or to port 0; specify an address that they can reach",
            )


def _found(key: str, origins: Mapping[str, str]) -> str:
    return f" ({origins[key]})" if key in origins else ""
