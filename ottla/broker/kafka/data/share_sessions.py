"""The share sessions of Kafka's clients (KIP-932), for ShareFetch and ShareAcknowledge.

A session belongs to a group, a member and a connection. Epoch 0 opens it, -1 closes it, and the
epochs in between count up across both requests. When it is closed or replaced, or its connection
ends, its records are released. Because a connection handles one request at a time, so does a
session.
"""

from collections.abc import Iterable
from typing import Final

from ottla.broker.kafka.handling import Connection
from ottla.cluster.api.share import DeliveryService, ShareSession
from ottla.model.errors import (
    InvalidRequestError,
    InvalidShareSessionEpochError,
    ShareSessionNotFoundError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.share_state import SharePartitionId

OPENING_EPOCH: Final = 0
CLOSING_EPOCH: Final = -1
_EPOCH_MAX: Final = 2**31 - 1

_Key = tuple[str, str, str]
"""Principal, group and member: one user cannot replace the session of another."""


class KafkaShareSession:
    """A session of the service, with what Kafka's protocol adds."""

    def __init__(self, key: _Key, session: ShareSession, connection: Connection) -> None:
        self.key: Final = key
        self.session: Final = session
        self.connection: Final = connection
        self.next_epoch = 1
        self.reading: Final[dict[TopicPartition, SharePartitionId]] = {}
        self.inactive: Final[dict[SharePartitionId, None]] = {}
        """Partitions that the service does not read: new ones, and those that failed. They stay in
        the session until the client forgets them, and every fetch retries them. The handler reports
        their number to the service, which bounds the partitions of all sessions."""

    def add(self, partitions: Iterable[SharePartitionId]) -> None:
        """Add partitions; raises :exc:`InvalidRequestError` if there are too many."""
        self.inactive.update(dict.fromkeys(partitions))
        if len(self.inactive) > PARTITIONS_PER_REQUEST_MAX:
            raise InvalidRequestError(
                f"a share session can have at most {PARTITIONS_PER_REQUEST_MAX} partitions; "
                "subscribe to fewer topics"
            )

    def forget(self, partitions: Iterable[SharePartitionId]) -> None:
        """Stop reading partitions."""
        forgotten = set(partitions)
        if not forgotten:
            return
        removed = [name for name, each in self.reading.items() if each in forgotten]
        for name in removed:
            del self.reading[name]
        for each in forgotten:
            self.inactive.pop(each, None)
        self.session.update((), removed)


class ShareSessions:
    """The sessions of all connections. The service bounds their number."""

    def __init__(self, delivery: DeliveryService) -> None:
        self._delivery = delivery
        self._sessions: dict[_Key, KafkaShareSession] = {}

    def check_group(self, group_id: str) -> None:
        """Raise if the caller may not use the group. That error precedes all others."""
        self._delivery.check_group(group_id)

    def open(self, connection: Connection, group_id: str, member_id: str) -> KafkaShareSession:
        """Open a session in place of the member's last one; raises as the service does."""
        key = connection.principal, group_id, member_id
        if (previous := self._sessions.get(key)) is not None:
            self.close(previous)
        opened = KafkaShareSession(
            key, self._delivery.open_session(group_id, member_id), connection
        )
        self._sessions[key] = opened
        connection.on_close[opened] = lambda: self.close(opened)
        return opened

    def resume(
        self, connection: Connection, group_id: str, member_id: str, epoch: int
    ) -> KafkaShareSession:
        """Return the session that a request continues or closes, and advance its epoch.

        Raises:
            ShareSessionNotFoundError, InvalidShareSessionEpochError: the client must open another.
        """
        found = self._sessions.get((connection.principal, group_id, member_id))
        if found is None or found.connection.number != connection.number:
            self.check_group(group_id)
            raise ShareSessionNotFoundError(
                f"member {member_id[:100]!r} has no share session on this connection; open one "
                "with epoch 0"
            )
        if epoch != CLOSING_EPOCH:
            if epoch != found.next_epoch:
                raise InvalidShareSessionEpochError(
                    f"the request has share session epoch {epoch}, but the next one is "
                    f"{found.next_epoch}; open a new session with epoch 0"
                )
            found.next_epoch = epoch % _EPOCH_MAX + 1
        return found

    def close(self, closed: KafkaShareSession) -> None:
        """End a session, and release its records."""
        if self._sessions.get(closed.key) is closed:
            del self._sessions[closed.key]
        closed.connection.on_close.pop(closed, None)
        closed.session.close()
