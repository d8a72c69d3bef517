"""A broker takes the settings of 0.3.0, serves Kafka's share consumer, and has its metrics."""

import re
from urllib.request import ProxyHandler, build_opener

from confluent_kafka import ShareConsumer
from harness import broker

from ottla.client import ConfigResource
from ottla.client.blocking import Admin, Producer

SETTINGS = {
    "auto.broker.fill.delay.ms": "1000",
    "auto.broker.fill.enable": "false",
    "auto.broker.fill.throttled.rate": "1000000",
    "group.share.delivery.count.limit": "4",
    "group.share.heartbeat.interval.ms": "1000",
    "group.share.max.record.lock.duration.ms": "600000",
    "group.share.max.share.sessions": "100",
    "group.share.max.size": "50",
    "group.share.min.record.lock.duration.ms": "2000",
    "group.share.partition.max.record.locks": "500",
    "group.share.record.lock.duration.ms": "20000",
    "group.share.retry.backoff.max.ms": "60000",
    "group.share.retry.backoff.ms": "10",
    "group.share.session.timeout.ms": "50000",
    "http.api.allowed.origins": "https://app.example.org",
    "http.api.enable": "true",
    "http.api.hosts": "api.example.org",
    "http.console.cluster.name": "shop",
    "http.metrics.authentication.required": "false",
    "http.tls.required": "false",
    "inter.broker.authentication.required": "true",
    "log.disk.timeout.ms": "60000",
    "scheduled.records.max": "1000",
    "ssl.certificate.hosts.check.enable": "false",
}
NOT_COMPARED = {
    "inter.broker.secret.value": "s" * 40,
    "inter.broker.secret.location": "",
    "http.console.schema.registry.ssl.ca.location": "",
    "http.console.schema.registry.url": "",
    "schema.registry.advertised": "",
}
METRICS = """
ottla_accepts_unauthenticated_brokers ottla_directory_is_stalled ottla_scheduled_overdue_seconds
ottla_scheduled_pending_records ottla_scheduled_records_total ottla_share_acknowledged_records_total
ottla_share_dead_letter_failures_total ottla_share_dead_letters_total ottla_share_dead_records
ottla_share_deleted_records_total ottla_share_expired_locks_total ottla_share_oldest_age_seconds
ottla_share_partitions_left_out ottla_share_records ottla_share_sessions
""".split()

if __name__ == "__main__":
    with broker(SETTINGS | NOT_COMPARED) as ready, Admin(ready["grpc"]) as admin, Producer(ready["grpc"]) as producer:
        resource = ConfigResource.broker(0)
        found = {entry.key: entry.value for entry in admin.describe_configs([resource])[resource]}
        assert {key: found[key] for key in SETTINGS} == SETTINGS
        admin.create_queue("jobs", partitions=1)
        producer.send_and_wait("jobs", b"now")
        producer.send_and_wait("jobs", b"later", delay=3600)
        consumer = ShareConsumer({"bootstrap.servers": ready["kafka"], "group.id": "jobs"})
        consumer.subscribe(["jobs"])
        assert next(message for _ in range(120) for message in consumer.poll(0.5)).value() == b"now"
        consumer.close()
        with build_opener(ProxyHandler({})).open(f"http://{ready['http']}/metrics", timeout=60) as page:
            text = page.read().decode()
    assert set(METRICS) <= set(re.findall(r"^# TYPE (\w+)", text, re.M))
    assert re.search(r"^ottla_scheduled_pending_records 1", text, re.M)
    print("done")
