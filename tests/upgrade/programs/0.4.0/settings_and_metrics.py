"""A broker takes the settings of 0.4.0, archives a topic, and has the archive's metrics."""

import re
import tempfile
from urllib.request import ProxyHandler, build_opener

from harness import broker, until

from ottla.client import ArchiveStatus, NewTopic
from ottla.client.blocking import Admin, Consumer, Producer

SETTINGS = {
    "archive.cache.bytes": "100000000",
    "archive.delete.delay.ms": "60000",
    "archive.embedded": "false",
    "grpc.replication.listen": "",
    "log.local.retention.bytes": "1",
    "log.local.retention.ms": "1000",
    "log.remote.copy.disable": "false",
    "log.remote.delete.on.disable": "false",
    "log.remote.storage.enable": "true",
    "log.retention.check.interval.ms": "200",
}
METRICS = """
ottla_archive_downloaded_bytes_total ottla_archive_read_failures_total ottla_partition_archived_bytes
ottla_partition_upload_is_behind ottla_partition_upload_waiting_bytes
""".split()


def archived(admin):
    (status,) = (each.archive for each in admin.describe_broker(0).log_directories[0].partitions)
    return status if status and status.local_start_offset else None


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as store, broker(SETTINGS | {"archive.location": store}) as ready:
        with Admin(ready["grpc"]) as admin, Producer(ready["grpc"]) as producer:
            admin.create_topics([NewTopic("old", 1)])
            producer.send_and_wait("old", b"first")
            status = until(lambda: archived(admin))
        assert isinstance(status, ArchiveStatus) and status.archived_bytes and status.end_offset == 1
        assert (status.upload_error, status.deletion_error, status.read_error) == ("", "", "")
        assert (status.waiting_bytes, status.waiting_ms, status.unreadable_objects) == (0, 0, 0)
        assert not status.is_behind and status.backlog
        with Consumer("old", bootstrap_servers=ready["grpc"], auto_offset_reset="earliest") as consumer:
            assert consumer.getone().value == b"first"
        with build_opener(ProxyHandler({})).open(f"http://{ready['http']}/metrics", timeout=60) as page:
            assert set(METRICS) <= set(re.findall(r"^# TYPE (\w+)", page.read().decode(), re.M))
    print("done")
