"""A client whose clock is years from the broker's loses nothing, and waits as long as it asks to.

It is the broker's clock that is set, which a client cannot tell from its own being wrong.
"""

import time

import pytest

from ottla.client import EARLIEST, LATEST, NewTopic, TopicPartition, blocking
from ottla.client.results import ResultStore, close_stores
from ottla.testing.cluster_processes import ClusterProcesses
from tests.celery.celery_site import Site
from tests.support.commands import run_ottla
from tests.support.polling import wait_until
from tests.support.wall_clocks import MINUTE_S, YEAR_S

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

ORDERS = TopicPartition("orders", 0)


@pytest.fixture(params=[2 * YEAR_S, -2 * YEAR_S], ids=["client behind", "client ahead"])
def ahead_s(request):
    return request.param


@pytest.fixture
def cluster(tmp_path, clocks, ahead_s):
    clocks.set(0, ahead_s=ahead_s)
    with ClusterProcesses(size=1, data_directory=tmp_path, launcher=clocks) as cluster:
        yield cluster
        close_stores()


@pytest.fixture
def admin(cluster):
    with blocking.Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic(ORDERS.topic, 1, configs={"key.index": "true"})])
        yield admin


def test_a_result_has_the_brokers_timestamp_and_its_own_lifetime(cluster, ahead_s):
    store = ResultStore.of("results", {"bootstrap_servers": cluster.bootstrap}, MINUTE_S)
    store.put(b"kept", b"1", lifetime_s=MINUTE_S)
    store.put(b"brief", b"1", lifetime_s=0.1)

    wait_until(lambda: store.get(b"brief") is None)
    timestamp_ms = store.get_many([b"kept"])[b"kept"].timestamp_ms
    assert abs(timestamp_ms / 1000 - time.time() - ahead_s) < MINUTE_S


def test_a_countdown_is_neither_early_nor_late(cluster, admin, tmp_path):
    with Site(cluster.bootstrap, tmp_path) as site:
        site.send("now")
        site.send("later", countdown=3)
        sent_s, queue = time.monotonic(), TopicPartition(site.queue, 0)
        partitions = range(len(admin.describe_topics([queue.topic])[0].partitions))
        ends = {queue._replace(partition=number): LATEST for number in partitions}

        wait_until(lambda: sum(each.offset for each in admin.list_offsets(ends).values()) == 2)
        assert time.monotonic() - sent_s > 1


def test_emptying_by_age_keeps_recent_records(cluster, admin):
    with blocking.Keys(ORDERS.topic, cluster.bootstrap) as orders:
        orders.put(b"order-7", b"paid")

    bootstrap = f"--bootstrap={cluster.bootstrap}"
    run_ottla("topic", "empty", ORDERS.topic, "--before=1h", "--yes", bootstrap)

    assert admin.list_offsets({ORDERS: EARLIEST})[ORDERS].offset == 0
