"""After a tombstone and compaction, no file of a real broker has the old value."""

from contextlib import suppress

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from tests.support.polling import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(90)]

SECRET = b"erase-me@people.example"
QUICK = {
    "OTTLA_LOG_FLUSH_OFFSET_CHECKPOINT_INTERVAL_MS": "1000",
    "OTTLA_LOG_CLEANER_BACKOFF_MS": "200",
    "OTTLA_LOG_SEGMENT_DELETE_DELAY_MS": "0",
}


def directories_with_secret(data):
    found = set()
    for path in data.rglob("*"):
        with suppress(OSError):
            if SECRET in path.read_bytes():
                found.add(path.parent.name)
    return found


def test_deleted_value_leaves_the_segments_and_the_journal_of_a_quiet_broker(tmp_path):
    configs = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1000"}
    with BrokerProcess(data_directory=tmp_path, environment=QUICK) as broker:
        with Admin(broker.grpc_address) as admin:
            admin.create_topics([NewTopic("people", partitions=1, configs=configs)])
        with Producer(broker.grpc_address) as producer:

            def is_journaled():  # The first records are written before the journal is ready.
                producer.send_and_wait("people", SECRET, key=b"42")
                return "journal" in directories_with_secret(tmp_path)

            wait_until(is_journaled)

            producer.send_and_wait("people", None, key=b"42")

        wait_until(lambda: not directories_with_secret(tmp_path), timeout_s=60, interval_s=0.5)
