"""One broker's part of a list of groups or transactions."""

from collections.abc import Sequence

from msgspec import Struct


class Listed[T](Struct, frozen=True):
    """A list is complete if the parts of all brokers together have every shard."""

    entries: Sequence[T]
    shards: Sequence[int] = ()
    """The partitions of the coordinator's topic whose entries these are."""
    shard_count: int = 0
    """The number of partitions of that topic; 0 until it exists."""
