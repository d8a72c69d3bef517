"""What a tenant is told about its cluster, and the topics that it finds there."""

import json
import random
from typing import Any, Final

import msgspec

from benchmarks.load import logins

PARTITIONS: Final = 12
PROBE: Final = "load-probe"
"""The probe's topic. The access rules of a secured cluster allow this prefix."""
HISTORY: Final = "history"
"""Has one record per batch."""
ARCHIVED: Final = "archived"


class Target(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster, and the size of a tenant's work."""

    kafka: str
    grpc: str = ""
    http: str = ""
    login: dict[str, str] = {}
    """Settings of librdkafka; empty unless the cluster is secured."""
    teams: int = 0
    """The number of quiet topics."""
    records: int = 0
    """The number of records in :data:`HISTORY` and in :data:`ARCHIVED`."""
    count: int = 1
    """The number of clients; for a writer, its records per second."""
    topic: str = ""
    """A new topic for this tenant alone."""

    def librdkafka(self) -> dict[str, Any]:
        """Return the settings that connect confluent-kafka."""
        return {"bootstrap.servers": self.kafka, "log_level": 2, **self.login}

    def ottla(self) -> dict[str, Any]:
        """Return the arguments that connect ``ottla.client``."""
        return {"bootstrap_servers": self.grpc, **logins.for_ottla(self.login)}

    def team_topics(self, count: int, first: int = 0) -> list[str]:
        """Return consecutive quiet topics, at most all of them."""
        return [f"team-{(first + each) % self.teams}" for each in range(min(count, self.teams))]

    def queues(self) -> list[str]:
        """Return a queue for every ten clients."""
        return [f"{self.topic}-jobs-{each}" for each in range(max(1, self.count // 10))]

    def encode(self) -> str:
        """Return it as a command-line argument."""
        return msgspec.json.encode(self).decode()

    @staticmethod
    def decode(text: str) -> Target:
        """The inverse of :meth:`encode`."""
        return msgspec.json.decode(text, type=Target)


def page_views(count: int) -> list[bytes]:
    """Return JSON values of about 130 bytes, the same in every run."""
    chance = random.Random(0)
    views = (
        {
            "view": number,
            "visitor": f"{chance.getrandbits(24):x}",
            "url": f"https://shop.example.org/catalogue/items/{chance.getrandbits(13)}",
            "load_ms": chance.uniform(5, 500),
        }
        for number in range(count)
    )
    return [json.dumps(view).encode() for view in views]
