"""``send`` knows a topic's size limit, whether the topic or the broker's file sets it."""

import pytest

from ottla.client import ConfigChange, ConfigResource
from ottla.client.blocking import Admin, Producer
from ottla.model.errors import MessageTooLargeError

pytestmark = pytest.mark.integration


@pytest.mark.ottla(settings={"message.max.bytes": "2500000"})
def test_send_raises_exactly_for_records_above_the_limit_in_force(ottla_broker, ottla_topic):
    with Producer(ottla_broker.grpc) as producer, Admin(ottla_broker.grpc) as admin:
        assert producer.send_and_wait(ottla_topic, bytes(2_000_000)).offset == 0
        with pytest.raises(MessageTooLargeError, match="2500000"):
            producer.send(ottla_topic, bytes(3_000_000))

        change = ConfigChange("max.message.bytes", "4000000")
        admin.alter_configs({ConfigResource.topic(ottla_topic): [change]})

        assert producer.send_and_wait(ottla_topic, bytes(3_000_000)).offset == 1
        with pytest.raises(MessageTooLargeError, match="4000000"):
            producer.send(ottla_topic, bytes(5_000_000))
