"""Why a follower's link to a leader does not work, for the log and for ``ottla doctor``."""

import asyncio
from typing import Final

from ottla.model.ids import BrokerId

LASTING_MS: Final = 5_000
"""A shorter failure is most likely a restart of the leader, which the controller reports."""

REASON_CHARACTERS_MAX: Final = 500
"""A reason may quote the peer."""


class Failure:
    """An uninterrupted series of failed attempts."""

    def __init__(self) -> None:
        self.reason = ""
        """That of the last attempt; empty while nothing fails."""
        self._since_s = 0.0

    @property
    def is_lasting(self) -> bool:
        """Whether it is worth a report."""
        lasted_s = asyncio.get_running_loop().time() - self._since_s
        return bool(self.reason) and lasted_s >= LASTING_MS / 1000

    def note(self, reason: str) -> None:
        """Count a failed attempt."""
        if not self.reason:
            self._since_s = asyncio.get_running_loop().time()
        self.reason = reason[:REASON_CHARACTERS_MAX]

    def end(self) -> None:
        """Note that an attempt has succeeded."""
        self.reason = ""


class LinkStatus:
    """What the calls of one link have shown. The link and its dialer both write it."""

    def __init__(self, leader: BrokerId) -> None:
        self.leader: Final = leader
        self.of_link: Final = Failure()
        """No call works, so nothing is replicated."""
        self.of_port: Final = Failure()
        """The leader does not respond on its replication port, so calls go to its gRPC port."""
        self.failed_port_calls = 0
        """The calls in a row that the replication port has accepted, and that have not worked."""
