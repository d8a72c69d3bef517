"""``ottla doctor`` compares a cluster with its plan, and gives advice that suits such a cluster."""

import json

from ottla.cli.connection import Connection
from ottla.cli.doctor.planned_servers import planned_servers
from ottla.client.addresses import Address
from ottla.common.security.identity import INSTALLER_PRINCIPAL
from ottla.model.replacing import replace
from ottla.model.server_plan import ServerPlan
from ottla.tools.health.checks import examine
from ottla.tools.health.facts import NO_RESPONSE, Endpoint
from ottla.tools.health.machine_checks import check_addresses
from ottla.tools.health.plan_checks import check_missing_servers
from tests.tools.health.servers import cluster_of, without
from tests.tools.health.test_checks import only

THREE = (1, 1, 1)


def installed(peers, bootstrap=()):
    settings = {"super.users": INSTALLER_PRINCIPAL, "controller.quorum.bootstrap.servers": peers}
    addresses = tuple(Address(host, 7092) for host in bootstrap)
    return replace(cluster_of(THREE), broker_settings={0: settings}, bootstrap=addresses)


def test_planned_server_that_never_joined_is_a_finding():
    facts = replace(cluster_of(THREE), planned_servers=("s0", "s1", "s2", "s3"))

    assert only(facts).problem.startswith("The plan has s3, but the cluster does not.")


def test_server_that_is_down_is_not_also_missing():
    facts = replace(without("s2", THREE), planned_servers=("s0", "s1", "s2"))

    assert "servers" not in {each.check for each in examine(facts)}


def test_without_the_plan_a_server_is_missing_only_if_brokers_and_client_both_name_it():
    facts = installed("s0:7092,missing:7092,removed:7092", ("s0", "missing", "balancer"))

    (finding,) = check_missing_servers(facts)

    assert finding.problem.startswith("The plan has missing, but")


def test_removed_server_in_an_outdated_plan_is_not_planned(tmp_path):
    record = ServerPlan(revision=2, installed_on="s0", removed_servers=(2,))
    cluster = replace(cluster_of(THREE).cluster, server_plan=record)
    servers = [{"name": "s0", "number": 1}, {"name": "removed", "number": 2}]
    (tmp_path / "prod").mkdir()
    (tmp_path / "prod" / "plan.json").write_text(
        json.dumps({"cluster": {"cluster_id": cluster.cluster_id, "servers": servers}})
    )
    connection = Connection(profile=str(tmp_path / "prod.toml"))

    assert planned_servers(connection, cluster) == ("s0",)
    assert planned_servers(connection, replace(cluster, cluster_id="another")) == ()


def test_closed_port_of_a_server_gets_no_advice_to_change_a_fixed_setting():
    closed = Endpoint(
        broker_id=0, listener="SASL_SSL", address=Address("s0", 9092), failure=NO_RESPONSE
    )

    (finding,) = check_addresses(replace(installed("s0:7092"), endpoints=(closed,)))

    assert finding.remedy.startswith("Open these ports")
    assert finding.command == ""
