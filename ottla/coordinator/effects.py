"""The effects of a coordinator shard: records to append, and responses to send.

A shard is a state machine without I/O. It updates its state as it takes a request, and returns the
effects. Its shell appends ``records`` in order, as one batch, to the shard's partition, and sends a
response once everything that the shard had appended by then is committed.

If records cannot be appended, the shell drops the whole machine and reads the log again: what a
machine holds is never ahead of its log for longer than one call. Waiting clients get a retriable
error.
"""

from typing import NewType

from msgspec import Struct, field

from ottla.model.errors import OttlaError
from ottla.model.transactions import ProducerIdentity

Token = NewType("Token", int)
"""A request that waits for its answer; the shell gives it, and it comes back in one answer."""


class GroupRecord(Struct, frozen=True):
    """A record of ``__consumer_offsets`` in Kafka's format; no value: the key is gone."""

    key: bytes
    value: bytes | None
    producer: ProducerIdentity | None = None
    """Whose transaction it is part of."""


class Answer(Struct, frozen=True):
    """What a request is answered with: the value that its type names, or an error."""

    token: Token
    value: object | OttlaError
    after_commit: bool = True
    """``False``: it does not depend on the log, and need not wait for it."""


class Effects(Struct):
    """What must follow, the records before the answers."""

    records: list[GroupRecord] = field(default_factory=list)
    answers: list[Answer] = field(default_factory=list)
    evicted_groups: list[str] = field(default_factory=list)
    """The groups that have lost offsets whose records remain, for lack of memory; to be logged."""

    def answer(self, token: Token, value: object, *, after_commit: bool = True) -> None:
        """Let a request be answered."""
        self.answers.append(Answer(token, value, after_commit))
