"""Makes an application's output follow the contracts of its topics (:mod:`ottla.model.contract`).

An application may have only a Kafka address, so it asks with ``DescribeConfigs``. Nothing is asked
before a topic's first record.
"""

import syslog
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, ConfigResource

from ottla.model.contract import CONTRACT_CLIENT_ID, CONTRACT_ENTRY, Contract

DESCRIBE_TIMEOUT_S: Final = 30

REFRESH_S: Final = 60
"""A topic's new schema is noticed after this time."""


class Contracts:
    """The contracts of the topics that one application writes."""

    def __init__(self, kafka: Mapping[str, Any]) -> None:
        """``kafka`` is librdkafka's connection."""
        self._kafka = kafka
        self._known: dict[str, tuple[Contract, float]] = {}

    def of(self, topic: str) -> Contract:
        """Return a contract. Only the first call for a topic raises :exc:`KafkaException`."""
        contract, until_s = self._known.get(topic, (None, 0.0))
        if contract is not None and time.monotonic() < until_s:
            return contract
        with suppress(*([] if contract is None else [KafkaException])):
            contract = self._describe(topic)
        assert contract is not None
        self._known[topic] = contract, time.monotonic() + REFRESH_S
        return contract

    def _describe(self, topic: str) -> Contract:
        own = {"client.id": CONTRACT_CLIENT_ID, "log_level": syslog.LOG_WARNING}
        admin = AdminClient({**self._kafka, **own})
        admin.poll(0)  # asks for a token, if that is how it logs in
        resource = ConfigResource("topic", topic)
        described = admin.describe_configs([resource], request_timeout=DESCRIBE_TIMEOUT_S)
        entry = described[resource].result().get(CONTRACT_ENTRY)
        return Contract() if entry is None else msgspec.json.decode(entry.value, type=Contract)
