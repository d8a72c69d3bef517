"""The advice for brokers that share a machine separates their replicas, and starts them."""

import pytest

from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

RACKS = "aab"


def on_two_machines(facts):
    """All brokers of a test run on one machine, so their racks stand in for machines."""
    answers = {}
    for number, each in facts.answers.items():
        machine = replace(each.broker.machine, machine_id=RACKS[number])
        answers[number] = replace(each, broker=replace(each.broker, machine=machine))
    return replace(facts, answers=answers)


def test_rebalance_separates_replicas_on_one_machine(user):
    racks = {number: {"broker.rack": rack} for number, rack in enumerate(RACKS)}
    with ClusterProcesses(size=len(racks), settings_of=racks) as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "web", "--partitions", 1, "--replication-factor", 2)
        user.run("topic", "reassign", "web", "--partition", 0, "--replicas", "0,1")

        with user.resolving(
            "tools/health/load_checks.py:check_shared_machines",
            "cluster rebalance",
            "several replicas on one machine",
            change=on_two_machines,
        ) as advice:
            advice.follow("--yes")


def test_dead_server_is_shown_and_started(user):
    racks = {number: {"broker.rack": rack} for number, rack in enumerate("abcdd")}
    with ClusterProcesses(size=len(racks), settings_of=racks) as cluster:
        user.connect_to(cluster.bootstrap)
        held = user.holdings()
        for broker in cluster.brokers[3:]:
            broker.stop()

        with user.resolving(
            "tools/health/cluster_checks.py:_dead_server",
            "cluster status",
            "(brokers 3, 4)",
            held=held,
        ) as advice:
            assert "server\t127.0.0.1\td\t3,4\t3,4" in advice.follow()
            cluster.start()
