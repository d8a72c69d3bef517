"""Four brokers with TLS and clients of both protocols fill the dashboard, and raise no alarm."""

import json
import re
import subprocess
from contextlib import closing, suppress
from urllib.request import urlopen

import confluent_kafka
import pytest

from ottla.cli.certificates.create import make_certificates
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer, Worker
from ottla.model.errors import GroupIdNotFoundError
from tests.checks.monitoring.brokers import cluster_of, fall_behind
from tests.checks.monitoring.prometheus import FILES, program, wait_until

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(120)]

WITH_OWN_TESTS = re.compile(r"-\$job|ottla_mirror_|ottla_producer_eviction_idle")
PANELS = [
    each
    for each in json.loads((FILES / "dashboard.json").read_text())["panels"]
    if "targets" in each and not WITH_OWN_TESTS.search(each["targets"][0]["expr"])
]


@pytest.fixture(scope="module")
def job(jobs):
    return jobs["sound"]


@pytest.fixture(scope="module")
def cluster(job, tmp_path_factory):
    certificates = tmp_path_factory.mktemp("certificates")
    make_certificates(certificates, brokers=4, hosts=(), clients=("client",), days=365)
    settings = {"archive.location": str(tmp_path_factory.mktemp("archive"))}
    settings["http.metrics.authentication.required"] = "false"
    with cluster_of(job, settings, certificates=certificates) as started:
        yield started


@pytest.fixture(scope="module", autouse=True)
def clients(cluster, job):
    """The group `late` is behind, and `joining` in a rebalance; all else is well."""
    names = {"ca": "ca.pem", "certificate": "client.pem", "key": "client-key.pem"}
    tls = {f"ssl_{kind}_location": str(cluster.certificates / name) for kind, name in names.items()}
    kafka = {key.replace("_", "."): value for key, value in tls.items()}
    kafka |= {
        "bootstrap.servers": cluster.kafka_bootstrap,
        "security.protocol": "SSL",
        "log_level": 0,
    }
    fall_behind(cluster.bootstrap, "late", "old", **tls)
    transactional = confluent_kafka.Producer({**kafka, "transactional.id": "open"})
    with (
        Admin(cluster.bootstrap, **tls) as admin,
        Producer(cluster.bootstrap, **tls) as producer,
        closing(confluent_kafka.Consumer({**kafka, "group.id": "joining"})) as member,
        Worker("jobs", lambda _: None, bootstrap_servers=cluster.bootstrap, **tls) as worker,
    ):
        archived = {"remote.storage.enable": "true", "local.retention.ms": "100"}
        archived["max.topic.bytes"] = "1000000"
        admin.create_topics([NewTopic("archived", 1, configs=archived)])
        producer.send_and_wait("archived", b"x")
        producer.send_and_wait("web", b"x")
        member.subscribe(["web"])
        transactional.init_transactions(30)
        transactional.begin_transaction()
        transactional.produce("web", b"x")
        transactional.flush(30)
        with suppress(GroupIdNotFoundError):
            admin.describe_group("unknown")
        yield producer
        transactional.abort_transaction(30)
        worker.stop()
        cluster.kill()  # or the member would wait for its rebalance


def test_only_the_alerts_of_the_two_groups_fire(job):
    job.wait_firing("OttlaGroupBehind", 'group="late", topic="old"')
    job.wait_firing("OttlaGroupRebalancing", 'group="joining"')
    # These depend on the machine of the tests.
    others = 'alertname!~"OttlaDiskAlmostFull|OttlaDiskFillingUp|OttlaWritesSlow"'

    job.wait_for(f'count(ALERTS{{job="$job", {others}}}) == 2')


@pytest.mark.parametrize("panel", PANELS, ids=lambda panel: panel["title"])
def test_panel_shows_a_number(job, clients, panel):
    query = panel["targets"][0]["expr"].replace("$__rate_interval", "1m")

    def has_number():
        clients.send_and_wait("web", b"x")
        return any(each["value"][1] != "NaN" for each in job.query(query))

    wait_until(has_number, query)


def test_lag_is_known_of_partitions_that_the_coordinator_lacks(job):
    job.wait_for('count(count by (instance) (ottla_partition_segments{topic="old"})) == 4')

    job.wait_for('count(ottla_group_lag_records{group="late"} == 2) == 4')
    job.wait_for('count(ottla_group_lag_seconds{group="late"} >= 3600 < 3900) == 4')


def test_open_transaction_is_counted_with_its_age(job):
    job.wait_for('sum(ottla_transactions_open{job="$job"}) == 1')
    job.wait_for('ottla_transactions_oldest_age_seconds{job="$job"} > 0 < 120')


@pytest.mark.parametrize("method", ["kafka.Produce", "ProduceStream.Request"])
def test_writes_of_both_protocols_are_timed(job, method):
    job.wait_for(f'ottla_request_seconds_sum{{job="$job", method="{method}"}} > 0')


def test_names_follow_the_conventions_of_prometheus(job):
    for port in job.ports:
        with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=20) as page:
            subprocess.run([program("promtool"), "check", "metrics"], input=page.read(), check=True)
