"""Each broker gets settings of its own and the common ones, or the command is refused.

Fixed ports are above 60999, since Linux gives lower ones to outgoing connections at random.
"""

import re
from collections.abc import Sequence
from pathlib import Path

import pytest

from ottla.cli.failure import CommandError
from ottla.cli.server.local_cluster import summary
from ottla.cli.server.local_cluster_plan import ClusterPlan, Wanted, plan_cluster
from ottla.cli.server.local_voters import (
    LocalVoters,
    broker_directories,
    brokers_left_out,
    local_voters,
    voters_of,
)
from ottla.cli.server.options import Sources
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.config.brokers.sources import Found
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.ids import BrokerId
from ottla.storage.directory.quorum_voters import remember_voters

FILES = PosixFileSystem(sync=False)


class Cluster:
    """Plans clusters with the data of one directory, on any ports."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def plan(
        self,
        count: int = 3,
        settings: Sequence[str] = (),
        *,
        grpc_port: int | None = 0,
        kafka_port: int | None = 0,
        http_port: int | None = 0,
        host: str | None = None,
        certificates: Path | None = None,
    ) -> ClusterPlan:
        pairs = [text.split("=", 1) for text in settings]
        found = [Found(key, value, "--set") for key, value in pairs]
        return plan_cluster(
            Wanted(
                count=count,
                sources=Sources(None, found, self.directory),
                certificates=certificates,
                host=host,
                grpc_port=grpc_port,
                kafka_port=kafka_port,
                http_port=http_port,
            )
        )

    def refusal(self, count: int = 3, settings: Sequence[str] = ()) -> str:
        with pytest.raises(CommandError) as refused:
            self.plan(count, settings)
        return refused.value.format_message()

    def remember(self, broker_id: int, voters: set[int]) -> None:
        """Leave what a broker of a cluster with these voters leaves."""
        directory = self.directory / f"broker-{broker_id}"
        directory.mkdir(exist_ok=True)
        remember_voters(directory, frozenset(map(BrokerId, voters)), file_system=FILES)


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    return Cluster(tmp_path)


def value_in(plan: ClusterPlan, key: str) -> set[str | None]:
    return {broker.settings.get(key) for broker in plan.brokers}


def voters_in(plan: ClusterPlan) -> list[int]:
    (text,) = value_in(plan, "controller.quorum.voters")
    assert text is not None
    return [int(number) for number in re.findall(r"(\d+)@", text)]


# --- Settings of each -----------------------------------------------------------------


def test_settings_of_each_broker_are_a_configuration(cluster: Cluster) -> None:
    for broker in cluster.plan().brokers:
        config = broker_config(broker.settings)

        assert config.node.node_id == broker.node_id
        assert (config.listeners.grpc, config.listeners.http) == (broker.grpc, broker.http)
        assert {one.name: one.listen for one in config.listeners.kafka} == broker.kafka
        assert config.storage.log_dir == cluster.directory / f"broker-{broker.node_id}"
        assert config.quorum.voters[BrokerId(broker.node_id)] == broker.grpc


def test_ports_are_in_a_row(cluster: Cluster) -> None:
    brokers = cluster.plan(grpc_port=61_300).brokers

    assert [broker.grpc.port for broker in brokers] == [61_300, 61_301, 61_302]


def test_any_ports_are_all_different(cluster: Cluster) -> None:
    brokers = cluster.plan(9).brokers

    servers = [
        endpoint for one in brokers for endpoint in (one.grpc, one.http, *one.kafka.values())
    ]
    assert len({endpoint.port for endpoint in servers}) == 27


def test_rows_that_meet_are_refused(cluster: Cluster) -> None:
    with pytest.raises(CommandError, match="would be used for both gRPC and HTTP"):
        cluster.plan(grpc_port=61_100, http_port=61_102)


def test_each_listener_has_a_row_of_its_own(cluster: Cluster) -> None:
    settings = [
        "listeners=LAN://127.0.0.1:61210,NET://127.0.0.1:61220",
        "listener.security.protocol.map=LAN:PLAINTEXT,NET:PLAINTEXT",
    ]

    plan = cluster.plan(settings=settings, kafka_port=None)

    assert [broker.settings["listeners"] for broker in plan.brokers] == [
        f"LAN://127.0.0.1:{61210 + number},NET://127.0.0.1:{61220 + number}" for number in range(3)
    ]
    assert plan.kafka_bootstrap == "127.0.0.1:61210,127.0.0.1:61211,127.0.0.1:61212"


def test_one_port_for_several_listeners_is_refused(cluster: Cluster) -> None:
    settings = [
        "listeners=LAN://127.0.0.1:0,NET://127.0.0.1:0",
        "listener.security.protocol.map=LAN:PLAINTEXT,NET:PLAINTEXT",
    ]

    with pytest.raises(CommandError, match=r"several listeners \(LAN, NET\); specify their ports"):
        cluster.plan(settings=settings, kafka_port=61_210)


def test_certificates_make_the_listener_an_encrypted_one(cluster: Cluster) -> None:
    plan = cluster.plan(certificates=Path("/certs"))

    assert [list(broker.kafka) for broker in plan.brokers] == [["SSL"]] * 3
    assert re.search(r"Kafka  127\.0\.0\.1:\d+, TLS", summary(plan))


def test_brokers_without_listeners_are_said_to_have_none(cluster: Cluster) -> None:
    plan = cluster.plan(settings=["listeners="])

    assert plan.kafka_bootstrap == ""
    assert "Kafka  off" in summary(plan)


def test_brokers_that_listen_everywhere_reach_each_other_on_loopback(cluster: Cluster) -> None:
    plan = cluster.plan(host="0.0.0.0")

    (voters,) = value_in(plan, "controller.quorum.voters")
    assert voters == ",".join(
        f"{broker.node_id}@127.0.0.1:{broker.grpc.port}" for broker in plan.brokers
    )


def test_each_broker_has_its_own_certificate(cluster: Cluster) -> None:
    plan = cluster.plan(certificates=Path("/certs"))

    assert [broker.settings["ssl.certificate.location"] for broker in plan.brokers] == [
        f"/certs/broker-{number}.pem" for number in range(3)
    ]
    assert value_in(plan, "ssl.ca.location") == {"/certs/ca.pem"}


# --- What they share ------------------------------------------------------------------


def test_three_brokers_keep_three_copies_and_two_must_have_a_record(cluster: Cluster) -> None:
    plan = cluster.plan()

    assert value_in(plan, "default.replication.factor") == {"3"}
    assert value_in(plan, "min.insync.replicas") == {"2"}


def test_two_brokers_keep_two_copies_and_one_is_enough(cluster: Cluster) -> None:
    plan = cluster.plan(2)

    assert value_in(plan, "default.replication.factor") == {"2"}
    assert value_in(plan, "min.insync.replicas") == {None}


def test_groups_of_developers_do_not_wait_for_more_members(cluster: Cluster) -> None:
    key = "group.initial.rebalance.delay.ms"

    assert value_in(cluster.plan(), key) == {"0"}
    assert value_in(cluster.plan(settings=[f"{key}=500"]), key) == {"500"}


@pytest.mark.parametrize(
    ("said", "copies", "needed"),
    [
        ("default.replication.factor=1", "1", None),
        ("min.insync.replicas=1", "3", "1"),
        ("min.insync.replicas=3", "3", "3"),
    ],
)
def test_copies_are_what_the_user_said(
    cluster: Cluster, said: str, copies: str, needed: str | None
) -> None:
    plan = cluster.plan(settings=[said])

    assert value_in(plan, "default.replication.factor") == {copies}
    assert value_in(plan, "min.insync.replicas") == {needed}


@pytest.mark.parametrize(
    "said",
    [
        "node.id=4",
        "grpc.advertised=here:1",
        "controller.quorum.voters=0@a:1,1@b:1,2@c:1",
    ],
)
def test_setting_of_one_broker_is_refused_to_several(cluster: Cluster, said: str) -> None:
    key = said.partition("=")[0]

    assert f"{key} is set, but 3 brokers cannot share it" in cluster.refusal(settings=[said])


# --- Who votes ------------------------------------------------------------------------


@pytest.mark.parametrize(("count", "voters"), [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (9, 5)])
def test_new_cluster_has_an_odd_number_of_voters(count: int, voters: int) -> None:
    assert voters_of(count) == frozenset(range(voters))


def test_cluster_keeps_its_voters_when_it_grows(cluster: Cluster) -> None:
    for broker_id in range(3):
        cluster.remember(broker_id, {0, 1, 2})

    assert voters_in(cluster.plan(7)) == [0, 1, 2]


def test_single_broker_stays_the_only_voter_of_three_until_the_cluster_grows(
    cluster: Cluster,
) -> None:
    cluster.remember(0, {0})

    plan = cluster.plan(3)

    assert voters_in(plan) == [0]
    assert "Grow  ottla cluster grow" in summary(plan)


def test_single_broker_does_not_become_three_by_default(cluster: Cluster) -> None:
    cluster.remember(0, {0})
    directories = broker_directories(cluster.directory, 3)

    with pytest.raises(CommandError, match="--brokers 1, grow it with --brokers 3"):
        local_voters(directories, is_count_specified=False)
    cluster.remember(1, {0})
    assert local_voters(directories, is_count_specified=False).ids == {0}


def test_broker_without_the_changed_voters_joins_instead_of_founding(cluster: Cluster) -> None:
    first, _, new = broker_directories(cluster.directory, 3)
    voters = LocalVoters(frozenset({0, 1}), informed=frozenset({first}))
    addresses = [Address("here", port) for port in (1, 2, 3)]

    def configured(directory):
        settings = {"log.dir": str(directory), **voters.settings(directory, addresses)}
        return broker_config(settings).quorum.voters

    assert configured(new) == {}
    assert configured(first)[1] == addresses[1]


def test_brokers_with_data_beyond_the_count_are_found(cluster: Cluster) -> None:
    for broker_id in (0, 4):
        cluster.remember(broker_id, {0, 1, 2})

    assert brokers_left_out(cluster.directory, 3) == [4]


@pytest.mark.parametrize("count", [2, 1])
def test_data_of_three_brokers_is_not_started_as_fewer(cluster: Cluster, count: int) -> None:
    cluster.remember(0, {0, 1, 2})

    sentence = cluster.refusal(count)

    assert "are brokers 0, 1 and 2" in sentence
    assert "--brokers 3" in sentence


def test_data_of_one_lost_directory_is_no_reason_to_forget_the_voters(cluster: Cluster) -> None:
    cluster.remember(2, {0, 1, 2})

    assert voters_in(cluster.plan(5)) == [0, 1, 2]


# --- Output ---------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("brokers", "cores", "says"), [(3, 16, True), (3, 6, False), (8, 16, False)]
)
def test_summary_says_when_more_brokers_would_use_more_cores(cluster, brokers, cores, says):
    text = summary(cluster.plan(brokers), cores=cores)

    assert ("--brokers auto starts" in text) == says


def test_summary_has_a_line_for_each_broker(cluster: Cluster) -> None:
    plan = cluster.plan()

    lines = summary(plan).splitlines()

    assert lines[0].endswith("3 brokers are ready.")
    for line, broker in zip(lines[2:5], plan.brokers, strict=True):
        assert f"broker {broker.node_id}  gRPC  {broker.grpc}" in line
        assert f"http://{broker.http}" in line
        assert line.endswith(f"data  {broker.log_dir}")
    assert lines[6] == f"Open  http://{plan.brokers[0].http}  (console)"
    assert lines[7] == f"POST  http://{plan.brokers[0].http}/v1/topics/web/records  (HTTP API)"
    assert f"ottla topic create web --bootstrap {plan.bootstrap}" in lines[8]


def test_restricted_brokers_get_one_secret(cluster: Cluster) -> None:
    plan = cluster.plan(3, ["authorizer.enable=true"])

    (file,) = value_in(plan, "inter.broker.secret.location")
    assert len(Path(file).read_text()) > 32


@pytest.mark.parametrize(
    "settings", [[], ["authorizer.enable=true", f"inter.broker.secret.value={'x' * 32}"]]
)
def test_no_secret_is_made_where_none_is_missing(cluster: Cluster, settings: list[str]) -> None:
    cluster.plan(3, settings)

    assert not list(cluster.directory.iterdir())


def replication_ports(plan):
    return {int(each.rpartition(":")[2]) for each in value_in(plan, "grpc.replication.listen")}


@pytest.mark.parametrize("client_auth", [None, "unless-login", "required"])
def test_each_broker_gets_a_replication_port_that_it_keeps_over_restarts(tmp_path, client_auth):
    settings = [f"ssl.client.auth={client_auth}"] if client_auth else []

    plan = Cluster(tmp_path).plan(3, settings, certificates=client_auth and tmp_path)

    assert len(replication_ports(plan) - {0}) == 3


def test_clusters_side_by_side_get_different_replication_ports(tmp_path):
    one, other = (Cluster(tmp_path / name).plan() for name in ("one", "other"))

    assert replication_ports(one).isdisjoint(replication_ports(other))


def test_configured_replication_port_is_the_first_of_consecutive_ones(cluster):
    plan = cluster.plan(3, ["grpc.replication.listen=127.0.0.1:61400"])

    assert replication_ports(plan) == {61_400, 61_401, 61_402}


def test_overlap_with_replication_ports_names_their_setting(cluster):
    with pytest.raises(CommandError, match=r"--grpc-port and grpc\.replication\.listen further"):
        cluster.plan(3, ["grpc.replication.listen=127.0.0.1:61502"], grpc_port=61_500)
