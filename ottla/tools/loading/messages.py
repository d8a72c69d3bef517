"""What ``LoaderTask.java`` and its loader send each other, as lines of JSON.

The task sends a :class:`Start`, and then a :class:`Batch` at least once per second. Each gets a
:class:`Reply`.
"""

import msgspec


class Start(msgspec.Struct, kw_only=True):
    """The settings."""

    config: dict[str, str]
    """The connector's, with its secrets."""
    kafka: dict[str, str] = {}
    """How the worker connects to the brokers."""
    advertised_registries: list[str] = []
    """The brokers' ``schema.registry.advertised``."""


class Topic(msgspec.Struct, kw_only=True):
    """A topic that is assigned to the task."""

    id: str
    partitions: list[int]
    cleanup_policy: str
    delete_retention_ms: int


class Record(msgspec.Struct, array_like=True, gc=False):
    """A record as it is in its topic."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int | None
    key: bytes | None
    value: bytes | None
    headers: dict[str, bytes | None]


class Brokers(msgspec.Struct, kw_only=True):
    """The task's cluster."""

    cluster_id: str = ""
    grpc_servers: str = ""
    """Empty if the brokers do not state them."""


class Batch(msgspec.Struct, kw_only=True):
    """The records of one poll."""

    assignment: dict[str, Topic] | None = None
    """All topics, after a rebalance or with a new id; the consumer's positions are then unknown."""
    brokers: Brokers | None = None
    """If the task has looked them up again."""
    records: list[Record] = []


class Position(msgspec.Struct, frozen=True):
    """The offset of the next record of a partition."""

    topic: str
    partition: int
    offset: int


class Reply(msgspec.Struct, kw_only=True):
    """What the task's consumer must do."""

    seek: list[Position] = []
    paused: list[str] = []
    """The topics that must not be read now; all others are resumed."""
    loaded: list[Position] = []
    """New offsets to commit. They only show the lag: the destination has the true ones."""
    failure: str = ""
    """Why the loader exits."""
