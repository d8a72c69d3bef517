"""Tells a leader which partitions of one link are *indexing*: their key index is far behind.

Copying a log is much faster than indexing it. So a partition is checked before each begin and each
acknowledgement outside a round, by which it could join the in-sync set, and at each heartbeat.
"""

from collections.abc import Callable, Iterable

from ottla.cluster.replicas.partitions.follower import Following
from ottla.v1.replication_pb2 import FollowRequest


class IndexReport:
    """See the module."""

    def __init__(self, is_indexing: Callable[[Following], bool]) -> None:
        self._is_indexing = is_indexing
        self._with_index: dict[Following, None] = {}
        self._indexing: set[int] = set()
        self._reported: set[int] = set()
        """Both have handles."""

    def add(self, following: Following) -> None:
        """Note a partition that has got its handle."""
        if following.has_key_index:
            self._with_index[following] = None

    def remove(self, following: Following) -> None:
        """Forget a partition."""
        self._with_index.pop(following, None)
        self._indexing.discard(following.handle)

    def call_opened(self) -> None:
        """Note that the leader knows nothing."""
        self._reported = set()

    def add_to(self, request: FollowRequest, mentioned: Iterable[Following]) -> None:
        """Check the ``mentioned`` partitions, or all for a heartbeat, and report any change."""
        with_index = self._with_index
        if not (with_index or self._reported):
            return
        for following in (
            with_index if request.alive else filter(with_index.__contains__, mentioned)
        ):
            if self._is_indexing(following):
                self._indexing.add(following.handle)
            else:
                self._indexing.discard(following.handle)
        if self._indexing != self._reported:
            request.indexing.SetInParent()
            request.indexing.handles.extend(sorted(self._indexing))
            self._reported = set(self._indexing)
