"""Alerts about replicas and the quorum are silent until brokers are hurt, and then fire."""

import shutil
import time
from contextlib import suppress

import confluent_kafka
import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.common.record.batch import split_batches
from ottla.model.errors import ElectionNotNeededError
from tests.checks.monitoring.brokers import cluster_of
from tests.checks.monitoring.prometheus import wait_until
from tests.integration.disks.test_restored_copies import (
    WEB,
    cut_last_batches,
    leader_of_web,
    produce,
    reported_ends,
)

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(120)]


class TestDeadBroker:
    @pytest.fixture(scope="class")
    @classmethod
    def job(cls, jobs):
        """Broker 3 dies with partitions of one and of two replicas, during a transaction."""
        job = jobs["hurt"]
        with cluster_of(job) as cluster:
            with Admin(cluster.bootstrap) as admin:
                admin.create_topics([NewTopic("single", 4, 1), NewTopic("double", 4, 2)])
            producer = confluent_kafka.Producer(
                {
                    "bootstrap.servers": cluster.kafka_bootstrap,
                    "transactional.id": "hangs",
                    "transaction.timeout.ms": 4000,
                    "log_level": 0,
                }
            )
            producer.init_transactions(30)
            producer.list_topics("single", 30)
            job.wait_quiet("Ottla(Broker|Partitions|Transaction).*")
            producer.begin_transaction()
            for number in range(4):
                producer.produce("single", b"x", partition=number)
            assert producer.flush(30) == 0
            cluster.brokers[3].kill()
            yield job

    def test_it_is_down(self, job):
        job.wait_firing("OttlaBrokerDown", f'instance="127.0.0.1:{job.ports[3]}"')

    def test_partition_with_one_replica_is_offline(self, job):
        job.wait_firing("OttlaPartitionsOffline")

    def test_partitions_with_two_replicas_lack_one(self, job):
        job.wait_firing("OttlaPartitionsUnderReplicated")

    def test_partitions_with_two_replicas_refuse_writes(self, job):
        job.wait_firing("OttlaPartitionsUnderMinInsync")

    def test_transaction_cannot_end(self, job):
        job.wait_firing("OttlaTransactionHanging")


class TestTwoReplicas:
    @pytest.fixture(scope="class")
    @classmethod
    def cluster(cls, jobs, tmp_path_factory):
        """Brokers 0 and 3 have web-0."""
        with cluster_of(jobs["lossy"], data_directory=tmp_path_factory.mktemp("lossy")) as cluster:
            with Admin(cluster.bootstrap) as admin:
                admin.create_topics([NewTopic("web", 1, 2)])
                admin.reassign({WEB: [0, 3]})
                wait_until(
                    lambda: (
                        set(admin.describe_topics(["web"])[0].partitions[0].in_sync_replicas)
                        == {0, 3}
                    )
                )
            yield cluster

    @pytest.fixture
    def job(self, jobs, cluster):
        cluster.start()
        return jobs["lossy"]

    def test_follower_that_stalls_makes_writes_slow(self, job, cluster):
        follower = cluster.brokers[3]  # no voter: a controller that stalls would be replaced
        with Admin(cluster.bootstrap) as admin, suppress(ElectionNotNeededError):
            admin.elect_leaders([WEB])
        wait_until(lambda: leader_of_web(cluster.bootstrap) == 0)
        with Producer(cluster.bootstrap) as producer:
            producer.send_and_wait("web", b"x")
            job.wait_for('ottla_request_seconds_count{job="$job", method="ProduceStream.Request"}')
            with job.causing("OttlaWritesSlow"):
                follower.pause()
                producer.send("web", b"x")
                time.sleep(1.5)  # the fault itself
                follower.resume()

    def test_leader_that_lost_records_makes_its_follower_keep_them(self, job, cluster):
        produce(cluster, 10)
        segment = cluster.directory_of(3) / "web-0" / f"{0:020d}.log"
        wait_until(lambda: len(split_batches(segment.read_bytes())) >= 10)
        with job.causing("OttlaRecordsKept"):
            cluster.kill()
            cut_last_batches(segment, 5)
            shutil.rmtree(cluster.directory_of(3) / "journal")  # or it would bring them back
            for broker in cluster.brokers[1:]:
                broker.launch()
            for broker in cluster.brokers[1:]:
                broker.wait_ready()
            address = cluster.brokers[1].grpc_address
            wait_until(lambda: 3 in reported_ends(address))
            with Admin(address) as admin:
                admin.elect_leaders([WEB], unclean=True)
            wait_until(lambda: leader_of_web(address) == 3)
            cluster.brokers[0].start()

    def test_one_voter_of_three_is_no_controller_and_not_ready(self, job, cluster):
        with job.causing("OttlaNoController"), job.causing("OttlaBrokerNotReady"):
            cluster.brokers[0].kill()
            cluster.brokers[1].kill()


def test_demoted_broker_fires_no_alert_about_its_replicas(jobs):
    job = jobs["demoted"]
    with cluster_of(job) as cluster, Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic("web", 3, 3)])
        with job.causing("OttlaBrokerDemoted", 'broker="1", cause="operator"'):
            admin.set_demoted(1, demoted=True)

        job.wait_for('sum(ottla_partitions_under_replicated{job="$job"}) == 3')
        job.wait_quiet("OttlaPartitions.*")
