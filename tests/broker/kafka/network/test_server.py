"""The server starts with the broker, counts connections, and sends whole responses at the end."""

import asyncio
import errno
import logging
import socket
import ssl
import weakref
from pathlib import Path
from typing import Any

import pytest

from ottla.broker.kafka.handling import RequestContext
from ottla.broker.kafka.metadata.api_versions import REBOOTSTRAP_REQUIRED
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import TlsConfig
from ottla.common.config.brokers.listeners import KafkaListener
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.common.runtime.scheduler import Work, running_scheduler
from ottla.common.security.certificates import Authority
from ottla.common.security.handshake import HANDSHAKE_COST_S
from ottla.common.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
    TopicProduceResponse,
)
from ottla.model.replacing import replace
from tests.broker.kafka.network.servers import (
    IDENTITY,
    PRODUCE_VERSION,
    Client,
    MakeServer,
    Server,
    plain_listener,
)
from tests.cluster.world import until
from tests.common.runtime.descriptors import without_descriptors


async def refused(address: Address) -> bool:
    try:
        _, writer = await asyncio.open_connection("127.0.0.1", address.port)
    except ConnectionRefusedError:
        return True
    writer.close()
    return False


# --- Opening ---


async def test_no_request_is_served_before_the_broker_serves() -> None:
    kafka_server = Server()
    await kafka_server.kafka_server.bind()
    address = kafka_server.kafka_server.addresses["PLAINTEXT"]

    assert await refused(address)

    kafka_server.kafka_server.serve(kafka_server.apis, kafka_server.quotas)
    assert not await refused(address)
    await kafka_server.close()


async def test_address_that_is_taken_is_named() -> None:
    with socket.create_server(("127.0.0.1", 0)) as holder:
        taken = Address("127.0.0.1", holder.getsockname()[1])
        listener = replace(plain_listener(), listen=taken)

        with pytest.raises(OSError, match="in use") as refusal:
            await Server(listeners=[listener]).open()

    assert refusal.value.errno == errno.EADDRINUSE
    assert refusal.value.filename == str(taken)


async def test_server_of_which_one_address_is_taken_lets_the_others_go() -> None:
    with socket.create_server(("127.0.0.1", 0)) as holder:
        taken = Address("127.0.0.1", holder.getsockname()[1])
        listeners = [plain_listener("LAN"), replace(plain_listener("NET"), listen=taken)]
        kafka_server = Server(listeners=listeners)

        with pytest.raises(OSError, match="in use"):
            await kafka_server.open()

    free = kafka_server.kafka_server.addresses["LAN"]
    with socket.create_server(free):
        pass


async def test_without_listeners_no_server_is_started() -> None:
    kafka_server = Server()
    kafka_server.kafka_server._listeners = []

    await kafka_server.open()

    assert kafka_server.kafka_server.addresses == {}
    await kafka_server.close()


# --- The advertised addresses ---


@pytest.mark.parametrize(
    ("listener", "told"),
    [
        (plain_listener(), ("127.0.0.1", None, False)),
        (plain_listener(host="localhost"), ("localhost", None, False)),
        (plain_listener(host="0.0.0.0"), ("this-machine", None, True)),
        (
            replace(plain_listener(host="0.0.0.0"), advertised=Address("a.example", 19_092)),
            ("a.example", 19_092, False),
        ),
    ],
    ids=["where it listens", "by name", "everywhere", "advertised"],
)
async def test_listener_is_registered_where_clients_reach_it(
    make: MakeServer, listener: KafkaListener, told: tuple[str, int | None, bool]
) -> None:
    kafka_server = (await make(listeners=[listener])).kafka_server

    (registered,) = kafka_server.registered

    host, port, any_address = told
    assert registered.host == host
    assert registered.port == (port or kafka_server.addresses["PLAINTEXT"].port)
    assert registered.any_address is any_address


async def test_handler_knows_through_which_listener_a_request_came(make: MakeServer) -> None:
    heard: list[tuple[str, str, str]] = []

    async def hear(context: RequestContext, request: HeartbeatRequest) -> Any:
        del request
        connection = context.connection
        heard.append((connection.listener, connection.client.host, connection.principal))
        return HeartbeatResponse()

    listeners = [plain_listener("LAN"), plain_listener("NET")]
    kafka_server = await make(listeners=listeners, heartbeat=hear)

    for name in ("NET", "LAN"):
        client = await kafka_server.connect(name)
        client.beat()
        await client.beaten()

    assert heard == [("NET", "127.0.0.1", "User:ANONYMOUS"), ("LAN", "127.0.0.1", "User:ANONYMOUS")]


# --- How many ---


async def test_one_connection_too_many_is_closed_and_the_others_are_not(make: MakeServer) -> None:
    kafka_server = await make(connections_max=2)
    good = [await kafka_server.connect() for _ in range(2)]
    for client in good:
        client.beat()
        await client.beaten()

    assert await (await kafka_server.connect()).is_hung_up_on()

    good[0].beat(3)
    assert await good[0].beaten() == 3
    assert kafka_server.counted.refused == {"PLAINTEXT": 1}


async def test_connection_that_goes_makes_room_for_another(make: MakeServer) -> None:
    kafka_server = await make(connections_per_ip_max=1)
    first = await kafka_server.connect()
    first.beat()
    await first.beaten()
    assert await (await kafka_server.connect()).is_hung_up_on()

    first.writer.close()
    await until(lambda: kafka_server.counted.connections == {"PLAINTEXT": 0})

    second = await kafka_server.connect()
    second.beat(1)
    assert await second.beaten() == 1


# --- Versions ---


async def test_versions_are_those_that_are_served(make: MakeServer) -> None:
    client = await (await make()).connect()

    versions = await client.versions()

    assert [(one.api_key, one.min_version, one.max_version) for one in versions.api_keys] == [
        (12, 0, 4),
        (18, 0, 5),
    ]


@pytest.mark.parametrize("version", [6, 99, 32_767])
async def test_unknown_version_of_the_question_is_answered_in_the_first(
    make: MakeServer, version: int
) -> None:
    """Error 35, the range of key 18, and the connection goes on."""
    client = await (await make()).connect()
    client.writer.write((12).to_bytes(4, "big") + version_header(version) + b"\xff\xff")

    correlation_id, response = await client.receive(18, 0)

    assert correlation_id == 77
    assert response.error_code == 35
    assert (18, 0, 5) in [(o.api_key, o.min_version, o.max_version) for o in response.api_keys]
    assert (await client.versions(4)).error_code == 0


@pytest.mark.parametrize(
    ("meant", "code"),
    [
        ({}, 0),
        ({"cluster_id": IDENTITY[0], "node_id": IDENTITY[1]}, 0),
        ({"cluster_id": "another", "node_id": IDENTITY[1]}, REBOOTSTRAP_REQUIRED),
        ({"cluster_id": IDENTITY[0], "node_id": 7}, REBOOTSTRAP_REQUIRED),
        ({"cluster_id": IDENTITY[0]}, 42),
        ({"node_id": 1}, 42),
    ],
)
async def test_client_that_has_reached_another_broker_than_it_meant_gets_an_error(
    make: MakeServer, meant: dict[str, str | int], code: int
) -> None:
    client = await (await make()).connect()

    assert (await client.versions(5, **meant)).error_code == code


def version_header(version: int) -> bytes:
    return (18).to_bytes(2, "big") + version.to_bytes(2, "big") + (77).to_bytes(4, "big") + b"\0\0"


@pytest.mark.parametrize(
    ("said", "code"),
    [
        ({}, 0),
        ({"client_software_name": "apache-kafka-java", "client_software_version": "4.1.0"}, 0),
        ({"client_software_name": ""}, 42),
        ({"client_software_name": "-x"}, 42),
        ({"client_software_version": "1 0"}, 42),
        ({"client_software_version": "v"}, 0),
    ],
)
async def test_client_that_says_what_it_is_says_so_in_letters(
    make: MakeServer, said: dict[str, str], code: int
) -> None:
    client = await (await make()).connect()

    response = await client.versions(3, **said)

    assert response.error_code == code
    assert bool(response.api_keys) is (code == 0)


@pytest.mark.parametrize(("version", "names"), [(3, ["other"]), (4, ["group.version", "other"])])
async def test_features_from_level_zero_are_reported_to_those_who_can_read_them(
    make: MakeServer, version: int, names: list[str]
) -> None:
    response = await (await (await make()).connect()).versions(version)

    assert [one.name for one in response.supported_features] == names
    assert response.finalized_features_epoch == 7
    assert {one.name: one.max_version_level for one in response.finalized_features} == {
        "group.version": 1,
        "other": 2,
    }


# --- Closing ---


async def test_request_under_way_is_answered_before_the_server_closes(make: MakeServer) -> None:
    going_on = asyncio.Event()
    requested = asyncio.Event()

    async def slow(context: RequestContext, request: HeartbeatRequest) -> Any:
        del context
        requested.set()
        await going_on.wait()
        return HeartbeatResponse(throttle_time_ms=request.generation_id)

    kafka_server = await make(heartbeat=slow)
    idle, busy = await kafka_server.connect(), await kafka_server.connect()
    idle.writer.write(b"\0")
    busy.beat(5)
    await requested.wait()

    closing = asyncio.ensure_future(kafka_server.kafka_server.stop(grace_ms=10_000))
    assert await idle.is_hung_up_on()
    assert await refused(kafka_server.kafka_server._listeners[0].address)
    assert not closing.done()
    going_on.set()

    assert await busy.beaten() == 5
    assert await busy.is_hung_up_on()
    await closing


async def test_request_that_goes_on_for_too_long_is_cut_off(make: MakeServer) -> None:
    requested = asyncio.Event()

    async def endless(context: RequestContext, request: HeartbeatRequest) -> Any:
        del context, request
        requested.set()
        await asyncio.Event().wait()

    kafka_server = await make(heartbeat=endless)
    client = await kafka_server.connect()
    client.beat()
    await requested.wait()

    await kafka_server.kafka_server.stop(grace_ms=10)

    assert await client.is_hung_up_on()


# --- TLS ---


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("certs")
    authority = Authority.create("test", days=1)
    (directory / "ca.pem").write_bytes(authority.credential.certificate)
    for file, name, hosts in (("broker-0", "broker-0", ["localhost"]), ("client", "billing", [])):
        credential = authority.issue(name, days=1, hosts=hosts)
        (directory / f"{file}.pem").write_bytes(credential.certificate)
        (directory / f"{file}-key.pem").write_bytes(credential.key)
    return directory


def mutual(files: Path, *, required: bool = True) -> TlsConfig:
    return TlsConfig(
        certificate=files / "broker-0.pem",
        key=files / "broker-0-key.pem",
        ca=files / "ca.pem",
        client_certificate_required=required,
    )


def encrypted() -> KafkaListener:
    return KafkaListener(name="SSL", listen=Address("127.0.0.1", 0), security_protocol="SSL")


def client_context(files: Path, *, named: bool) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=str(files / "ca.pem"))
    if named:
        context.load_cert_chain(files / "client.pem", files / "client-key.pem")
    return context


@pytest.mark.parametrize(
    ("asked_for", "principal"), [("name", "User:CN=billing"), ("nothing", "User:ANONYMOUS")]
)
async def test_client_is_who_its_certificate_says(
    make: MakeServer, files: Path, asked_for: str, principal: str
) -> None:
    heard: list[str] = []

    async def hear(context: RequestContext, request: HeartbeatRequest) -> Any:
        del request
        heard.append(context.connection.principal)
        return HeartbeatResponse()

    named = asked_for == "name"
    kafka_server = await make(
        listeners=[encrypted()], tls=mutual(files, required=named), heartbeat=hear
    )
    client = await kafka_server.connect(
        "SSL", ssl=client_context(files, named=named), server_hostname="localhost"
    )
    client.beat()
    await client.beaten()

    assert heard == [principal]


async def test_encrypted_listener_refuses_plain_text_and_clients_without_a_certificate(
    make: MakeServer, files: Path
) -> None:
    kafka_server = await make(listeners=[encrypted()], tls=mutual(files))
    plain = await kafka_server.connect("SSL")
    plain.beat()
    stranger = await kafka_server.connect(
        "SSL", ssl=client_context(files, named=False), server_hostname="localhost"
    )
    stranger.beat()

    assert await plain.is_hung_up_on()
    assert await stranger.is_hung_up_on()
    await until(lambda: kafka_server.counted.connections == {"SSL": 0})
    assert kafka_server.counted.received_bytes == 0


async def test_handshake_takes_a_turn(make, files):
    kafka_server = await make(listeners=[encrypted()], tls=mutual(files))

    await kafka_server.connect(
        "SSL", ssl=client_context(files, named=True), server_hostname="localhost"
    )

    assert running_scheduler().lanes[Work.REQUEST].used_s >= HANDSHAKE_COST_S


async def test_requests_of_any_size_come_through_tls(make: MakeServer, files: Path) -> None:
    async def acknowledge(context: RequestContext, request: ProduceRequest) -> Any:
        del context
        (topic,) = request.topic_data
        (partition,) = topic.partition_data
        assert partition.records is not None
        return ProduceResponse(throttle_time_ms=len(partition.records))

    kafka_server = await make(listeners=[encrypted()], tls=mutual(files), produce=acknowledge)
    client = await kafka_server.connect(
        "SSL", ssl=client_context(files, named=True), server_hostname="localhost"
    )
    sizes = [1_000, 3_000_000, 70_000, 1]
    for size in sizes:
        partition = PartitionProduceData(records=bytes(size))
        topic = TopicProduceData(name="t", partition_data=[partition])
        client.send(ProduceRequest(acks=1, topic_data=[topic]), PRODUCE_VERSION)

    assert [(await client.produced()).throttle_time_ms for _ in sizes] == sizes


async def test_server_stops_while_a_client_delays_the_end_of_tls(make, files) -> None:
    kafka_server = await make(listeners=[encrypted()], tls=mutual(files))
    client = await kafka_server.connect(
        "SSL", ssl=client_context(files, named=True), server_hostname="localhost"
    )
    await client.versions()
    connection = kafka_server.connection()
    client.writer.transport.pause_reading()
    connection.finish()

    await kafka_server.kafka_server.stop(grace_ms=1)

    await until(connection.lost.done)
    client.writer.transport.abort()


async def test_closed_connection_does_not_keep_its_tls_buffers(make, files):
    """A broker may not collect the connection itself for hours."""
    kafka_server = await make(listeners=[encrypted()], tls=mutual(files))
    client = await kafka_server.connect(
        "SSL", ssl=client_context(files, named=True), server_hostname="localhost"
    )
    await client.versions()
    connection = kafka_server.connection()
    tls = weakref.ref(connection._transport.get_extra_info("ssl_object"))

    client.writer.close()
    await connection.lost

    await until(lambda: tls() is None)


async def test_response_to_a_client_that_has_left_releases_its_memory(make):
    kafka_server, memory = await make(), ResponseMemory(1_000)
    client = await kafka_server.connect()
    await client.versions()
    connection, reservation = kafka_server.connection(), memory.reservation()
    reservation.add(4)
    client.writer.close()
    await connection.lost

    connection._pipeline._outlet.send([b"late"], reservation)

    assert memory.used_bytes == 0


async def test_large_responses_come_through_tls_whole_and_in_order(make, files) -> None:
    names = [f"{number:05}" * 2_000 for number in range(700)]

    async def answer(_context, request):
        topics = [TopicProduceResponse(name=name) for name in names]
        return ProduceResponse(responses=topics, throttle_time_ms=request.timeout_ms)

    kafka_server = await make(listeners=[encrypted()], tls=mutual(files), produce=answer)
    client = await kafka_server.connect(
        "SSL", ssl=client_context(files, named=True), server_hostname="localhost"
    )
    for number in range(3):
        client.send(ProduceRequest(acks=1, timeout_ms=number), PRODUCE_VERSION)

    for number in range(3):
        response = await client.produced()
        assert response.throttle_time_ms == number
        assert [topic.name for topic in response.responses] == names


def address_in_a_network() -> str:
    """Return an address of this machine that is not loopback, or skip the test."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as nothing_is_sent:
        try:
            nothing_is_sent.connect(("192.0.2.1", 9))
        except OSError:
            pytest.skip("this machine is in no network")
        host: str = nothing_is_sent.getsockname()[0]
        return host


async def test_loopback_address_is_logged_after_the_client_has_left(
    make: MakeServer, caplog: pytest.LogCaptureFixture
) -> None:
    advertised = Address("127.0.0.1", 9_092)
    kafka_server = await make(
        listeners=[replace(plain_listener(host="0.0.0.0"), advertised=advertised)]
    )
    address = kafka_server.kafka_server.addresses["PLAINTEXT"]

    with caplog.at_level(logging.WARNING):
        reader, writer = await asyncio.open_connection(address_in_a_network(), address.port)
        await Client(reader, writer).versions()
        writer.close()
        await until(lambda: kafka_server.counted.connections == {"PLAINTEXT": 0})

    assert "kafka.unreachable_address" in caplog.text


@pytest.mark.slow
async def test_connection_is_served_when_descriptors_are_available_again(make, caplog):
    server = await make()
    waiting = socket.create_connection(
        ("127.0.0.1", server.kafka_server.addresses["PLAINTEXT"].port)
    )
    with without_descriptors():
        await until(lambda: "kafka.accepting_failed" in caplog.messages)
    client = Client(*await asyncio.open_connection(sock=waiting))
    server.clients.append(client)

    client.beat(7)

    assert await client.beaten() == 7
