"""``ottla doctor`` reports a fault of a server once, however many brokers run on it."""

import random
from itertools import product

import pytest

from ottla.client.addresses import Address
from ottla.client.admin.servers import Server, are_groups, servers_of
from ottla.model.load import CONSOLE_CLIENT_ID, BrokerLoad
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.finding import Severity
from ottla.tools.health.load_checks import check_replica_sets
from tests.tools.health.servers import cluster_of, ids_on, without
from tests.tools.health.test_checks import BROKERS, NOW_MS, SOUND, answered, only
from tests.tools.health.test_load_checks import FULL, SHOP

EIGHTEEN = (6, 6, 6)


def test_brokers_with_one_host_and_one_rack_share_a_server():
    places = {3: ("b", ""), 1: ("a", ""), 0: ("b", ""), 2: ("a", "other")}
    brokers = [
        replace(BROKERS[0], broker_id=at, address=Address(host, 7092 + at), rack=rack)
        for at, (host, rack) in places.items()
    ]

    assert servers_of(brokers) == [
        Server("b", "", (0, 3)),
        Server("a", "", (1,)),
        Server("a", "other", (2,)),
    ]


@pytest.mark.parametrize(("sizes", "grouped"), [((3,), False), ((1, 1), False), ((1, 2), True)])
def test_lists_are_grouped_unless_all_or_no_brokers_share_a_server(sizes, grouped):
    assert are_groups(servers_of(cluster_of(sizes).cluster.brokers)) is grouped


def test_eighteen_healthy_brokers_have_no_finding():
    assert examine(cluster_of(EIGHTEEN)) == []


@pytest.mark.parametrize("seed", range(20))
def test_any_dead_server_is_one_finding_that_names_its_brokers(seed):
    chance = random.Random(seed)
    sizes = [chance.randint(2, 6)] * chance.randint(3, 5)
    host = f"s{chance.randrange(len(sizes))}"
    facts = without(host, sizes)

    problem = only(facts).problem

    ids = ", ".join(map(str, ids_on(facts, host)))
    assert problem.startswith(f"Server {host} is down or unreachable (brokers {ids}).")
    assert "partitions are under-replicated: web-" in problem
    assert ("restart no other server" in only(facts).remedy) is (host in {"s0", "s1", "s2"})


def test_dead_server_names_the_partitions_that_are_offline_because_of_it():
    (found,) = [
        each for each in examine(without("s2", EIGHTEEN, replicas=1)) if "offline" in each.problem
    ]

    assert found.problem.startswith("Server s2 is down")
    assert found.topics == ("web",)


def test_scripts_also_get_the_consequences_of_a_dead_server():
    found = examine(without("s2", EIGHTEEN), with_consequences=True)

    assert [each.check for each in found] == ["brokers", "metadata quorum", "partitions"]


def test_server_whose_fenced_broker_responds_is_not_dead():
    facts = replace(without("s2", (2, 2, 2)), loads={2: BrokerLoad()})

    assert [each.problem[:8] for each in examine(facts)] == ["Broker 2", "Broker 5"]


def test_brokers_of_a_server_with_the_same_remedy_are_one_finding():
    first, second = examine(cluster_of(EIGHTEEN, dead=(4, 5, 8, 11)))

    assert first.problem.startswith("Broker 4 at s1:7093 is not serving, and ")
    assert second.problem == "Broker 5 at s2:7093 is not serving. Also on s2: broker 8, 11."


@pytest.mark.parametrize(
    "fault", [{"now_ms": NOW_MS - 90_000}, {"file_system": "nfs"}, {"open_files_max": 1024}]
)
def test_fault_of_a_machine_is_one_finding_for_people_and_one_per_broker_for_scripts(fault):
    facts = cluster_of((3, 3, 3))
    faulty = {at: answered(at, machine_id="s1", **fault) for at in ids_on(facts, "s1")}
    facts = replace(facts, answers=facts.answers | faulty)

    assert only(facts).problem.endswith(" Also on s1: broker 4, 7.")
    assert [each.broker_id for each in examine(facts, with_consequences=True)] == [1, 4, 7]


def test_expiring_certificates_are_one_finding_per_server():
    facts = cluster_of(EIGHTEEN)
    brokers = [replace(each, certificate_ends_at_ms=NOW_MS + 1) for each in facts.cluster.brokers]

    assert len(examine(replace(facts, cluster=replace(facts.cluster, brokers=brokers)))) == 3


@pytest.mark.extended
def test_console_is_not_among_the_costliest_clients():
    load = replace(FULL, clients=(replace(SHOP, client_id=CONSOLE_CLIENT_ID), SHOP))

    assert "Costliest clients: 'shop" in only(replace(SOUND, loads={0: load})).problem


def scattered(**options):
    """Each of twelve brokers leads a partition with each broker of the other servers."""
    facts = cluster_of((4, 4, 4), **options)
    (topic,) = facts.topics
    mixed = product(*(ids_on(facts, f"s{server}") for server in range(3)))
    partitions = [
        replace(topic.partitions[0], replicas=ids, in_sync_replicas=ids, leader=ids[0])
        for ids in ((*each[n:], *each[:n]) for each in mixed for n in range(3))
    ]
    return replace(facts, topics=(replace(topic, partitions=tuple(partitions)),))


def test_scattered_replicas_are_a_note_that_recommends_a_rebalance():
    found = only(scattered())

    assert "replicates to 8 others on average, where 2 would be enough" in found.problem
    assert (found.severity, found.command) == (Severity.NOTE, "ottla cluster rebalance")


def test_scattered_replicas_are_not_reported_while_a_rebalance_would_not_regroup_them():
    assert list(check_replica_sets(scattered(dead=[4]))) == []
