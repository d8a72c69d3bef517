"""The program that docs/streams.md begins with does what the page says."""

import json
import re
import subprocess
import sys

import pytest

from tests.support.repository import ROOT

pytestmark = [pytest.mark.streams, pytest.mark.timeout(120)]
confluent_kafka = pytest.importorskip("confluent_kafka")

PAGE = ROOT / "docs" / "streams.md"


def test_program_raises_an_alert(ottla_broker, tmp_path):
    program, *_ = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    producer = confluent_kafka.Producer({"bootstrap.servers": ottla_broker.kafka})
    for status in (200, 500):
        producer.produce("views", json.dumps({"url": "/", "status": status}))
    assert producer.flush(30) == 0
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": ottla_broker.kafka,
            "group.id": "test",
            "auto.offset.reset": "earliest",
            "allow.auto.create.topics": True,
        }
    )
    consumer.subscribe(["alerts"])
    environment = {"OTTLA_KAFKA_BOOTSTRAP": ottla_broker.kafka, "XDG_DATA_HOME": str(tmp_path)}
    with subprocess.Popen([sys.executable, "-c", program], env=environment) as running:
        message = None
        while message is None or message.error():
            message = consumer.poll(60)
            assert message is not None
        running.kill()
    consumer.close()
    assert json.loads(message.value()) == {"url": "/", "status": 500}
