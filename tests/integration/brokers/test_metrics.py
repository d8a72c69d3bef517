"""``/metrics`` of a running broker follows what its clients do."""

import re
import urllib.request

import pytest

from ottla.client.blocking import Consumer, Producer
from ottla.testing.broker_process import BrokerProcess
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]


def wait_for(broker: BrokerProcess, sample: str) -> None:
    """Ask until a line of the page matches; its last state is the message of the failure."""

    def page() -> str:
        with urllib.request.urlopen(f"{broker.http_url}/metrics") as response:
            return response.read().decode()

    wait_until(lambda: re.search(f"^{sample}$", page(), re.MULTILINE), page, timeout_s=20)


@pytest.mark.extended
def test_lag_of_a_group_is_what_it_has_not_committed(shared_broker: BrokerProcess) -> None:
    with Producer(shared_broker.grpc_address) as producer:
        for number in range(3):
            producer.send_and_wait("lagging", b"%d" % number)
    with Consumer(
        "lagging",
        bootstrap_servers=shared_broker.grpc_address,
        group_id="laggards",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    ) as consumer:
        next(consumer)
        consumer.commit()

    wait_for(
        shared_broker,
        r'ottla_group_lag_records\{group="laggards",partition="0",topic="lagging"\} 2\.0',
    )


def test_streams_of_clients_that_left_are_not_open(shared_broker: BrokerProcess) -> None:
    with Producer(shared_broker.grpc_address) as producer:
        producer.send_and_wait("leaving", b"x")
        wait_for(shared_broker, r'ottla_open_streams\{method="ProduceStream"\} [1-9].*')

    wait_for(shared_broker, r'ottla_open_streams\{method="ProduceStream"\} 0\.0')


@pytest.mark.slow
def test_broker_with_access_control_names_topics_if_it_is_told_to() -> None:
    settings = (
        "authorizer.enable=true",
        "super.users=User:ANONYMOUS",
        "authorizer.metrics.names.enable=true",
    )
    with (
        BrokerProcess(arguments=[f"--set={each}" for each in settings]) as broker,
        Producer(broker.grpc_address) as producer,
    ):
        producer.send_and_wait("named", b"x")

        wait_for(broker, r'ottla_produced_records_total\{topic="named"\} 1\.0')
