"""Reads survive failures or fail clearly, respect access rules, and include archived records."""

import signal
import subprocess
import sys

import pyarrow as pa
import pytest

from ottla import tables
from ottla.client import LogTruncatedError, TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import OttlaError
from ottla.storage.uuid_text import uuid_to_text
from ottla.tables.topic import FETCH_BYTES
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.commands import run_ottla
from tests.support.lost_chunks import lose_chunks
from tests.tables.topics import T0, Topics, wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

LARGE = [b"x" * (FETCH_BYTES // 8)] * 32


def partition_of(bootstrap, topic):
    with Admin(bootstrap) as admin:
        return admin.describe_topics([topic])[0].partitions[0]


@pytest.mark.faults
def test_scan_continues_when_its_leader_is_killed():
    with ClusterProcesses() as cluster, Topics(cluster.bootstrap) as topics:
        topic = topics.new(LARGE, replicas=3)
        scan = topics.scan(topic, columns=["_offset"])
        first = next(scan)
        cluster.brokers[partition_of(cluster.bootstrap, topic).leader].kill()

        assert pa.Table.from_batches([first, *scan])["_offset"].to_pylist() == list(range(32))
        assert len(topics.read(topic, after=scan.position)) == 0


@pytest.mark.faults
def test_partition_that_stays_unavailable_fails_the_read_and_ctrl_c_ends_the_wait():
    with ClusterProcesses() as cluster, Topics(cluster.bootstrap) as topics:
        topic = topics.new(LARGE)
        scan = topics.scan(topic, request_timeout_ms=3_000)
        next(scan)
        cluster.brokers[partition_of(cluster.bootstrap, topic).leader].kill()
        command = [sys.executable, "-m", "ottla", "sql", f"from {topic}"]
        with subprocess.Popen([*command, "--bootstrap", cluster.bootstrap]) as waiting:
            with pytest.raises(OttlaError, match=f"cannot read {topic}-0 at offset"):
                list(scan)
            with pytest.raises(subprocess.TimeoutExpired):
                waiting.wait(4)
            waiting.send_signal(signal.SIGINT)

            assert waiting.wait(10) == 130


@pytest.mark.faults
def test_unclean_election_fails_a_scan_and_a_position_even_if_the_log_has_grown_again(tmp_path):
    configs = {"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
    with ClusterProcesses(size=5, data_directory=tmp_path) as cluster:
        with Topics(cluster.bootstrap) as topics:
            topic = topics.new([b"kept"], replicas=2, configs=configs)
            early = tables.position_of(topics.read(topic))
            leader, follower = (
                cluster.brokers[n] for n in partition_of(cluster.bootstrap, topic).replicas
            )
            follower.stop()
            topics.send(topic, LARGE)
            late, scan = tables.position_of(topics.read(topic)), topics.scan(topic)
            next(scan)
        leader.kill()
        follower.start()
        options = {"bootstrap_servers": cluster.bootstrap}
        with Admin(cluster.bootstrap) as admin:
            wait_until(
                lambda: (
                    admin.describe_topics([topic])[0].partitions[0].leader
                    == cluster.brokers.index(follower)
                )
            )
            assert admin.list_offsets({TopicPartition(topic, 0): -1})[topic, 0].offset == 1

        with pytest.raises(LogTruncatedError):
            tables.read(topic, after=late, **options)
        with Producer(**options) as producer:
            for _ in range(40):
                producer.send(topic, b"new")
        with pytest.raises(LogTruncatedError):
            tables.read(topic, after=late, **options)
        with pytest.raises(LogTruncatedError):
            list(scan)
        assert tables.read(topic, after=early, **options)["value"].to_pylist() == ["new"] * 40


@pytest.mark.slow
def test_secured_cluster_is_read_with_the_rights_of_the_user(tmp_path):
    certs = tmp_path / "certs"
    run_ottla("certs", "create", "--out", certs)
    files = {"ssl_ca_location": certs / "ca.pem", "ssl_certificate_location": certs / "client.pem"}
    files |= {"ssl_key_location": certs / "client-key.pem"}
    settings = {"authorizer.enable": "true", "super.users": "User:CN=client"}
    with (
        ClusterProcesses(size=1, certificates=certs, settings=settings) as cluster,
        Topics(cluster.bootstrap, **files) as topics,
    ):
        topic, hidden = topics.new(), topics.new([{"n": 2}])
        topics.send(topic, [topics.register(f"{topic}-value", '"long"') + b"\x02"])
        topics.admin.set_password("ann", "correct horse")
        rule = (PatternType.LITERAL, "User:ann", "*", Operation.READ, Permission.ALLOW)
        topics.admin.create_acls([Acl(ResourceType.TOPIC, topic, *rule)])
        ann = {"username": "ann", "password": "correct horse"}

        assert topics.column(topic, "value") == [1]
        assert topics.sql(f"select value from {topic}", latest=False, **ann)[
            "value"
        ].to_pylist() == [1]
        with pytest.raises(tables.TableError, match="specify latest=False"):
            topics.read(topic, **ann)
        with pytest.raises(OttlaError, match=hidden):
            topics.sql(f"from {hidden}", latest=False, **ann)


@pytest.mark.slow
def test_archived_records_are_included_and_a_missing_object_fails_the_read(tmp_path):
    settings = {"archive.location": str(tmp_path), "log.retention.check.interval.ms": "200"}
    configs = {
        "remote.storage.enable": "true",
        "local.retention.ms": "200",
        "segment.bytes": "1048576",
    }
    with (
        ClusterProcesses(size=1, settings=settings) as cluster,
        Topics(cluster.bootstrap) as topics,
    ):
        topic, lost = (topics.new(configs=configs) for _ in range(2))
        position = tables.position_of(topics.read(topic))
        with Producer(cluster.bootstrap, transactional_id="t") as producer:
            for turn in range(6):
                values = [{"turn": turn, "padding": "x" * 1_000}] * 500
                producer.begin_transaction()
                for each in (topic, lost):
                    topics.send(each, values, producer=producer, timestamp_ms=T0 + turn)
                producer.abort_transaction() if turn == 2 else producer.commit_transaction()

        def is_archived(name):
            archive = partition_of(cluster.bootstrap, name).archive
            return archive and archive.local_start_offset >= 3_006

        wait_until(lambda: is_archived(topic) and is_archived(lost))
        topics.send(topic, [{"turn": 6}])

        query = f"select turn, count(*) as n from {topic} {{}} group by 1 order by 1"
        assert topics.sql(query.format("")).to_pydict() == {
            "turn": [0, 1, 3, 4, 5, 6],
            "n": [500] * 5 + [1],
        }
        late = "where _timestamp >= '2023-11-14 22:13:20.004Z'"
        assert topics.sql(query.format(late))["turn"].to_pylist() == [4, 5, 6]
        assert len(topics.read(topic, after=position)) == 2_501

        (described,) = topics.admin.describe_topics([lost])
        objects = tmp_path.rglob(f"{uuid_to_text(described.topic_id)}/*/*/*")
        largest = max(objects, key=lambda path: path.stat().st_size)
        lose_chunks(largest.parent, int(largest.name.partition("-")[0]))
        with pytest.raises(OttlaError, match=f"cannot read {lost}-0"):
            topics.read(lost)
