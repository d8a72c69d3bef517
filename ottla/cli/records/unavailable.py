"""Tracks the partitions that ``ottla consume`` cannot read, and reports them on standard error."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final

from ottla.cli.output import say
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.wording import named

QUIET_S: Final = 2.0
"""An election takes less, and needs no message."""


class UnavailablePartitions:
    """The partitions whose leaders did not respond to the latest request."""

    def __init__(self) -> None:
        self._errors: dict[TopicPartition, OttlaError] = {}
        self._since_s: dict[TopicPartition, float] = {}
        self._reported: set[TopicPartition] = set()

    def update(
        self, errors: Mapping[TopicPartition, OttlaError], *, asked_at_s: float, now_s: float
    ) -> None:
        """Take the result of a request, and report what has changed."""
        self._errors = dict(errors)
        self._since_s = {each: self._since_s.get(each, asked_at_s) for each in errors}
        if recovered := self._reported - errors.keys():
            say(f"Note: {named(sorted(recovered))} can be read again.")
        lasting = {each for each, since_s in self._since_s.items() if now_s - since_s >= QUIET_S}
        if new := lasting - self._reported:
            say(f"Warning: waiting for unavailable partitions: {self.text(new)}")
        self._reported = lasting

    def text(self, partitions: Iterable[TopicPartition]) -> str:
        """Return the partitions, with one example of each kind of error."""
        by_kind: dict[type[OttlaError], list[TopicPartition]] = defaultdict(list)
        for partition in sorted(partitions):
            by_kind[type(self._errors[partition])].append(partition)
        return "; ".join(
            f"{named(some)} ({'for example, ' if some[1:] else ''}{self._errors[some[0]]})"
            for some in by_kind.values()
        )
