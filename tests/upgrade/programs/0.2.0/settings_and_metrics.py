"""Start a broker with every setting that 0.2.0 added, and read every metric that it added."""

import re
from urllib.request import ProxyHandler, build_opener

from harness import broker, until, web_server

from ottla.client import ConfigResource, NewTopic, TopicPartition
from ottla.client.blocking import Admin, Producer

SETTINGS = {
    "allow.everyone.if.no.acl.found": "true",
    "authorizer.enable": "true",
    "authorizer.metrics.names.enable": "true",
    "background.threads": "10",
    "connections.max.reauth.ms": "600000",
    "controlled.shutdown.enable": "true",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.copies.enable": "true",
    "delete.topic.enable": "true",
    "fetch.purgatory.purge.interval.requests": "1000",
    "grpc.authentication.required": "false",
    "grpc.inter.broker.listener": "INSIDE",
    "grpc.security.protocol.map": "INSIDE:PLAINTEXT",
    "http.console.enable": "true",
    "http.console.hosts": "console.example",
    "inter.broker.listener.name": "PLAINTEXT",
    "leader.replication.throttled.rate": "100000000",
    "listen.host": "127.0.0.1",
    "log.cleaner.backoff.ms": "100",
    "log.cleaner.dedupe.buffer.size": "16777216",
    "log.cleaner.delete.retention.ms": "3600000",
    "log.cleaner.enable": "true",
    "log.cleaner.io.buffer.load.factor": "0.9",
    "log.cleaner.io.buffer.size": "524288",
    "log.cleaner.io.max.bytes.per.second": "100000000",
    "log.cleaner.max.compaction.lag.ms": "86400000",
    "log.cleaner.min.cleanable.ratio": "0.25",
    "log.cleaner.min.compaction.lag.ms": "0",
    "log.cleaner.threads": "1",
    "log.disk.reserve.bytes": "1000000",
    "log.flush.scheduler.interval.ms": "9223372036854775807",
    "log.flush.start.offset.checkpoint.interval.ms": "60000",
    "log.verification.interval.ms": "86400000",
    "log.verification.max.bytes.per.second": "1000000",
    "num.io.threads": "8",
    "num.network.threads": "3",
    "num.recovery.threads.per.data.dir": "2",
    "num.replica.fetchers": "1",
    "process.roles": "broker,controller",
    "producer.purgatory.purge.interval.requests": "1000",
    "queued.max.requests": "500",
    "replica.alter.log.dirs.io.max.bytes.per.second": "9223372036854775807",
    "replica.fetch.backoff.ms": "1000",
    "replica.fetch.max.bytes": "1048576",
    "replica.fetch.min.bytes": "1",
    "replica.fetch.response.max.bytes": "10485760",
    "replica.fetch.wait.max.ms": "500",
    "replica.high.watermark.checkpoint.interval.ms": "5000",
    "replica.socket.receive.buffer.bytes": "65536",
    "replica.socket.timeout.ms": "30000",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
    "sasl.oauthbearer.clock.skew.seconds": "10",
    "sasl.oauthbearer.expected.audience": "ottla",
    "sasl.oauthbearer.expected.issuer": "provider",
    "sasl.oauthbearer.sub.claim.name": "sub",
    "share.coordinator.state.topic.min.isr": "2",
    "share.coordinator.state.topic.replication.factor": "3",
    "socket.listen.backlog.size": "50",
    "socket.receive.buffer.bytes": "102400",
    "socket.send.buffer.bytes": "102400",
    "super.users": "User:ANONYMOUS",
    "transaction.max.timeout.ms": "800000",
    "transaction.state.log.min.isr": "1",
    "transaction.state.log.num.partitions": "3",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.segment.bytes": "10485760",
    "transactional.id.expiration.ms": "86400000"
}

METRICS = """
ottla_broker_is_controller ottla_broker_is_ready ottla_certificate_end_timestamp_seconds
ottla_cluster_brokers ottla_cluster_leaderless_partitions ottla_compacted_logs_total
ottla_compaction_cleanable_bytes ottla_compaction_dirty_ratio ottla_compaction_failed_logs
ottla_compaction_finished_timestamp_seconds ottla_compaction_read_bytes_total
ottla_compaction_removed_bytes_total ottla_compaction_seconds_total ottla_directory_is_full
ottla_group_lag_records ottla_group_lag_seconds ottla_group_lags_left_out ottla_group_members
ottla_group_state ottla_groups ottla_groups_left_out ottla_kept_truncations
ottla_partitions_under_min_insync ottla_transactions_oldest_age_seconds ottla_transactions_open
ottla_transactions_overdue
""".split()

SAMPLES = [
    r'ottla_broker_is_controller 1',
    r'ottla_broker_is_ready 1',
    r'ottla_cluster_brokers{state="\w+"} 1',
    r'ottla_directory_is_full{path=".+"} 0',
    r'ottla_group_lag_records{group="g",partition="0",topic="web"} 1',
    r'ottla_group_lag_seconds{group="g",partition="0",topic="web"} ',
    r'ottla_group_members{group="g"} 0',
    r'ottla_transactions_open 1',
]


def main(ready, settings):
    def scrape():
        with build_opener(ProxyHandler({})).open(f"http://{ready['http']}/metrics", timeout=60) as page:
            return page.read().decode()

    with Admin(ready["grpc"]) as admin, Producer(ready["grpc"], transactional_id="t") as producer:
        resource = ConfigResource.broker(0)
        found = {entry.key: entry.value for entry in admin.describe_configs([resource])[resource]}
        assert {k: found.get(k) for k in settings if found.get(k) != settings[k]} == {}
        admin.create_topics([NewTopic("web", 1, 1), NewTopic("open", 1, 1)])
        admin.alter_group_offsets("g", {TopicPartition("web", 0): 0})
        with Producer(ready["grpc"]) as plain:
            plain.send_and_wait("web", b"unread")
        with producer.transaction():
            producer.send_and_wait("open", b"v")
            until(lambda: all(re.search(f"^{sample}", scrape(), re.M) for sample in SAMPLES), 30)
    assert set(METRICS) <= set(re.findall(r"^# TYPE (\w+)", scrape(), re.M))


if __name__ == "__main__":
    with web_server(lambda *_: (200, {"keys": []})) as url:
        urls = {"http.console.connect.worker": url, "sasl.oauthbearer.jwks.endpoint.url": url}
        with broker(SETTINGS | urls | {"grpc.listen": "INSIDE://127.0.0.1:0"}) as line:
            main(line, SETTINGS | urls)
    print("done")
