"""A broker takes the settings of 0.6.0, and has its metrics."""

import re
from urllib.request import ProxyHandler, build_opener

from harness import broker

from ottla.client import ConfigResource, NewTopic
from ottla.client.blocking import Admin

SETTINGS = {
    "auto.broker.demotion.enable": "false",
    "brokers.per.machine": "2",
    "clock.jump.delay.ms": "3600000",
    "group.consumer.migration.policy": "disabled",
    "group.resume.at.log.start": "false",
    "log.max.topic.bytes": "1000000000",
    "ssl.expired.connections.close.enable": "true",
}
METRICS = """
ottla_broker_is_demoted ottla_clock_offset_seconds ottla_cluster_broker_is_demoted
ottla_deletions_are_postponed ottla_disk_delay_seconds ottla_event_loop_delay_seconds
ottla_group_missed_records ottla_link_delay_seconds ottla_mirror_behind_seconds ottla_mirror_has_problem
ottla_mirror_lag_offsets ottla_mirror_report_age_seconds ottla_partition_size_limit_bytes
ottla_partition_size_limit_used_bytes ottla_partitions_under_replicated_by_demotion
""".split()

if __name__ == "__main__":
    with broker(SETTINGS) as ready, Admin(ready["grpc"]) as admin:
        (entries,) = admin.describe_configs([ConfigResource.broker(0)]).values()
        assert {each.key: each.value for each in entries if each.key in SETTINGS} == SETTINGS
        admin.create_topics([NewTopic("limited", 1)])
        assert admin.describe_topics(["limited"])[0].partitions[0].size_limit.topic_limit_bytes == 1_000_000_000
        with build_opener(ProxyHandler({})).open(f"http://{ready['http']}/metrics", timeout=60) as page:
            assert set(METRICS) <= set(re.findall(r"^# TYPE (\w+)", page.read().decode(), re.M))
    print("done")
