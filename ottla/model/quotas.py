"""The kinds of client quota, by Kafka's names, and the entities that can have them."""

from typing import Final

from ottla.model.image import QuotaEntity

PRODUCER_BYTE_RATE: Final = "producer_byte_rate"
"""Bytes a second that a client may send to each broker."""
CONSUMER_BYTE_RATE: Final = "consumer_byte_rate"
"""Bytes a second that each broker sends to a client."""
REQUEST_PERCENTAGE: Final = "request_percentage"
"""How much of a broker's time a client may take; 100: all of it."""
CONTROLLER_MUTATION_RATE: Final = "controller_mutation_rate"
"""Partitions a second that a client may create and delete through each broker."""
CONNECTION_CREATION_RATE: Final = "connection_creation_rate"
"""Connections a second that an address may open to each broker."""
MAX_CONNECTIONS: Final = "max_connections"
"""Connections that a user may have to each broker at a time. Kafka has no such quota."""

_BYTE_RATES: Final = (PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE)
_OF_CLIENTS: Final = (*_BYTE_RATES, REQUEST_PERCENTAGE, CONTROLLER_MUTATION_RATE)
ALL_KEYS: Final = (*_OF_CLIENTS, MAX_CONNECTIONS, CONNECTION_CREATION_RATE)
FRACTIONS: Final = frozenset({REQUEST_PERCENTAGE, CONTROLLER_MUTATION_RATE})
"""Quotas that need not be whole numbers."""


def quota_keys(entity: QuotaEntity) -> tuple[str, ...]:
    """Return the quotas that an entity can have."""
    if entity.ip is not None:
        return (CONNECTION_CREATION_RATE,)
    if entity.topic_prefix is not None:
        return _BYTE_RATES
    return _OF_CLIENTS if entity.client_id is not None else (*_OF_CLIENTS, MAX_CONNECTIONS)
