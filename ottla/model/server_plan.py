"""What a cluster stores about the plan that ``ottla server install`` applied last.

Servers are numbered from 1, and a number is never used again. The brokers of server 3 have the ids
300, 301 and so on, so a server's number identifies all brokers that it can ever have.
"""

from dataclasses import dataclass
from typing import Final

IDS_PER_SERVER: Final = 100

SERVERS_MAX: Final = 1_000
"""The highest number of a server, so the limit includes those that were removed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerPlan:
    """The plan that was installed last, on any server of the cluster."""

    revision: int
    """When the plan was made, in milliseconds since 1970."""

    installed_on: str
    """The name of the first server that got this revision."""

    has_ancestors: bool = True
    """Whether the plan lists its earlier revisions. A plan that 0.6.0 wrote does not."""

    removed_servers: tuple[int, ...] = ()
    """The numbers of the servers that any plan has removed, in ascending order."""


def server_number(broker_id: int) -> int:
    """Return the number of a broker's server."""
    return broker_id // IDS_PER_SERVER
