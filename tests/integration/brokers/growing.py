"""Takes a cluster of real brokers from one to three, five and three other brokers, under load."""

import json
import os
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from ottla.client.blocking import Admin
from ottla.testing.broker_process import BrokerProcess, hold_free_port
from tests.checks.upgrade.versions import NEW, finish
from tests.integration.advice.user import eventually
from tests.support.commands import run_ottla

PAUSE_MAX_S = 2.0
LOAD_LEVEL = 2
"""The load has records and transactions; see ``tests/checks/upgrade/states/levels.py``."""
LOAD_PER_CORE_MAX = 2
"""Above this, a long pause proves nothing, and the test is reported as not run."""
SETTINGS = (
    "group.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=4",
    "transaction.state.log.num.partitions=4",
)


def _leave(broker, log):
    """End a broker, and keep its log beside its data."""
    with suppress(AssertionError):  # It has never started.
        log.write_text(broker.stderr())
    broker.leave()


class GrowingCluster(ExitStack):
    """Six brokers, of which none runs at first. Broker 0 has no quorum settings at all."""

    def __init__(self, directory: Path):
        super().__init__()
        self.brokers = [
            BrokerProcess(
                data_directory=directory,
                grpc_port=self._held_port(),
                http_port=self._held_port(),
                kafka_port=self._held_port(),
                subcommand=("broker",),
                start_timeout_s=120,
            )
            for _ in range(6)
        ]
        for broker_id, broker in enumerate(self.brokers):
            self.callback(_leave, broker, directory / f"broker-{broker_id}.log")
        self._configure(0)

    def _held_port(self):
        """Brokers start much later. Until then, another test could take a port that is not held."""
        held = hold_free_port()
        self.callback(held.release)
        return held.port

    def _configure(self, broker_id, *more):
        replication = f"grpc.replication.listen=127.0.0.1:{self._held_port()}"
        settings = (f"node.id={broker_id}", replication, *SETTINGS, *more)
        self.brokers[broker_id].arguments = [word for each in settings for word in ("--set", each)]

    def join(self, *broker_ids, through):
        address = self.brokers[through].grpc_address
        for broker_id in broker_ids:
            self._configure(broker_id, f"controller.quorum.bootstrap.servers={address}")
            self.brokers[broker_id].launch()
        for broker_id in broker_ids:
            self.brokers[broker_id].wait_ready()

    @property
    def bootstrap(self):
        return ",".join(broker.grpc_address for broker in self.brokers if broker.is_running)

    def ottla(self, *arguments):
        """Run a command that succeeds, and return its standard output."""
        done = run_ottla("--bootstrap", self.bootstrap, *arguments, timeout_s=180)
        return done.stdout

    def replica_sets(self):
        with Admin(self.bootstrap) as admin:
            topics = admin.describe_topics(include_internal=True)
        return {frozenset(part.in_sync_replicas) for topic in topics for part in topic.partitions}

    def goals(self):
        return json.loads(self.ottla("cluster", "moves", "--json"))["goals"]

    def retire(self, *broker_ids, voters):
        self.ottla("cluster", "voters", "set", voters, "--yes")
        for broker_id in broker_ids:
            self.ottla("cluster", "drain", broker_id, "--yes")
            assert self.brokers[broker_id].stop(timeout_s=60) == 0
            eventually(lambda broker_id=broker_id: self._is_fenced(broker_id))
            self.ottla("cluster", "remove", broker_id)

    def _is_fenced(self, broker_id):
        with Admin(self.bootstrap) as admin:
            brokers = admin.describe_cluster().brokers
        return any(each.broker_id == broker_id and each.is_fenced for each in brokers)

    def start_load(self):
        """Start clients of both protocols, with groups and transactions, on one replica."""
        addresses = [(each.grpc_address, each.kafka_address) for each in self.brokers]
        grpc, kafka = (",".join(column) for column in zip(*addresses, strict=True))
        load = self.enter_context(NEW.start("load", grpc, kafka, "grow", LOAD_LEVEL, 1))
        self.callback(load.kill)
        assert load.stdout.readline() == "loaded\n"
        return load


def grow_and_replace(cluster, load):
    """Run the whole course on the running broker 0, and check the cluster and the clients."""
    cluster.join(1, 2, through=0)
    cluster.ottla("cluster", "grow", "--yes")
    assert cluster.replica_sets() == {frozenset({0, 1, 2})}
    assert "nothing to do" in cluster.ottla("cluster", "grow")

    cluster.ottla("cluster", "config", "set", "auto.broker.fill.delay.ms=0")
    cluster.join(3, 4, through=1)
    cluster.ottla("cluster", "moves", "--wait")
    assert frozenset().union(*cluster.replica_sets()) == {0, 1, 2, 3, 4}

    cluster.retire(0, 1, voters="2,3,4")
    cluster.join(5, through=3)
    cluster.retire(2, voters="3,4,5")
    assert cluster.replica_sets() == {frozenset({3, 4, 5})}

    account = finish(load)
    assert (account["grpc wrong"], account["kafka wrong"]) == ({}, {}), account
    assert not any(account[key] for key in ("unsent", "kafka errors", "other loads wrong")), account
    assert account["grpc"]["acknowledged"] == account["grpc"]["sent"] > 0
    pause_s, per_core = max(account["longest pause"].values()), os.getloadavg()[0] / os.cpu_count()
    if pause_s >= PAUSE_MAX_S and per_core > LOAD_PER_CORE_MAX:
        pytest.skip(f"clients paused for {pause_s:.1f} s at a load of {per_core:.0f} per core")
    assert pause_s < PAUSE_MAX_S, account["longest pause"]
    return account
