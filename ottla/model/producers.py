"""What brokers remember of idempotent producers: as they report it, and as they hand it over."""

from dataclasses import dataclass
from typing import Final, NamedTuple

RETRY_WINDOW_MS: Final = 900_000
"""Clients stop retrying long before this: by default, after two to five minutes."""

VARIOUS: Final = "*"
"""Stands for the client ids, hosts or principals that were too many to count separately."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProducerCreator:
    """The clients with one principal and client id that have created producers."""

    principal: str
    client_id: str
    host: str
    """The address that has created most."""
    states: int
    """New producers, counted once per partition, and new publisher names."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProducerMemory:
    """The producer states of one broker, and their evictions in the last two to four hours."""

    states: int = 0
    """Producers in memory, counted once per partition."""
    states_max: int = 0
    """How many fit into the broker's budget."""
    evicted: int = 0
    """States that were forgotten before ``producer.id.expiration.ms``."""
    idle_ms: int = 0
    """The shortest idle time among those."""
    creators: tuple[ProducerCreator, ...] = ()
    """The clients that created most, first. Empty unless the caller may alter the cluster."""


class EncodedProducers(NamedTuple):
    """The contents of a ``.snapshot`` file and of its ``.producers`` file, for a new replica."""

    snapshot: bytes
    earlier: bytes
