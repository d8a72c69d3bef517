"""The load on a broker, and the one rule by which it is saturated."""

from dataclasses import dataclass
from typing import Final

FULL_SHARE: Final = 0.85
"""The share of time for work that cannot be put off at which little is left for a burst or a
failover.
"""

LIVE_WAIT_MAX_MS: Final = 10
"""A request takes several turns, so applications see several times this delay."""

WAITING_SHARE_MIN: Final = 0.5
"""Waits at a lower load come from a short burst, or from work that more load would displace."""

NOT_LOGGED_IN: Final = ""
"""The principal that is charged for handshakes and logins, before a client has one of its own."""

NOT_LOGGED_IN_SHARE_MIN: Final = 0.05
"""Every client costs a little before its login. Only a flood of connections is worth reporting."""

CONSOLE_CLIENT_ID: Final = "ottla-console"


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientCost:
    """The time that a broker spends on all connections with one principal and client id."""

    principal: str
    """Empty for the time that connections took before their login."""
    client_id: str
    host: str
    """The address that costs most."""
    hosts: int
    """The number of addresses."""
    share: float
    """The client's share of the elapsed time, from 0 to 1."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerLoad:
    """The last ten seconds of a broker's event loop. Shares are of that time, from 0 to 1."""

    busy_share: float = 0
    """The share of time in which the loop was running, or waiting for a processor."""
    cpu_wait_share: float = 0
    """The share of time in which the loop waited for a processor. It is measured only on Linux."""
    bulk_share: float = 0
    """The share of time in which the loop did bulk work, which takes any time that is left."""
    round_share: float = 0
    """The estimated share spent on the fixed price of small rounds, which more load would merge."""
    live_wait_ms: float = 0
    """The mean wait for a turn of live work: writes, commits, reads of new records."""
    clients: tuple[ClientCost, ...] = ()
    """The clients' costs, the highest first; empty unless the caller may alter the cluster."""

    @property
    def needed_share(self) -> float:
        """The time that grows with the load, and so shows how near the broker is to its limit."""
        return max(0, self.busy_share - self.bulk_share - self.round_share)

    @property
    def is_saturated(self) -> bool:
        """Whether live work fills the loop, or waits long. Bulk work alone never saturates it."""
        return self.needed_share >= FULL_SHARE or (
            self.live_wait_ms >= LIVE_WAIT_MAX_MS and self.needed_share >= WAITING_SHARE_MIN
        )


def applications_of(load: BrokerLoad) -> list[ClientCost]:
    """Return the costliest clients without the console, which is active while someone looks."""
    return [
        each
        for each in load.clients
        if each.client_id != CONSOLE_CLIENT_ID
        and (each.principal != NOT_LOGGED_IN or each.share >= NOT_LOGGED_IN_SHARE_MIN)
    ]
