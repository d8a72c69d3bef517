"""No job runs twice while every broker is restarted, although jobs are running all the time."""

import threading
from collections import Counter
from itertools import count

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from ottla.testing.sandbox import OttlaCluster
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]

PARTITIONS = 3


@pytest.fixture(params=[1, 3])
def cluster(request):
    with OttlaCluster(size=request.param) as started:
        yield started


def test_long_and_short_jobs_run_once(cluster, caplog):
    runs, restarted, numbers = [], threading.Event(), count(PARTITIONS)

    def run(number: int, job):
        runs.append((number, job.attempt))
        restarted.wait(120 if number < PARTITIONS else 0.02)

    def send_short_jobs():
        while not restarted.wait(0.01):
            number = next(numbers)
            producer.send("jobs", number, partition=number % PARTITIONS)

    def is_in_sync():
        topics = admin.describe_topics(include_internal=True)
        partitions = [each for topic in topics for each in topic.partitions]
        return all(len(each.in_sync_replicas) == len(cluster.brokers) for each in partitions)

    def is_finished():
        queue = admin.describe_queue("jobs")
        return not (queue.waiting or queue.locked or queue.unavailable)

    cluster.queue("jobs", partitions=PARTITIONS)
    with (
        Admin(address := cluster.direct_grpc) as admin,
        Producer(address) as producer,
        Worker("jobs", run, bootstrap_servers=address, slots=6),
        Worker("jobs", run, bootstrap_servers=address, slots=6),
    ):
        for number in range(PARTITIONS):
            producer.send("jobs", number, partition=number)
        wait_until(lambda: len(runs) == PARTITIONS)
        (sender := threading.Thread(target=send_short_jobs)).start()
        try:
            for broker in cluster.brokers:
                broker.stop()
                broker.start()
                wait_until(is_in_sync)
                admin.elect_leaders()
                wait_until(lambda before=len(runs): len(runs) > before + 30)  # noqa: B008
        finally:
            restarted.set()
            sender.join()
        producer.flush()
        wait_until(is_finished)

    assert Counter(runs) == Counter((number, 1) for number in range(next(numbers)))
    assert "again" not in caplog.text
