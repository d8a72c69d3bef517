"""A broker has the metrics of 0.5.0."""

import re
from urllib.request import ProxyHandler, build_opener

from harness import broker

METRICS = """
ottla_broker_is_saturated ottla_event_loop_busy_seconds_total ottla_event_loop_cpu_wait_seconds_total
ottla_key_index_failed_partitions ottla_key_index_lag_offsets ottla_key_index_rebuilds_total
ottla_key_index_size_bytes ottla_scheduler_turns_total ottla_scheduler_used_seconds_total
ottla_scheduler_waited_seconds_total ottla_scheduler_waiting_turns
""".split()

if __name__ == "__main__":
    with broker() as ready:
        with build_opener(ProxyHandler({})).open(f"http://{ready['http']}/metrics", timeout=60) as page:
            assert set(METRICS) <= set(re.findall(r"^# TYPE (\w+)", page.read().decode(), re.M))
    print("done")
