"""The static settings of a broker that its peers confirm, by the rules of ``keeping.py``."""

from collections.abc import Callable, Mapping
from typing import Final

from ottla.common.config.brokers.keeping import (
    DELETING,
    KEEPING_ALL,
    UNCLEAN_ELECTIONS,
    confirmed_settings,
    keeping_settings,
    uncompared_settings,
    with_defaults,
)
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.agreement import Electorate
from ottla.model.ids import BrokerId

NOT_CONFIRMED: Final = Event("settings.not_confirmed", Severity.WARNING)


class ConfirmedSettings:
    """Holds the values by which this broker may delete. Used on one event loop.

    Its mappings take the place of ``BrokerConfig.values``, and are always current.
    """

    def __init__(self, configured: Mapping[str, str]) -> None:
        self.own: Final = keeping_settings(configured)
        self.is_confirmed = False
        self.replaced: Mapping[str, str] = {}
        """The values that apply instead of this broker's, because they keep more."""
        self.changed: Callable[[], None] = lambda: None
        self._own = with_defaults(configured)
        self._values = {**configured, **self._own, **KEEPING_ALL}
        self.values: Final[Mapping[str, str]] = self._values
        """For deleting: they keep everything until peers have been heard."""
        self._checked = {**configured, UNCLEAN_ELECTIONS: KEEPING_ALL[UNCLEAN_ELECTIONS]}
        self.for_controller: Final[Mapping[str, str]] = self._checked
        """For checking and describing topics. Until then, they only forbid unclean elections."""
        self._heard: dict[BrokerId, Mapping[str, str]] = {}
        """The settings that each peer had last; they change only when it restarts."""
        self._votes: list[Mapping[str, str]] = []

    def number(self, key: str) -> int:
        """Return the value of a numeric setting that peers must confirm."""
        return int(self._values[key])

    def count(self, peers: Mapping[BrokerId, Mapping[str, str]], electorate: Electorate) -> None:
        """Count the settings of the ``peers`` that were just heard, and of those heard earlier."""
        self._heard |= {**peers, electorate.me: self.own}
        votes = electorate.votes(self._heard)
        if len(votes) < electorate.needed or votes == self._votes:
            return
        self._votes = votes
        replaced = confirmed_settings(self.own, votes)
        values = self._own | replaced | uncompared_settings(self.own, votes)
        if self.is_confirmed and values.items() <= self._values.items():
            return
        replaced = {key: it for key, it in replaced.items() if not DELETING[key].describes_machine}
        self.is_confirmed, self.replaced = True, replaced
        self._values |= values
        self._checked |= self._own | replaced
        for key, value in replaced.items():
            emit(
                NOT_CONFIRMED,
                reason=f"{key}={self._own[key]} would delete data that other brokers keep, so this "
                f"broker uses {value or 'none'}; give all brokers the same value",
            )
        self.changed()
