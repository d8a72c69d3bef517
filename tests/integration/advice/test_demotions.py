"""An operator demotes a broker, sees that everywhere, and takes it back as advised."""

import json

import pytest

from ottla.client import DemotionCause
from ottla.client.blocking import Admin, Producer
from ottla.model.administration import ChangeKind
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.test_cluster import partition, place
from tests.integration.advice.user import eventually, page
from tests.support.cluster_requests import QUICK

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    settings = {**QUICK, "offsets.topic.num.partitions": "1"}
    directory = tmp_path_factory.mktemp("demotions")
    with ClusterProcesses(data_directory=directory, settings=settings) as cluster:
        yield cluster


@pytest.fixture
def admin(user, shared):
    """No broker is demoted, and broker 2 leads the topic ``web``."""
    user.connect_to(shared.bootstrap)
    place(user, 2, 0, 1)
    with Admin(shared.bootstrap) as admin:
        user.run("cluster", "elect-leaders", "--topic", "web")
        yield admin
        for broker_id in range(3):
            user.run("cluster", "reinstate", broker_id)
        admin.delete_topics(["web"])


def test_demoted_broker_leaves_the_write_path_until_it_is_reinstated(user, shared, admin):
    demoted = user.run("cluster", "demote", 2)

    assert "broker 2 is demoted: it handed over" in demoted
    assert "still" not in demoted
    assert partition(shared).in_sync_replicas == (0, 1)
    assert admin.describe_cluster().brokers[2].demotion.cause is DemotionCause.OPERATOR
    assert "demoted\t2\toperator\t" in user.run("cluster", "status")

    reinstated = user.follow("cli/cluster/demotion.py", "cluster reinstate", demoted)

    assert reinstated == "broker 2 is reinstated, and is in sync\n"
    assert 2 in partition(shared).in_sync_replicas


def test_demotion_and_its_end_are_recent_changes(user, admin):
    """A broker merges the changes of one second, unless it is asked between them."""

    def newest():
        kinds = ChangeKind.BROKER_DEMOTED, ChangeKind.BROKER_REINSTATED
        return next((it.kind for it in admin.list_recent_changes(0) if it.kind in kinds), None)

    user.run("cluster", "demote", 2)
    eventually(lambda: newest() is ChangeKind.BROKER_DEMOTED)

    user.run("cluster", "reinstate", 2)

    assert eventually(lambda: newest() is ChangeKind.BROKER_REINSTATED)


def test_second_demotion_says_where_the_broker_is_still_needed(user, admin):
    user.run("cluster", "demote", 2)

    assert "so their writes wait for it: web-0" in user.run("cluster", "demote", 0)
    printed = user.run("cluster", "demote", 0, "--json")
    assert "web-0" in json.loads(printed)["follows_in_sync"]


def test_demoted_controller_has_resigned_when_the_command_ends(user, admin):
    controller_id = admin.describe_cluster().controller_id

    printed = user.run("cluster", "demote", controller_id)

    is_controller = admin.describe_cluster().controller_id == controller_id
    assert ("still the controller" in printed) == is_controller  # it resigns only twice a minute


@pytest.mark.parametrize("command", ["demote", "reinstate"])
def test_unknown_broker_is_rejected_with_the_known_ones(user, shared, command):
    user.connect_to(shared.bootstrap)

    printed = user.run("cluster", command, 7, status=1)

    assert "broker 7 does not exist; the brokers are 0, 1, 2" in printed


def test_brokers_describe_their_delays(shared, admin):
    with Producer(shared.bootstrap) as producer:
        producer.send_and_wait("web", b"x")

    assert eventually(lambda: admin.describe_broker(1).delays).number > 0


def test_doctor_advises_to_reinstate_a_broker_that_an_operator_demoted(user, admin):
    held = user.holdings()
    user.run("cluster", "demote", 2)

    with user.resolving(
        "tools/health/degradation_checks.py:check_demotions",
        "cluster reinstate",
        "demoted by an operator",
        held=held,
    ) as advice:
        assert "under-replicated" not in user.run("doctor", status=1)
        advice.follow()


def test_overview_shows_the_demotion(user, shared, admin):
    user.run("cluster", "demote", 2)

    assert "Broker 2 was demoted by an operator at" in page(shared.brokers[0], "/")


def test_no_broker_invites_a_restart_while_one_is_demoted(user, shared, admin):
    def synced(broker_id, status):
        listen = f"http.listen=127.0.0.1:{shared.brokers[broker_id].http_port}"
        return user.run("health", "--synced", "--set", listen, status=status)

    eventually(lambda: all(synced(each, None) == "ok\n" for each in range(3)))
    page(shared.brokers[0], "/syncedz")
    user.run("cluster", "demote", 2)
    shared.brokers[2].stop()
    shared.brokers[2].start()

    for broker_id in range(3):
        assert "Broker 2 (demoted by an operator) is out of sync" in synced(broker_id, 1)
    assert page(shared.brokers[0], "/syncedz") == "ok\n"  # its pod stays ready

    user.run("cluster", "reinstate", 2)
    eventually(lambda: all(synced(each, None) == "ok\n" for each in range(3)))
