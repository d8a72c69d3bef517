"""Tells a broker that is down from one that only this client cannot reach.

The cluster fences a broker soon after it fails. So if calls to a broker keep failing, and another
broker that has contact with the controller still lists it, the path from this client is broken.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from ottla.client.addresses import Address
from ottla.client.errors import BrokerUnavailableError, NoResponseError
from ottla.model.errors import OttlaError

FENCING_MS: Final = 1_000
"""A crashed broker is fenced sooner after a call has failed."""

SILENCE_MS: Final = 3_500
"""A hanging broker is fenced sooner after a call has begun."""

RELEVANT_MS: Final = 30_000
"""For how long a failure or a report says something about the present."""

_REMEDY: Final = "check the network between this client and that address"
_ADVERTISED: Final = "clients must reach the advertised addresses, also through a tunnel or NAT"


class _Failures(NamedTuple):
    proving_from_ms: float
    """A later report shows that the broker was not fenced."""
    last_ms: float


class _Report(NamedTuple):
    source: Address
    brokers: Mapping[Address, int]
    at_ms: float


class BrokenPaths:
    """Of one client."""

    def __init__(self, now_ms: Callable[[], float]) -> None:
        self._now_ms = now_ms
        self._failures: dict[Address, _Failures] = {}
        self._report: _Report | None = None

    def reported(self, source: Address, serving: Mapping[int, Address]) -> None:
        """Take the brokers that serve, from one that has contact with the controller."""
        brokers = {address: number for number, address in serving.items()}
        self._report = _Report(source, brokers, self._now_ms())
        self._failures = {a: f for a, f in self._failures.items() if a in brokers and a != source}

    def failed(self, address: Address, error: OttlaError, *, took_ms: float = 0) -> bool:
        """Count a failed call; return whether a new report would be needed to explain it."""
        if not _is_unanswered(error):
            return False
        now_ms, earlier = self._now_ms(), self._failures.get(address)
        from_ms = now_ms + min(FENCING_MS, SILENCE_MS - took_ms)
        if earlier is not None and now_ms - took_ms - earlier.last_ms < RELEVANT_MS:
            from_ms = min(from_ms, earlier.proving_from_ms)
        self._failures[address] = _Failures(from_ms, now_ms)
        return from_ms <= now_ms and not self.hint(address)

    def hint(self, address: Address) -> str:
        """Return what to add to an error about the broker at ``address``; mostly nothing."""
        report, failures = self._report, self._failures.get(address)
        if report is None or failures is None or address not in report.brokers:
            return ""
        if report.at_ms < max(failures.proving_from_ms, self._now_ms() - RELEVANT_MS):
            return ""
        return (
            f"; other brokers report that broker {report.brokers[address]} at {address} is healthy "
            f"and leads its partitions (asked at {report.source}), so {_REMEDY}: "
            f"{_ADVERTISED}"
        )

    def explained(self, address: Address, error: OttlaError) -> OttlaError:
        """Return ``error``, with the hint if there is one."""
        hint = self.hint(address) if _is_unanswered(error) else ""
        return type(error)(f"{error}{hint}") if hint else error


def names_broken_path(error: OttlaError | str) -> bool:
    """Return whether an error says that only this client cannot reach a broker."""
    return _REMEDY in str(error)


def with_remedy(failure: str, remedy: str) -> str:
    """Add a remedy for brokers that are down, unless the failure says that they are not."""
    return failure if names_broken_path(failure) else f"{failure}; {remedy}"


def _is_unanswered(error: OttlaError) -> bool:
    return isinstance(error, BrokerUnavailableError | NoResponseError)
