"""One series of faults in one cluster, which many servers go through together to save time."""

import itertools
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

from ottla.client import NewTopic, PartialFailureError
from ottla.client.blocking import Admin, Consumer
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.servers.records import LARGE, SCHEDULED, text_in
from tests.checks.servers.web_servers import (
    APPLICATION,
    CASES,
    MAIN_WAYS,
    RESULT_WAYS,
    Server,
    running,
)
from tests.support.commands import run_ottla
from tests.support.polling import wait_until

TOPICS = ("records", "celery", "django", "echo", SCHEDULED)
PARTITIONS = 3
"""Every broker leads a partition of every topic."""

OTHER_CLIENTS = ("admin", "consumer", "transaction", "asyncio")

PAUSE_S = 12
"""Longer than an election and a request's timeout, so records are sent again."""
RECOVERY_TIMEOUT_S = 90
STARTING_MAX = 2
REQUESTS_PER_S = 40


def play(cases, directory):
    """Return the servers by case, and the stored records by token."""
    servers = [Server(case, directory) for case in cases]
    with ExitStack() as stack:
        cluster, connection = stack.enter_context(_cluster(cases[0].security, directory))
        admin = stack.enter_context(Admin(**connection))
        admin.create_topics([NewTopic("records", PARTITIONS)])
        admin.create_queue("echo")  # the servers create the other queues

        def begin(server):
            server.start(stack, connection)
            _each_way(server, "healthy")
            for way in MAIN_WAYS + RESULT_WAYS:
                server.request(LARGE, way)

        _together(begin, servers, STARTING_MAX)
        _hurt_single_brokers(cluster, admin, servers)
        cluster.stop()
        _together(_send_in_outage, servers)
        cluster.start()
        _wait_until(lambda: _is_in_sync(admin))
        worker = f"celery -A {APPLICATION}:with_results worker -P solo -Q echo --without-mingle"
        stack.enter_context(running(worker.split(), directory / "worker", connection))
        _together(_finish, servers, 2 * STARTING_MAX)
        _wait_until(
            lambda: all(admin.describe_queue(each).scheduled == 0 for each in _queues(admin))
        )
        return {each.case: each for each in servers}, _stored(admin, connection)


@contextmanager
def _cluster(security, directory):
    """A secured cluster has TLS, and accepts only the user `shop` with its password."""
    settings, certs = {"num.partitions": str(PARTITIONS)}, None
    if security == "secured":
        certs = directory / "certs"
        run_ottla("certs", "create", "--out", certs)
        settings["ssl.client.auth"] = "unless-login"
    with ClusterProcesses(
        data_directory=directory / "data", settings=settings, certificates=certs, start_timeout_s=90
    ) as cluster:
        connection = {"bootstrap_servers": cluster.bootstrap}
        if certs:
            connection["ssl_ca_location"] = str(certs / "ca.pem")
            with Admin(
                **connection,
                ssl_certificate_location=certs / "broker-0.pem",
                ssl_key_location=certs / "broker-0-key.pem",
            ) as admin:
                admin.set_password("shop", "secret")
            connection |= {"username": "shop", "password": "secret"}
        yield cluster, connection


_wait_until = partial(
    wait_until, what="the cluster has not recovered", timeout_s=RECOVERY_TIMEOUT_S, interval_s=0.5
)


def _together(work, items, at_once=None):
    with ThreadPoolExecutor(at_once or len(items)) as pool:
        list(pool.map(work, items))


def _each_way(server, phase):
    lanes = 4 if server.case.is_concurrent else server.case.workers
    _together(lambda way: server.request(phase, way), sorted(server.case.ways * 2), lanes)


def _hurt_single_brokers(cluster, admin, servers):
    killed, paused, stopped = cluster.brokers
    with _traffic(servers, "killed", admin):
        paused.pause()  # records then reach another follower, but are not acknowledged
        time.sleep(1)
        killed.kill()
        paused.resume()
        killed.start()
    with _traffic(servers, "paused", admin):
        paused.pause()
        time.sleep(PAUSE_S)
        paused.resume()
    with _traffic(servers, "stopped", admin):
        stopped.stop()
        stopped.start()


@contextmanager
def _traffic(servers, phase, admin):
    """Keep all servers sending, each beginning with another way, until the cluster has healed."""
    is_over = threading.Event()

    def send(server):
        ways = itertools.cycle(server.case.ways)
        for way in itertools.islice(ways, CASES.index(server.case), None):
            server.request(phase, way)
            if is_over.wait(len(servers) / REQUESTS_PER_S):
                return

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(_together, send, servers)
        try:
            yield
            _wait_until(lambda: _is_in_sync(admin))
        finally:
            is_over.set()
        sending.result()


def _send_in_outage(server):
    """Each request may take long, so the four variants of a serial server share the ways."""
    if not server.case.is_concurrent:
        server.request("outage", MAIN_WAYS[CASES.index(server.case) % len(MAIN_WAYS)])
        return
    probe = threading.Timer(2, server.request, ["beside", "health", 8])
    probe.start()
    _together(lambda way: server.request("outage", way), MAIN_WAYS + RESULT_WAYS)
    probe.join()


def _finish(server):
    _each_way(server, "restarted")
    for way in ("send", "result", "awaited", "ping", *OTHER_CLIENTS, "delay", "enqueue"):
        server.request("last", way)


def _queues(admin):
    return set(admin.list_topics()) & {"celery", "django"}


def _topics(admin):
    try:
        return admin.describe_topics(TOPICS)
    except PartialFailureError as error:  # no server has managed to create the others
        return error.results


def _is_in_sync(admin):
    with suppress(OttlaError):
        return all(
            len(each.in_sync_replicas) == 3 for topic in _topics(admin) for each in topic.partitions
        )
    return False


def _stored(admin, connection):
    found = defaultdict(list)
    partitions = [
        TopicPartition(topic.name, each.partition)
        for topic in _topics(admin)
        for each in topic.partitions
    ]
    with Consumer(**connection, auto_offset_reset="earliest") as consumer:
        consumer.assign(partitions)
        ends = consumer.end_offsets(partitions)
        while any(consumer.position(each) < end for each, end in ends.items()):
            for record in itertools.chain(*consumer.getmany(timeout_ms=200).values()):
                if record.value:  # not a tombstone or a barrier of the schedule
                    found[text_in(record).split()[0]].append(record)
    return found
