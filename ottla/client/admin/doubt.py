"""Interprets the result of a change that was sent more than once.

A change is retried after a timeout or a disconnection, although it may have taken effect. The retry
then fails because of the client's own change: what it should delete is gone, and what it should
create exists.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from ottla.client.errors import BrokerUnavailableError
from ottla.model.errors import OttlaError, RequestTimedOutError


class Doubt:
    """Whether an earlier attempt of one call may have taken effect."""

    def __init__(self) -> None:
        self._is_raised = False

    @property
    def is_raised(self) -> bool:
        """Whether an attempt has ended without a response."""
        return self._is_raised

    def failed(self, error: OttlaError) -> None:
        """Note the error of an attempt."""
        self._is_raised |= isinstance(error, RequestTimedOutError | BrokerUnavailableError)

    def unless_deleted(self, error: OttlaError, missing: type[OttlaError]) -> OttlaError | None:
        """Return the error of a deletion; ``None`` if what is ``missing`` may have been deleted."""
        return None if self._is_raised and isinstance(error, missing) else error

    @contextmanager
    def deleting(self, missing: type[OttlaError]) -> Iterator[None]:
        """Suppress the error for which :meth:`unless_deleted` returns ``None``."""
        try:
            yield
        except OttlaError as error:
            if self.unless_deleted(error, missing) is not None:
                raise

    def explained(self, error: OttlaError, exists: type[OttlaError]) -> OttlaError:
        """Return the error of a creation. It stays one: what ``exists`` may be someone else's."""
        if not (self._is_raised and isinstance(error, exists)):
            return error
        return type(error)(
            f"{error} (an earlier attempt of this call got no response, and may have made this "
            "change; describe the topic to see)"
        )
