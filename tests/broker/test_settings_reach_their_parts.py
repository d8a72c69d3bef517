"""Each setting in the table reaches the part of a broker that works by it.

A broker is put together twice by the code that does so in production, without being started. What
one setting changes must change something in the parts, and not in the configuration alone.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import NamedTuple

import pytest
from msgspec.structs import astuple

from ottla.broker.degradation_parts import DegradationParts
from ottla.broker.delivery_parts import wire_delivery
from ottla.broker.grpc_servers import grpc_servers
from ottla.broker.lifecycle import Broker
from ottla.broker.service_wiring import services
from ottla.broker.wiring import BrokerParts
from ottla.common.config.brokers.broker_config import (
    BadConfigurationError,
    BrokerConfig,
    broker_config,
)
from ottla.common.config.brokers.broker_setting import Section
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.brokers.sources import environment_variable
from ottla.controller.agreement import Electorate
from ottla.model.ids import BrokerEpoch
from tests.broker.grpc.running_broker import RunningBroker
from tests.cluster.object_graph import NOTHING, leaves
from tests.cluster.world import SlowDisk
from tests.support.repository import ROOT

LOOKED_UP = {
    "sasl.oauthbearer.jwks.endpoint.url": "test_tokens",
    "sasl.oauthbearer.expected.issuer": "test_tokens",
    "sasl.oauthbearer.expected.audience": "test_tokens",
    "sasl.oauthbearer.sub.claim.name": "test_tokens",
    "sasl.oauthbearer.clock.skew.seconds": "test_tokens",
    "allow.open.listeners": "test_broker_command",
    "data.protection.reset": "test_protected_data",
    "archive.embedded": "test_archives",
    "authorizer.enable": "test_access_control",
    "authorizer.metrics.names.enable": "test_metrics",
    "authorizer.metrics.names.principals": "test_closed_http_port",
    "http.metrics.targets": "test_closed_http_port",
    "delete.topic.enable": "test_protection",
    "super.users": "test_access_control",
    "allow.everyone.if.no.acl.found": "test_access_control",
    "sasl.enabled.mechanisms": "test_access_control",
    "grpc.authentication.required": "test_access_control",
    "connections.max.reauth.ms": "test_reauthentication",
    "auto.leader.rebalance.enable": "test_settings_reach_their_parts",
    "auto.broker.fill.delay.ms": "test_filling",
    "auto.broker.fill.enable": "test_filling",
    "auto.broker.fill.throttled.rate": "test_filling",
    "broker.rack": "test_rack_reading",
    "diagnostics.format": "test_broker_command",
    "diagnostics.level": "test_broker_command",
    "group.resume.at.log.start": "test_missed_records",
    "grpc.advertised": "test_grpc_listeners",
    "grpc.inter.broker.listener": "test_securing_a_cluster",
    "grpc.listen": "test_broker",
    "grpc.replication.listen": "test_replication_port",
    "grpc.security.protocol.map": "test_securing_a_cluster",
    "http.api.allowed.origins": "test_http_api",
    "http.api.enable": "test_limits",
    "http.api.hosts": "test_listener",
    "http.console.schema.registry.url": "test_schemas",
    "http.console.schema.registry.ssl.ca.location": "test_schemas",
    "http.console.enable": "test_console",
    "http.console.connect.worker": "test_console_cluster",
    "http.console.cluster.name": "test_application",
    "http.console.hosts": "test_console",
    "http.listen": "test_broker",
    "http.metrics.authentication.required": "test_closed_http_port",
    "http.tls.required": "test_closed_http_port",
    "inter.broker.secret.value": "test_calls_between_brokers",
    "inter.broker.secret.location": "test_broker_secret",
    "listen.host": "test_listen_host",
    "listener.security.protocol.map": "test_kafka_listeners",
    "log.disk.timeout.ms": "test_stalled_disk",
    "max.connections": "test_listeners",
    "max.connections.per.ip": "test_listeners",
    "schema.registry.advertised": "test_listener",
    "schema.registry.listen": "test_listener",
    "ssl.ca.location": "test_tls",
    "ssl.certificate.location": "test_tls",
    "ssl.certificate.hosts.check.enable": "test_certificate_checks",
    "ssl.client.auth": "test_tls",
    "ssl.key.location": "test_tls",
    "unclean.leader.election.enable": "test_leaders",
}
"""Looked up in the configuration when needed, mostly at the start; and where that is tested."""

INERT = {key for key, setting in SETTINGS.items() if setting.section is Section.INERT}

VALUES = {
    "advertised.listeners": "PLAINTEXT://elsewhere:9092",
    "archive.location": "/elsewhere",
    "controller.quorum.bootstrap.servers": "elsewhere:7092",
    "controller.quorum.voters": "0@127.0.0.1:7092,1@127.0.0.1:7093,2@127.0.0.1:7094",
    "group.consumer.migration.policy": "disabled",
    "grpc.advertised": "elsewhere:7092",
    "grpc.listen": "127.0.0.1:7099",
    "http.listen": "127.0.0.1:8099",
    "listeners": "PLAINTEXT://127.0.0.2:0",
    "log.dir": "/elsewhere",
    "node.id": "7",
}
"""Where nothing simple will do."""

BASE = {
    "archive.location": "/archive",
    "default.replication.factor": "3",
    "listeners": "PLAINTEXT://127.0.0.1:0",
    "log.dir": "/data",
}


def another_value(key: str) -> str:
    """Return a value that a broker can be configured with and is not configured with anyway."""
    default = BASE.get(key, SETTINGS[key].default)
    number = int(default) if default.lstrip("-").isdigit() else 0
    near = [str(number + step) for step in (7, 1, -1, -7)]
    for value in (VALUES.get(key, ""), *near, "true", "false", "gzip", "compact", "LogAppendTime"):
        with suppress(BadConfigurationError):
            if value and broker_config({**BASE, key: value}).values[key] != default:
                return value
    raise AssertionError(f"VALUES needs one for {key}")


class Assembled(NamedTuple):
    """A broker that was put together and does nothing."""

    broker: Broker
    parts: BrokerParts
    config: BrokerConfig
    disk: SlowDisk


@asynccontextmanager
async def assembled(**settings: str) -> AsyncIterator[Assembled]:
    config = broker_config({**BASE, **settings})
    disk = SlowDisk(seed=0)
    broker = Broker(config, file_system=disk)
    logs = await broker._claim_directory()
    yield Assembled(broker, broker._wire(logs), config, disk)
    await broker.stop()
    logs.abandon()


async def put_together(**settings: str) -> dict[str, object]:
    """Return what is in the parts of a broker."""
    async with assembled(**settings) as (broker, parts, config, disk):
        delivery = wire_delivery(parts, config, broker._gate)
        served = services(
            parts, config, delivery, broker._schemas, gate=broker._gate, clock=broker._clock
        )
        grpc_servers(config, parts, served, broker._calls)
        server = await broker._bind_kafka()
        server.serve(broker._kafka_apis(parts, served), served.quotas)
        parts.control.membership._broker_epoch = BrokerEpoch(1)  # as if it had registered
        confirmed = parts.control.settings
        me = config.node.node_id
        confirmed.count({}, Electorate(me=me, machines={me: me}, needed=1))
        demoter = DegradationParts(
            config, parts.control, broker._directory, parts.waiters.commits, parts.fetcher
        ).demoter
        archiving = parts.control.metadata.image
        asked_later = (
            parts.settings_of({}, archiving),
            parts.settings_of({"remote.storage.enable": "true"}, archiving),
            parts.settings_of({"remote.storage.enable": "false"}, archiving),
            parts.settings_of({}, parts.control.metadata.image),
            parts.settings_of({"cleanup.policy": "compact"}, parts.control.metadata.image),
            parts.compactor.config(),
            parts.fetcher._catch_up_rate(),
            parts.streams._wanted_rate(),
            parts.control.session(config, demoter),
            demoter._is_enabled(),
            server.registered,
        )
        own_disk = Broker(config)._file_system
        # A component that keeps a part of the configuration has not used it yet.
        kept = [config, *astuple(config), disk, confirmed, confirmed.for_controller]
        return leaves((parts, served, server, asked_later, own_disk), without=kept)


@pytest.mark.slow
@pytest.mark.timeout(300)
async def test_each_setting_reaches_the_part_that_works_by_it() -> None:
    base, again = await put_together(), await put_together()
    by_chance = {path for path in base.keys() | again.keys() if base.get(path) != again.get(path)}

    lost = []
    for key in SETTINGS.keys() - LOOKED_UP.keys() - INERT:
        changed = await put_together(**{key: another_value(key)})
        paths = (base.keys() | changed.keys()) - by_chance
        if all(base.get(path) == changed.get(path) for path in paths):
            lost.append(key)

    assert not lost, " ".join(sorted(lost))


def test_those_that_are_looked_up_are_tested_where_it_says() -> None:
    tests = ROOT / "tests"

    def names(key: str, file: Path) -> bool:
        text = file.read_text()
        return key in text or key.replace(".", "__") in text or environment_variable(key) in text

    assert [
        key
        for key, test in LOOKED_UP.items()
        if not any(names(key, file) for file in tests.rglob(f"{test}.py"))
    ] == []


@pytest.mark.parametrize("balances", [False, True])
async def test_controller_balances_leaders_unless_that_is_disabled(*, balances: bool) -> None:
    running = RunningBroker(auto__leader__rebalance__enable=str(balances).lower())
    await running.start()
    assert running.broker is not None
    names = running.broker._tasks.names
    await running.end()

    assert ("leader balance" in names) == balances


@pytest.mark.extended
async def test_broker_assumes_no_longer_than_the_controller_that_it_is_a_member() -> None:
    parts = await put_together(**{"broker.session.timeout.ms": "4321"})

    kept = {path.rpartition(".control.")[2] for path, value in parts.items() if value == 4321}
    assert kept >= {"lease._duration_ms", "sessions._session_timeout_ms"}


async def test_records_on_their_way_do_not_hold_up_the_quorum() -> None:
    async with assembled() as (_, parts, _, _):
        control = parts.control
        assert control.links._dial.args == (control.quorum_channels,)
        assert control.quorum_channels is not control.channels


@pytest.mark.extended
async def test_without_a_listener_nothing_is_reported() -> None:
    # Parts that are tested alone may do without listeners; in a broker they must be set.
    parts = await put_together()

    idle = [path for path, value in parts.items() if value is NOTHING]

    assert [path for path in idle if not path.endswith("weigh")] == []  # a weight may be constant
