"""Print a topic's records from some days ago until now, whether they are archived or on disk.

python examples/archive/replay.py TOPIC DAYS [BOOTSTRAP]
"""

import sys
import time

from ottla.client.blocking import Consumer


def replay(topic: str, days: float, bootstrap: str = "127.0.0.1:7092") -> None:
    """Seek to a time in each partition, and read until the consumer has caught up."""
    since_ms = int((time.time() - days * 86_400) * 1000)
    with Consumer(topic, bootstrap_servers=bootstrap) as consumer:
        starts = consumer.offsets_for_times(dict.fromkeys(consumer.assignment(), since_ms))
        for partition, start in starts.items():
            if start is not None:  # otherwise all its records are older, and it stays at its end
                consumer.seek(partition, start.offset)
        while any(consumer.lag().values()):
            for records in consumer.getmany(timeout_ms=500).values():
                for record in records:
                    print(record.partition, record.offset, record.value)


if __name__ == "__main__":
    replay(sys.argv[1], float(sys.argv[2]), *sys.argv[3:])
