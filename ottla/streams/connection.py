"""The brokers' addresses and the client's credentials, found as ``ottla`` finds them."""

from __future__ import annotations

from typing import Final

from quixstreams.kafka import ConnectionConfig

from ottla.client.profile import Profile, load_profile
from ottla.model.limits import BATCH_BYTES_MAX

KAFKA_DEFAULT: Final = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
"""The ports of the brokers that ``ottla up`` starts: one that runs is enough."""

RESPONSE_LIMIT: Final = {"receive.message.max.bytes": 2 * BATCH_BYTES_MAX}
"""For consumers: librdkafka's default is below the largest batch that a topic can hold."""


def connection(address: str | None, profile: str | None) -> ConnectionConfig:
    """Return what a profile and the environment say, with this address if there is one.

    Raises :exc:`~ottla.model.errors.InvalidConfigError` if they say where brokers are, but not
    where these serve Kafka's protocol.
    """
    values = dict(load_profile(profile).values)
    if address is not None:
        values["kafka_bootstrap_servers"] = address
    elif "bootstrap_servers" not in values:
        values.setdefault("kafka_bootstrap_servers", KAFKA_DEFAULT)
    return ConnectionConfig.from_librdkafka_dict(Profile(values).librdkafka())
