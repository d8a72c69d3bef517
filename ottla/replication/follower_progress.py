"""A leader's view of one follower: its progress, and when it was last caught up.

A follower *was caught up at* time ``t`` if it now holds every record that the leader held at
``t``. To find such a ``t``, the leader records its log end at some fetch as a *mark*, and waits
until the follower reaches it::

    time              100   101   102   103   104   105
    leader's end       20    24    28    32    36    40
    fetch at offset     0     4    12    20    24    28
                       mark             └── holds what the leader held at 100: caught up at 100,
                      at 20                 and the next mark is 32, set at 103

A fetch at the leader's current end means caught up now. The mark stays until it is reached. Under
load, many acknowledgements are in flight, and each is below the leader's end at the previous one.
Comparing only those two, which works if a follower fetches again only when it has everything, would
evict a follower that is a few milliseconds behind.
"""

from typing import Final

from ottla.model.ids import BrokerEpoch, Offset

NO_BROKER_EPOCH: Final = BrokerEpoch(-1)
"""The broker epoch of a replica that has not fetched from this leader yet."""


class FollowerProgress:
    """One follower, seen by one leader in one epoch. Times are in the leader's clock."""

    __slots__ = (
        "_mark",
        "_marked_at_ms",
        "broker_epoch",
        "caught_up_at_ms",
        "end_offset",
        "last_end_offset",
        "log_start_offset",
        "lowest_end_offset",
    )

    def __init__(self, *, caught_up_at_ms: int | None) -> None:
        """Begin before the first fetch; ``caught_up_at_ms`` is what the leader assumes."""
        self.broker_epoch = NO_BROKER_EPOCH
        """The broker epoch in which the follower fetched last."""
        self.end_offset: Offset | None = None
        """The follower has every record below this offset; ``None`` if that is unknown."""
        self.last_end_offset = Offset(0)
        """The end that it reported last, however long ago."""
        self.lowest_end_offset: Offset | None = None
        """The lowest end that it has ever reported to this leader."""
        self.log_start_offset: Offset | None = None
        """The follower's durable log start offset; ``None`` if it has not reported one."""
        self.caught_up_at_ms = caught_up_at_ms
        """When the follower was last caught up; ``None`` if that is unknown or too long ago."""
        self._mark: Offset | None = None
        self._marked_at_ms = 0

    def fetched(
        self,
        fetch_offset: Offset,
        log_start_offset: Offset | None,
        broker_epoch: BrokerEpoch,
        leader_end: Offset,
        now_ms: int,
    ) -> None:
        """Note a fetch at ``fetch_offset`` while the leader's log ends at ``leader_end``."""
        mark = self._mark
        if fetch_offset >= leader_end:
            self.caught_up_at_ms = now_ms
        elif mark is not None and fetch_offset >= mark:
            self.caught_up_at_ms = self._marked_at_ms
        if mark is None or fetch_offset >= mark:
            self._mark = leader_end
            self._marked_at_ms = now_ms
        self.broker_epoch = broker_epoch
        self.end_offset = self.last_end_offset = fetch_offset
        if self.lowest_end_offset is None or fetch_offset < self.lowest_end_offset:
            self.lowest_end_offset = fetch_offset
        self.log_start_offset = log_start_offset

    def still_caught_up(self, now_ms: int) -> None:
        """Record a repetition of the last fetch, which is still at the leader's end."""
        self.caught_up_at_ms = self._marked_at_ms = now_ms

    def forget(self) -> None:
        """Forget the follower's current position, but not its broker epoch or past reports."""
        self.end_offset = None
        self.log_start_offset = None
        self.caught_up_at_ms = None
        self._mark = None

    def was_caught_up_within(self, duration_ms: int, now_ms: int) -> bool:
        """Whether it was caught up at some time in the last ``duration_ms``."""
        return self.caught_up_at_ms is not None and now_ms - self.caught_up_at_ms <= duration_ms
