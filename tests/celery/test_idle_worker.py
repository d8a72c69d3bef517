"""An idle Celery worker does not poll the brokers, and still learns of new work at once."""

import re
import time
from collections import Counter
from urllib.request import urlopen

import pytest

from ottla.client.blocking import Admin
from ottla.client.end_wait import WAIT_MAX_MS
from ottla.client.end_watch import POLL_INTERVAL_S
from ottla.testing.cluster_processes import ClusterProcesses
from tests.celery.celery_site import Site
from tests.celery.test_ends import Shop
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

POLLS = ("DescribeTopics", "ListOffsets", "Fetch", "KeyStream.Request")
SOON_S = WAIT_MAX_MS / 1000 / 2
"""A wait that has missed its news lasts longer."""


@pytest.fixture(scope="module")
def cluster():
    """Other tests would add their requests to those that are counted."""
    with ClusterProcesses(size=1) as cluster:
        yield cluster


def polls(cluster):
    with urlopen(f"{cluster.brokers[0].http_url}/metrics") as page:
        rows = re.findall(r'ottla_requests_total\{.*method="(.+)"\} (.+)', page.read().decode())
    counts = Counter()
    for method, count in rows:
        counts[method] += float(count) * (method in POLLS)
    return counts


def wait_for_silence(cluster):
    def is_silent():
        before = polls(cluster)
        time.sleep(2 * POLL_INTERVAL_S)
        return polls(cluster) == before

    wait_until(is_silent, timeout_s=SOON_S)


def test_idle_worker_is_silent_until_a_sender_creates_a_priority_step(cluster, tmp_path):
    backend = f"ottla://{cluster.bootstrap}"
    with Site(cluster.bootstrap, tmp_path) as site, site.worker(BACKEND=backend) as worker:
        site.send("echo", ["first"])
        worker.wait_for("echo first")
        wait_for_silence(cluster)

        site.send("echo", ["urgent"], priority=3)
        worker.wait_for("echo urgent")


def reject(shop):
    result = shop.step.delay()
    shop.take().reject()
    return result


def reject_in_a_new_priority_step(shop):
    result = shop.step.apply_async(priority=3)
    shop.take().reject()
    return result


def cancel_first_step_of_chain(shop):
    result = (shop.step.s() | shop.step.s())()
    shop.admin.purge_queue(shop.queue)
    return result


@pytest.mark.parametrize(
    "ways",
    [
        [reject, reject_in_a_new_priority_step],
        [cancel_first_step_of_chain] * 2,  # The first creates the topic of results.
    ],
)
def test_silent_watch_ends_the_results_of_jobs_that_end(cluster, tmp_path, ways):
    with Admin(cluster.bootstrap) as admin, Shop(cluster.bootstrap, tmp_path, admin) as shop:
        shop.watch.start()
        for way in ways:
            wait_for_silence(cluster)
            result = way(shop)
            wait_until(result.ready, timeout_s=SOON_S)
