"""One trace follows a record from producer through broker to consumer, and only when asked to."""

import re
import subprocess
import sys

import confluent_kafka
import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.ports import HeldPort
from tests.common.tracing.receiver import receiving
from tests.support.repository import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

PAGE = ROOT / "docs" / "monitoring.md"
TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
SAMPLED = [("traceparent", f"00-{TRACE}-{PARENT}-01".encode())]

ROUND_TRIP = """
import sys, uuid
from ottla.client.blocking import Consumer, Producer
topic = uuid.uuid4().hex
with Producer(brokers) as producer:
    producer.send(topic, b"x")
with Consumer(topic, bootstrap_servers=brokers, auto_offset_reset="earliest") as consumer:
    with consumer.process_span(record := next(consumer)):
        print(record.headers, any(name.startswith("opentelemetry.") for name in sys.modules))
"""

APPLICATION = f"""
import asyncio, contextlib, os
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider, export
from ottla.client import Consumer, MessageTooLargeError, Producer
provider = TracerProvider()
provider.add_span_processor(export.BatchSpanProcessor(OTLPSpanExporter(os.environ["COLLECTOR"])))
trace.set_tracer_provider(provider)

async def main():
    async with Producer(brokers) as producer:
        await producer.partitions_for("carts")
        with trace.get_tracer("shop").start_as_current_span("checkout"):
            producer.send_nowait("carts", b"x")
        await producer.send("forwarded", b"x", headers={SAMPLED})
        with contextlib.suppress(MessageTooLargeError):
            await producer.send_and_wait("small", bytes(5000))
    consumer = Consumer("carts", bootstrap_servers=brokers, auto_offset_reset="earliest")
    async with consumer:
        with contextlib.suppress(KeyError), consumer.process_span(await anext(consumer)):
            raise KeyError("tea")
asyncio.run(main())
"""


@pytest.fixture(scope="module")
def receiver():
    with receiving() as running:
        yield running


@pytest.fixture(scope="module")
def cluster(receiver):
    environment = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": receiver.http,
        "OTEL_BSP_SCHEDULE_DELAY": "50",
        "no_proxy": "127.0.0.1",
    }
    with ClusterProcesses(environment=environment) as running:
        yield running


def run(cluster, program: str, **variables: str) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(
        [sys.executable, "-c", f"brokers = {cluster.bootstrap!r}\n{program}"],
        env=variables,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done


@pytest.fixture(scope="module")
def of_page(cluster, receiver):
    """Spans by name, after the program of the manual has run."""
    (program,) = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    run(
        cluster,
        re.sub(r"brokers = .*", "", program),
        OTEL_EXPORTER_OTLP_ENDPOINT=receiver.grpc,
        OTEL_EXPORTER_OTLP_PROTOCOL="grpc",
        OTEL_SERVICE_NAME="shop",
    )
    return receiver.wait_for


@pytest.fixture(scope="module")
def of_application(cluster, receiver):
    """The same of a program with asyncio, a tracer provider of its own, and no variables."""
    with Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic("small", configs={"max.message.bytes": "1000"})])
    run(cluster, APPLICATION, COLLECTOR=f"{receiver.http}/v1/traces")
    return receiver.wait_for


def is_child(child, parent) -> bool:
    child, parent = child.span, parent.span
    return (child.trace_id, child.parent_span_id) == (parent.trace_id, parent.span_id)


@pytest.mark.parametrize("operation", ["append", "poll", "process"])
def test_broker_and_consumer_continue_the_trace_of_the_producer(of_page, operation):
    assert is_child(of_page(f"{operation} orders"), of_page("send orders"))


def test_trace_goes_on_into_the_next_topic(of_page):
    assert is_child(of_page("send invoices"), of_page("process orders"))


@pytest.mark.parametrize(
    ("operation", "service"), [("send", "shop"), ("append", "ottla"), ("process", "shop")]
)
def test_span_names_its_record_by_the_conventions(of_page, operation, service):
    expected = {
        "service.name": service,
        "messaging.system": "kafka",
        "messaging.operation.name": operation,
        "messaging.destination.name": "orders",
        "messaging.destination.partition.id": "0",
        "messaging.kafka.offset": 0,
    }

    assert expected.items() <= of_page(f"{operation} orders").attributes.items()


def test_clients_use_the_tracer_provider_of_the_application(of_application):
    assert is_child(of_application("send carts"), of_application("checkout"))
    assert is_child(of_application("poll carts"), of_application("send carts"))


def test_record_keeps_the_trace_that_it_comes_with(of_application):
    assert of_application("append forwarded").span.trace_id.hex() == TRACE
    assert [link.span_id.hex() for link in of_application("send forwarded").span.links] == [PARENT]


@pytest.mark.parametrize(
    ("name", "error"),
    [
        ("send small", "MessageTooLargeError"),
        ("append small", "MessageTooLargeError"),
        ("process carts", "KeyError"),
    ],
)
def test_span_says_what_failed(of_application, name, error):
    assert of_application(name).attributes["error.type"] == error


@pytest.mark.parametrize(("codec", "acks"), [("none", 0), ("zstd", -1)])
def test_broker_continues_the_trace_of_a_kafka_client(cluster, receiver, codec, acks):
    with Producer(cluster.bootstrap) as untraced:
        untraced.send_and_wait(codec, b"has no span")
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": cluster.kafka_bootstrap, "compression.type": codec, "acks": acks}
    )
    producer.produce(codec, bytes(1000), headers=SAMPLED)
    assert producer.flush(30) == 0

    span = receiver.wait_for(f"append {codec}").span
    assert (span.trace_id.hex(), span.parent_span_id.hex()) == (TRACE, PARENT)


@pytest.mark.parametrize(
    "variables", [{}, {"OTEL_TRACES_EXPORTER": "console", "OTEL_SDK_DISABLED": "true"}]
)
def test_client_that_does_not_trace_imports_nothing_and_adds_no_header(cluster, variables):
    assert run(cluster, ROUND_TRIP, **variables).stdout == "() False\n"


def test_broker_that_does_not_trace_imports_nothing():
    with BrokerProcess(environment={"PYTHONPROFILEIMPORTTIME": "1"}) as broker:
        with Producer(broker.grpc_address) as producer:
            producer.send_and_wait("web", b"x", headers=SAMPLED)

        assert "ottla.common.tracing.switch" in broker.stderr()
        assert "opentelemetry" not in broker.stderr()


def test_client_without_the_extra_works_and_says_once_what_to_install(cluster, receiver):
    program = f"import sys; sys.modules['opentelemetry'] = None\n{ROUND_TRIP}"
    done = run(cluster, program, OTEL_EXPORTER_OTLP_ENDPOINT=receiver.http)

    assert done.stderr.count("pip install '.[tracing]'") == 1


def test_client_with_a_wrong_variable_works_and_says_so(cluster, receiver):
    variables = {"OTEL_EXPORTER_OTLP_ENDPOINT": receiver.http, "OTEL_EXPORTER_OTLP_PROTOCOL": "x"}

    assert "neither http/protobuf nor grpc" in run(cluster, ROUND_TRIP, **variables).stderr


def test_broker_serves_and_stops_while_the_collector_is_away(request):
    away = HeldPort()
    request.addfinalizer(away.release)
    environment = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{away.port}",
        "OTEL_EXPORTER_OTLP_TIMEOUT": "1",
        "OTEL_BSP_SCHEDULE_DELAY": "1",
        "no_proxy": "127.0.0.1",
    }
    with BrokerProcess(environment=environment) as broker:
        with Producer(broker.grpc_address) as producer:
            sent = [producer.send_and_wait("web", b"x", headers=SAMPLED) for _ in range(20)]

        assert (sent[-1].offset, broker.stop()) == (19, 0)
