"""Whole brokers, in virtual time: a queue's read error reaches subscribers at any broker."""

import pytest

from ottla.cluster.api.subscribe import SubscribeRequest
from ottla.model.errors import StorageError
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import Subscriber, poll_at
from tests.simulation.small_cluster import running_cluster
from tests.simulation.test_archive import OLD, Archiving

pytestmark = pytest.mark.slow

QUEUE = SubscribeRequest(topic=OLD.topic, queue=True)


def test_every_broker_reports_a_failed_store_and_no_job_loses_an_attempt():
    with running_cluster(has_archive=True) as cluster:
        archiving = Archiving(cluster)
        archiving.create()
        archiving.write_and_archive()
        archiving.store.is_down = True

        subscribers = [Subscriber(cluster, number, QUEUE) for number in range(3)]
        cluster.until(lambda: all(each.errors for each in subscribers), 60_000)

        for error in (each.errors[0] for each in subscribers):
            assert isinstance(error, StorageError)
            assert "archived offsets 0 to" in str(error)
        archiving.store.is_down = False
        cluster.wait(15_000)
        first = poll_at(cluster, 0, QUEUE).parts[0]
        assert (first.records[0].offset, first.delivery_count) == (0, 1)
