"""An error says so if the cluster reports a leader healthy that only this client cannot reach."""

import socket

import pytest

from ottla.client import Consumer, Keys, Producer
from ottla.client.addresses import Address
from ottla.client.broken_paths import FENCING_MS, RELEVANT_MS, SILENCE_MS, BrokenPaths
from ottla.client.errors import BrokerUnavailableError, DeliveryTimeoutError, NoResponseError
from ottla.model.errors import RequestTimedOutError
from ottla.model.ids import TopicPartition

UNREACHED = (BrokerUnavailableError, NoResponseError)
"""The last attempt may have too little time left to be rejected."""

LEADER, OTHER = Address("a", 7092), Address("b", 7092)
LOST = BrokerUnavailableError("a:7092: no route to host")
QUICK = {"retry_backoff_ms": 20, "retry_backoff_max_ms": 50}


class Paths(BrokenPaths):
    def __init__(self):
        self.now_ms = 0
        super().__init__(lambda: self.now_ms)

    def report_after(self, delay_ms, serving=(LEADER, OTHER)):
        self.now_ms += delay_ms
        self.reported(OTHER, dict(enumerate(serving)))


def test_report_after_the_time_to_fence_names_the_broker_and_who_was_asked():
    paths = Paths()
    paths.failed(LEADER, LOST)
    paths.report_after(FENCING_MS)

    explained = paths.explained(LEADER, LOST)

    assert type(explained) is BrokerUnavailableError
    assert str(explained).startswith(f"{LOST}; other brokers report that broker 0 at a:7092 is")
    assert "asked at b:7092" in str(explained)


def test_broker_that_has_just_crashed_is_not_called_healthy():
    paths = Paths()
    paths.failed(LEADER, LOST)
    paths.report_after(FENCING_MS - 1)
    assert not paths.hint(LEADER)

    paths.report_after(1, serving=[OTHER])
    assert not paths.hint(LEADER)


def test_old_failures_and_reports_prove_nothing():
    paths = Paths()
    paths.failed(LEADER, LOST)
    paths.report_after(FENCING_MS)
    paths.now_ms += RELEVANT_MS + 1
    assert not paths.hint(LEADER)

    paths.failed(LEADER, LOST)
    paths.report_after(1)
    assert not paths.hint(LEADER)


@pytest.mark.parametrize(
    ("error", "needs_report"), [(NoResponseError(), True), (RequestTimedOutError(), False)]
)
def test_one_long_silence_suffices_but_not_a_timeout_that_the_broker_sent(error, needs_report):
    assert Paths().failed(LEADER, error, took_ms=SILENCE_MS) is needs_report


@pytest.mark.extended
@pytest.mark.parametrize("has_controller", [True, False], ids=["healthy", "last broker"])
async def test_producer_blames_its_path_only_if_the_cluster_could_have_fenced(trio, has_controller):
    trio.has_controller = has_controller
    leader = trio.brokers[0]
    await leader.stop()
    timeouts = {"delivery_timeout_ms": 2_500, "request_timeout_ms": 1_000}
    async with Producer(trio.bootstrap, **QUICK, **timeouts) as producer:
        with pytest.raises(DeliveryTimeoutError) as raised:
            await producer.send_and_wait("web", b"x", partition=0)

    hint = f"broker {leader.id} at 127.0.0.1:{leader.port} is healthy"
    assert (hint in str(raised.value)) is has_controller


@pytest.mark.extended
async def test_lookup_of_offsets_blames_the_path(trio):
    trio.has_controller = True
    await trio.brokers[0].stop()
    async with Consumer(bootstrap_servers=trio.bootstrap, request_timeout_ms=2_500, **QUICK) as it:
        with pytest.raises(UNREACHED, match="is healthy and leads its partitions"):
            await it.end_offsets([TopicPartition("web", 0)])


@pytest.fixture
def tunnelled(cluster):
    """One healthy broker, whose advertised address leads nowhere."""
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        cluster.has_controller = True
        cluster.brokers[0].advertised_port = unused.getsockname()[1]
        yield cluster


@pytest.mark.extended
async def test_lookup_through_a_tunnel_to_one_broker_blames_the_advertised_address(tunnelled):
    options = {"bootstrap_servers": tunnelled.bootstrap, "request_timeout_ms": 2_500, **QUICK}
    async with Consumer(**options) as consumer:
        with pytest.raises(UNREACHED, match="must reach the advertised addresses"):
            await consumer.end_offsets([TopicPartition("web", 0)])


@pytest.mark.extended
async def test_read_by_key_through_a_tunnel_does_not_advise_starting_brokers(tunnelled):
    async with Keys("web", tunnelled.bootstrap, request_timeout_ms=2_500, **QUICK) as keys:
        with pytest.raises(UNREACHED, match="advertised addresses") as raised:
            await keys.get("a")

    assert "are running" not in str(raised.value)
