"""The cluster's settings, and what all workloads share: addresses, logins, retries and counts."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import httpx2

from ottla.cli.certificates.create import make_certificates
from ottla.client import Admin, NewTopic
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import TopicAlreadyExistsError
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.chaos.transaction_clients import CLIENT_ERRORS
from tests.checks.soak.ledger import SoakError

SHORTENED: Final = {
    "offsets.retention.minutes": "2",
    "offsets.retention.check.interval.ms": "20000",
    "transactional.id.expiration.ms": "180000",
    "producer.id.expiration.ms": "300000",
    "log.roll.ms": "60000",
    "log.cleaner.delete.retention.ms": "60000",
    "log.retention.check.interval.ms": "10000",
    "log.segment.delete.delay.ms": "10000",
    "log.verification.interval.ms": "600000",
    "archive.delete.delay.ms": "20000",
    "offsets.topic.num.partitions": "6",
    "transaction.state.log.num.partitions": "6",
    "group.initial.rebalance.delay.ms": "0",
}
"""With the defaults, state accumulates for up to a week before any expires. Each run prints these.

The internal topics have fewer partitions because each now rolls and is compacted every minute.
"""

PASSWORD: Final = "only for the soak test"
ATTEMPTS: Final = 10
ATTEMPT_TIMEOUT_S: Final = 90
"""Longer than a group waits for a member that has vanished."""


class AttemptFailedError(Exception):
    """A step failed in a way that a broker's restart can explain."""


TRANSIENT: Final = (*CLIENT_ERRORS, httpx2.HTTPError, TimeoutError, AttemptFailedError)


def prepare(directory: Path) -> dict[str, str]:
    """Create certificates and an archive in ``directory``, and return the brokers' settings."""
    make_certificates(
        directory / "certs", brokers=3, hosts=["127.0.0.1"], clients=["client"], days=365
    )
    (directory / "archive").mkdir()
    return {
        **SHORTENED,
        "listener.security.protocol.map": "SSL:SASL_SSL",
        "ssl.client.auth": "unless-login",
        "authorizer.enable": "true",
        "authorizer.metrics.names.enable": "true",
        "super.users": "User:CN=client",
        "auto.create.topics.enable": "false",
        "archive.location": str(directory / "archive"),
    }


def flags_to_reach(cluster: ClusterProcesses) -> tuple[object, ...]:
    """Return the flags with which an ``ottla`` command acts as the super user."""
    return "--bootstrap", cluster.bootstrap, "--certs", cluster.certificates


@dataclass
class Site:
    """A running cluster, as its clients see it. Start :attr:`admin` before use."""

    directory: Path
    bootstrap: str
    kafka_bootstrap: str
    http_ports: Sequence[int]
    work: Counter[str] = field(default_factory=Counter)
    """Finished and checked work, by feature."""
    errors: Counter[str] = field(default_factory=Counter)
    """Failed attempts, by step and class of error."""

    def __post_init__(self) -> None:
        self.certificates = self.directory / "certs"
        self.authority = str(self.certificates / "ca.pem")
        self.admin = Admin(
            self.bootstrap,
            ssl_ca_location=self.authority,
            ssl_certificate_location=self.certificates / "client.pem",
            ssl_key_location=self.certificates / "client-key.pem",
        )

    def login(self, user: str) -> dict[str, Any]:
        """Return the options of ``ottla.client`` for a user."""
        return {
            "bootstrap_servers": self.bootstrap,
            "ssl_ca_location": self.authority,
            "username": user,
            "password": PASSWORD,
            "client_id": user,
        }

    async def add_user(self, user: str) -> None:
        """Add a user who may use the resources that start with the user's name."""
        await self.admin.set_password(user, PASSWORD)
        await self.allow(user, prefix=user)

    async def allow(self, user: str, prefix: str) -> None:
        rule = (prefix, PatternType.PREFIXED, f"User:{user}", "*", Operation.ALL, Permission.ALLOW)
        kinds = (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID)
        await self.admin.create_acls([Acl(kind, *rule) for kind in kinds])

    async def add_topic(self, name: str, configs: dict[str, str], partitions: int = 3) -> None:
        """Create a topic, unless an earlier attempt has."""
        with suppress(TopicAlreadyExistsError):
            await self.admin.create_topics([NewTopic(name, partitions, configs=configs)])

    async def retry(self, step: Callable[..., Awaitable[Any]], *arguments: object) -> Any:
        """Repeat a step until it succeeds; raises :exc:`SoakError` if it never does."""
        for attempt in range(ATTEMPTS):
            try:
                async with asyncio.timeout(ATTEMPT_TIMEOUT_S):
                    return await step(*arguments)
            except TRANSIENT as error:
                last = error
                self.count_error(step, error)
            await asyncio.sleep(0.2 + attempt)
        raise SoakError(f"{step.__qualname__} failed {ATTEMPTS} times: {last!r}") from last

    def count_error(self, step: Callable[..., object], error: Exception) -> None:
        """Count a failed attempt, and print the first of each kind."""
        kind = f"{step.__qualname__}: {type(error).__name__}"
        if kind not in self.errors:
            print(f"retrying {kind}: {error}", flush=True)
        self.errors[kind] += 1
