"""``docker-compose up`` is a cluster for applications here and in containers, with any leader."""

import subprocess
from pathlib import Path

import pytest

from tests.checks.containers.compose import Compose

pytestmark = [pytest.mark.containers, pytest.mark.timeout(1200)]

ALL = "6 records, 3 leaders\n"


@pytest.fixture(scope="module")
def plain(compose: Compose) -> Compose:
    compose.up()
    return compose


def test_both_protocols_work_from_the_machine(plain: Compose) -> None:
    assert plain.exchange_from_host() == ALL


def test_both_protocols_work_from_another_container(plain: Compose) -> None:
    assert plain.exchange_from_container() == ALL


def test_command_in_a_container_of_a_broker_reaches_every_leader(plain: Compose) -> None:
    plain("exec", "-T", "broker-0", "ottla", "topic", "create", "web", "--partitions", "3")

    plain("exec", "-T", "broker-0", "ottla", "produce", "web", stdin="a\nb\nc\n" * 10)

    assert "\t30\t" in plain("exec", "-T", "broker-1", "ottla", "topic", "list")


def test_sql_works_in_a_container_of_a_broker(plain: Compose) -> None:
    ottla = ("exec", "-T", "broker-0", "ottla")
    plain(*ottla, "produce", "sales", stdin='{"total": 30}\n{"total": 12}\n')

    assert "42" in plain(*ottla, "sql", "select sum(total) from sales").split()


def test_curl_writes_a_record_from_the_machine(plain: Compose) -> None:
    command = ["curl", "-d", '{"id": 1}', "-H", "content-type: application/json"]

    printed = subprocess.check_output([*command, "localhost:8092/v1/topics/curl/records"])

    assert b'"offset":0' in printed


def test_schema_registered_from_the_machine_is_known_at_another_broker(plain: Compose) -> None:
    body = '{"schemaType": "PROTOBUF", "schema": "syntax = \\"proto3\\"; message Order {}"}'
    command = ["curl", "-d", body, "-H", "content-type: application/json"]

    subprocess.check_output([*command, "-f", "localhost:8081/subjects/orders-value/versions"])

    assert b"Order" in subprocess.check_output(["curl", "localhost:18083/schemas/ids/1"])


def test_second_up_leaves_everything_as_it_is(plain: Compose) -> None:
    before = plain.ids()

    plain.up()

    assert plain.ids() == before


def test_directory_of_another_user_is_refused_with_the_number_of_the_right_one(
    plain: Compose, tmp_path: Path
) -> None:
    said = plain.refused({tmp_path: "/var/lib/ottla"})

    assert "(as user 10001)" in said


def test_killed_container_is_replaced_by_the_others(plain: Compose) -> None:
    plain.container(1).kill()

    plain("exec", "-T", "broker-0", "ottla", "produce", "after-the-kill", stdin="a\nb\nc\n")

    plain.container(1).start()
    plain.wait_ready([1])


def test_broker_without_a_majority_is_unhealthy(plain: Compose) -> None:
    for broker_id in (1, 2):
        plain.container(broker_id).kill()

    status, said = plain.container(0).exec_run(["ottla", "health", "--of-process", "1"])

    assert (status, b"cannot reach a majority" in said) == (1, True)
