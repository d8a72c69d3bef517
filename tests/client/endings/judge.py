"""Runs a program until it ends, and compares what it has finished with what its successor gets."""

import json
import re

from ottla.client.blocking import Consumer, Producer
from tests.support.worker_programs import PATIENCE_S, running

RECORDS = 10

SETTINGS = {
    "group.consumer.session.timeout.ms": "600000",
    "group.share.record.lock.duration.ms": "60000",
    "group.initial.rebalance.delay.ms": "0",
}
"""No timeout expires during a test, so a successor that begins has not waited for one."""


def fill(address, topic):
    with Producer(address) as producer:
        for number in range(RECORDS):
            producer.send(topic, str(number))


def finished_in(output):
    return [int(each) for each in re.findall(r"^finished (\d+)$", output, re.MULTILINE)]


def successor_begins_at(address, topic, group=None):
    """Return the offset of the first record that the group's next member gets."""
    with Consumer(
        topic,
        bootstrap_servers=address,
        group_id=group or topic,
        enable_auto_commit=False,
    ) as successor:
        taken = successor.getmany(timeout_ms=PATIENCE_S * 1000, max_records=1)
        successor.rewind()
    assert taken, "the successor got no record"
    ((record,),) = taken.values()
    return record.offset


def outcome(program, directory, address, topic, successor, **options):
    """Return the numbers that the program has finished, and the result of ``successor``."""
    with running(directory, "-c", program.source, address, topic, json.dumps(options)) as run:
        run.process.wait(PATIENCE_S)
        finished = finished_in(run.output.read_text())
        assert finished[:3] == [0, 1, 2], run.output.read_text()
        return finished, successor()  # while the program's children still run
