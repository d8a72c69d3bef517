"""Fetch sessions, in which a consumer sends only the changes since its last fetch (KIP-227).

::

    request   session 0, epoch 0, all partitions      ->  session 17, all partitions
    request   session 17, epoch 1, what has moved     ->  session 17, what has changed
    request   session 17, epoch 2, ...

The broker keeps what the consumer requested and what it was last sent. A partition has changed if
it has records or an error, or if its high watermark or log start offset differs from what was sent.
The service reads only partitions that may have changed, so idle ones cost nothing.

A session belongs to the principal that started it, and serves one request at a time. It ends when
its consumer closes it (epoch -1, or a full fetch with its id), when it becomes empty, when it
exceeds the limit for all sessions, or when it has been idle for a while and is evicted for another.
A consumer whose session is gone, as after a restart, gets an error and starts a new one, which
costs only a round trip.

A session outlives its connection, so the weight of all sessions is bounded. Implicit sessions may
have half of it, so that they cannot keep other consumers from starting a session. No session has a
name that is invalid for a topic, or an overlong rack: its consumer is served without one.

This state machine does no I/O: the caller supplies the time and the session ids.
"""

from collections.abc import Callable, Container, Iterable, Mapping
from typing import Final

from msgspec import Struct

from ottla.broker.kafka.data.fetch_partitions import Forgotten, Named, SessionReader, TopicKey
from ottla.cluster.api.services import FetchFailed, PartitionFetched
from ottla.common.runtime.memory import memory_budget
from ottla.common.wire.messages.fetch import FetchPartition
from ottla.model.errors import (
    FetchSessionIdNotFoundError,
    FetchSessionTopicIdError,
    InvalidFetchSessionEpochError,
    InvalidTopicError,
    OttlaError,
)
from ottla.model.replacing import replace
from ottla.model.topic_names import check_topic_name

FETCH_SESSIONS_MAX: Final = 1_000
"""Fetch sessions per broker: Kafka's ``max.incremental.fetch.session.cache.slots``. A consumer
without a session lists all its partitions in every fetch, and is otherwise served the same way.
"""

TOPIC_WEIGHT: Final = 2
"""A session's *weight* is its memory, counted in partitions. A topic takes this much, with the
longest name and an error that repeats it.
"""

_CHARACTERS_PER_WEIGHT: Final = 256
"""Of a principal, at up to four bytes each."""

_RACK_CHARACTERS_MAX: Final = 256

FETCH_SESSION_EVICTED_AFTER_MS: Final = 120_000
"""A fetch session that was used within this time is not evicted, as in Kafka; the new consumer
fetches without a session instead.
"""

NO_SESSION: Final = 0
FIRST_EPOCH: Final = 0
"""The epoch that starts a session."""
LAST_EPOCH: Final = -1
"""The epoch that closes a session, or fetches without one."""
_EPOCH_MAX: Final = 2**31 - 1


class SessionRequest(Struct, frozen=True, kw_only=True):
    """The session fields of a fetch."""

    session_id: int
    epoch: int
    principal: str
    by_topic_id: bool
    partitions: Named
    forgotten: Forgotten = ()
    rack: str = ""


class _Cached:
    """One partition of a session: what is requested, and what was sent."""

    __slots__ = ("high_watermark", "log_start_offset", "requested")

    def __init__(self, requested: FetchPartition) -> None:
        self.requested = requested
        self.high_watermark = -1
        self.log_start_offset = -1


class Session:
    """One session. Its id is :data:`NO_SESSION` until its first response is complete."""

    def __init__(self, request: SessionRequest) -> None:
        self.session_id = NO_SESSION
        self.principal = request.principal
        self.by_topic_id = request.by_topic_id
        self.epoch = FIRST_EPOCH
        self.used_ms = 0
        self.is_busy = False
        self.topics: dict[TopicKey, dict[int, _Cached]] = {}
        self.partition_count = 0
        self.reader: SessionReader | None = None
        """Set by the handler; closed when the session ends."""

    @property
    def weight(self) -> int:
        """As how many partitions the session counts."""
        of_principal = len(self.principal) // _CHARACTERS_PER_WEIGHT
        return self.partition_count + TOPIC_WEIGHT * len(self.topics) + of_principal

    @property
    def partitions(self) -> Named:
        """All partitions, as they were last requested."""
        return [
            (key, [cached.requested for cached in partitions.values()])
            for key, partitions in self.topics.items()
        ]

    def check(self, request: SessionRequest) -> None:
        """Raise unless the request is the next one of this session."""
        if request.epoch != self.epoch:
            raise InvalidFetchSessionEpochError(
                f"fetch session {self.session_id} expects epoch {self.epoch}, but the request has "
                f"epoch {request.epoch}; start a new session"
            )
        if self.is_busy:
            raise InvalidFetchSessionEpochError(
                f"fetch session {self.session_id} has not responded to its last request yet; wait "
                "for the response, or start a new session"
            )
        if request.by_topic_id != self.by_topic_id:
            raise FetchSessionTopicIdError(
                f"fetch session {self.session_id} was started by a request version that identifies "
                "topics differently; start a new session"
            )

    def update(self, request: SessionRequest) -> None:
        """Add, move and forget partitions, and advance the epoch."""
        for key, named in request.partitions:
            if not named:
                continue
            partitions = self.topics.setdefault(key, {})
            for requested in named:
                if requested.partition in partitions:
                    partitions[requested.partition].requested = requested
                else:
                    partitions[requested.partition] = _Cached(requested)
                    self.partition_count += 1
        for key, numbers in request.forgotten:
            partitions = self.topics.get(key, {})
            self.partition_count -= sum(partitions.pop(each, None) is not None for each in numbers)
            if not partitions:
                self.topics.pop(key, None)
        self.epoch = self.epoch + 1 if self.epoch < _EPOCH_MAX else 1

    def changes(
        self, results: Iterable[PartitionFetched | FetchFailed], keys: Mapping[str, TopicKey]
    ) -> list[PartitionFetched | FetchFailed]:
        """Return the results that the reader must get, and remember them as sent.

        ``keys`` has the key of each topic by its name.
        """
        changes: list[PartitionFetched | FetchFailed] = []
        by_name: dict[str, dict[int, _Cached]] = {}
        for result in results:
            name, number = result.topic_partition
            if name not in by_name:
                by_name[name] = self.topics[keys[name]]
            cached = by_name[name][number]
            if isinstance(result, FetchFailed):
                cached.high_watermark = -1  # After an error everything counts as changed.
            elif (
                result.records
                or result.high_watermark != cached.high_watermark
                or result.log_start_offset != cached.log_start_offset
                or result.preferred_read_replica is not None
                or result.diverging is not None
            ):
                cached.high_watermark = result.high_watermark
                cached.log_start_offset = result.log_start_offset
            else:
                continue
            changes.append(result)
        return changes

    def close_reader(self) -> None:
        """Stop watching the partitions."""
        if self.reader is not None:
            self.reader.session.close()
            self.reader = None


class FetchSessions:
    """The sessions of one broker, the least recently used first."""

    def __init__(
        self,
        *,
        new_id: Callable[[], int],
        sessions_max: int = FETCH_SESSIONS_MAX,
        weight_max: int | None = None,
    ) -> None:
        """``new_id`` returns a positive number that is hard to guess."""
        self._new_id = new_id
        self._sessions_max = sessions_max
        self._weight_max = weight_max or memory_budget().session_partitions
        self._sessions: dict[int, Session] = {}
        self._weight = 0
        self._implicit_weight = 0

    def __len__(self) -> int:
        return len(self._sessions)

    @property
    def weight(self) -> int:
        """The weight of all sessions together."""
        return self._weight

    def resize_implicit(self, added: int) -> bool:
        """Change the weight of the implicit sessions; return false if it does not fit."""
        if added > 0 and (
            self._weight + added > self._weight_max
            or self._implicit_weight + added > self._weight_max // 2
        ):
            return False
        self._weight += added
        self._implicit_weight += added
        return True

    def begin(self, request: SessionRequest, now_ms: int) -> Session | None:
        """Apply a request to its session, if it has or wants one; :meth:`release` must follow.

        Raises:
            FetchSessionIdNotFoundError: there is no such session of this principal.
            InvalidFetchSessionEpochError: the session expects another epoch, or is in use.
            FetchSessionTopicIdError: the session identifies topics differently.
        """
        session = self._of(request)
        if request.epoch in (FIRST_EPOCH, LAST_EPOCH):
            if session is not None:
                self._remove(session)
            if request.epoch == LAST_EPOCH or _has_invalid_name(request):
                return None
            session = Session(request)
            session.update(replace(request, forgotten=()))
            return session
        if session is None:
            raise _not_found(request.session_id)
        session.check(request)
        if _has_invalid_name(request, session.topics):
            self._remove(session)
            raise _not_found(request.session_id)
        self._weight -= session.weight
        session.update(request)
        self._weight += session.weight
        session.used_ms, session.is_busy = now_ms, True
        self._sessions[session.session_id] = self._sessions.pop(session.session_id)
        if not self._evict_for(0, 0, now_ms):
            self._remove(session)
            raise _not_found(request.session_id)
        if not session.topics:
            self._remove(session)
            session.session_id = NO_SESSION
        return session

    def finish(self, session: Session, now_ms: int) -> int:
        """Return the id for a response with results. A new session gets one if a slot is free."""
        is_new = session.session_id == NO_SESSION and session.topics
        if is_new and self._evict_for(1, session.weight, now_ms):
            while session.session_id == NO_SESSION or session.session_id in self._sessions:
                session.session_id = self._new_id()
            session.used_ms = now_ms
            self._sessions[session.session_id] = session
            self._weight += session.weight
        return session.session_id

    def release(self, session: Session) -> None:
        """End the request of :meth:`begin`, whatever its outcome."""
        session.is_busy = False
        if self._sessions.get(session.session_id) is not session:
            session.close_reader()

    def _of(self, request: SessionRequest) -> Session | None:
        session = self._sessions.get(request.session_id)
        if session is not None and session.principal != request.principal:
            return None
        return session

    def _evict_for(self, sessions: int, weight: int, now_ms: int) -> bool:
        while (
            len(self._sessions) + sessions > self._sessions_max
            or self._weight + weight > self._weight_max
        ):
            oldest = next(iter(self._sessions.values()), None)
            if oldest is None or now_ms - oldest.used_ms < FETCH_SESSION_EVICTED_AFTER_MS:
                return False
            self._remove(oldest)
        return True

    def _remove(self, session: Session) -> None:
        del self._sessions[session.session_id]
        self._weight -= session.weight
        session.close_reader()


def _has_invalid_name(request: SessionRequest, checked: Container[TopicKey] = ()) -> bool:
    try:
        for key, _ in request.partitions:
            if key not in checked and isinstance(key, str):
                check_topic_name(key)
    except InvalidTopicError:
        return True
    return len(request.rack) > _RACK_CHARACTERS_MAX


def _not_found(session_id: int) -> OttlaError:
    return FetchSessionIdNotFoundError(
        f"there is no fetch session {session_id}; start a new session"
    )
