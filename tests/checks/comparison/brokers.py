"""The brokers that are compared. Each scenario gets new ones, on loopback.

A scenario can call their public methods through :class:`tests.checks.comparison.stage.Stage`.
"""

import signal
import subprocess
import threading
from contextlib import contextmanager

from benchmarks.systems.redis_server import server_command
from ottla.client.blocking import Admin
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.testing import forked_brokers
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.polling import wait_until

PAUSE_S = 12
"""Longer than an election takes, so the paused broker returns as a deposed leader."""

RULES = {"authorizer.enable": "true", "super.users": "User:ANONYMOUS"}
QUEUES = ("celery", "other", "extra", "everyone", "orders", "left", "audit")
"""Those of the scenarios that run with rules."""


class Redis:
    def __init__(self, server, port):
        self.url = f"redis://127.0.0.1:{port}/0"
        self._server = server

    def disturb(self, topic):
        """Nothing fails: Redis shows what must come of the tasks."""

    def freeze(self):
        self._server.send_signal(signal.SIGSTOP)

    def thaw(self):
        self._server.send_signal(signal.SIGCONT)

    def count_finished_messages(self):
        """Return how many messages are stored, when none is waiting or running."""
        from redis import Redis as Client  # noqa: PLC0415 -- `make celery` installs it

        with Client.from_url(self.url) as client:
            return sum(map(client.llen, client.scan_iter(_type="list"))) + client.hlen("unacked")


class Ottla:
    def __init__(self, cluster, condition):
        login = "shop:secret@" if condition == "rules" else ""
        self.url = ";".join(f"ottla://{login}{each.grpc_address}/0" for each in cluster.brokers)
        self.is_fault_due = condition in {"killed", "paused"}
        self.resumption = None
        self._cluster, self._condition = cluster, condition

    def disturb(self, topic):
        if not self.is_fault_due:
            return
        self.is_fault_due = False
        with Admin(self._cluster.bootstrap) as admin:
            (described,) = admin.describe_topics([topic])
        leader = self._cluster.brokers[described.partitions[0].leader]
        if self._condition == "killed":
            leader.kill()
        else:
            leader.pause()
            self.resumption = threading.Timer(PAUSE_S, leader.resume)
            self.resumption.start()

    def freeze(self):
        for broker in self._cluster.brokers:
            broker.pause()

    def thaw(self):
        for broker in self._cluster.brokers:
            broker.resume()

    def count_finished_messages(self):
        with Admin(self._cluster.bootstrap) as admin:
            return len(admin.dead_letters("celery"))


@contextmanager
def redis(directory):
    """Debian's Redis."""
    port, log = free_port(), directory / "redis.log"
    options = ("--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", directory)
    with (
        log.open("wb") as output,
        subprocess.Popen([*server_command(), *options], stdout=output, stderr=output) as server,
    ):
        try:
            wait_until(lambda: "Ready to accept connections" in log.read_text(), log.read_text)
            yield Redis(server, port)
        finally:
            server.kill()


@contextmanager
def ottla(condition):
    """Three brokers that are ``healthy``, have ``rules``, or a ``killed`` or ``paused`` leader."""
    settings = RULES if condition == "rules" else {}
    with ClusterProcesses(launcher=forked_brokers.launch, settings=settings) as cluster:
        if condition == "rules":
            with Admin(cluster.bootstrap) as admin:
                admin.set_password("shop", "secret")
                admin.create_acls(list(rules_of_the_manual()))
        broker = Ottla(cluster, condition)
        try:
            yield broker
        finally:
            if broker.resumption is not None:
                broker.resumption.cancel()
        assert not broker.is_fault_due, "the scenario asked for no fault"


def rules_of_the_manual():
    def allow(kind, prefix, operations):
        for name in operations.split():
            pattern = PatternType.PREFIXED
            yield Acl(kind, prefix, pattern, "User:shop", "*", Operation[name], Permission.ALLOW)

    for queue in QUEUES:
        yield from allow(ResourceType.TOPIC, queue, "CREATE READ WRITE")
        yield from allow(ResourceType.TOPIC, f"dlq.{queue}", "CREATE WRITE")
        yield from allow(ResourceType.GROUP, queue, "READ DESCRIBE_CONFIGS ALTER_CONFIGS")
    yield from allow(ResourceType.TOPIC, "__scheduled_records", "WRITE")
