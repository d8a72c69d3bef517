"""Real brokers on hosts of their own demote a degraded machine, and no other; nothing is lost."""

import asyncio
import re
import time
import urllib.request
from contextlib import ExitStack, contextmanager

import grpc
import pytest

from benchmarks.hosts.faults import FAULTS, Victim
from benchmarks.hosts.network import connected
from benchmarks.systems.ottla_brokers import Ottla
from compat.verdict import NotAvailableError
from ottla.client import Admin
from ottla.cluster.quorum.degradation.demoter import DEMOTED
from ottla.controller.degradation import REPORTS_KEPT, SUSPECT_MAX_MS
from ottla.v1.cluster_pb2 import GetMetadataRequest
from ottla.v1.cluster_pb2_grpc import ClusterStub
from tests.support.cluster_load import account_is_clean, acknowledging, healed
from tests.support.polling import until
from tests.support.workload import Workload

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(150)]

TOPIC = "orders"
SLOW_SYNC_MS = 500
LONGER_THAN_A_TERM_MS = 1_500
FAR_ROUND_TRIP_MS = 120
HEARTBEAT_S = 0.5
HEARTBEATS_PER_DECISION = max(REPORTS_KEPT, round(SUSPECT_MAX_MS / 1000 / HEARTBEAT_S)) + 2
UNTIL_LINKS_ARE_KNOWN_S = 4
"""A link that is slow before its first probes counts as long, not as degraded."""
CALLERS = 500


class Brokers(Ottla):
    """The benchmarks' brokers, without their load tool."""

    @classmethod
    def install(cls, directory):
        return directory

    @property
    def bootstrap(self):
        return self.addresses(self.peer_ports)

    def reported_disk_delay_ms(self, broker):
        url = f"http://{self.hosts[broker]}:{self.http_ports[broker]}/metrics"
        with urllib.request.urlopen(url, timeout=20) as response:
            page = response.read().decode()
        return 1000 * float(re.search(r"^ottla_disk_delay_seconds (.*)", page, re.MULTILINE)[1])


@pytest.fixture
def hosts(tmp_path):
    with ExitStack() as undo:
        try:
            found = undo.enter_context(connected(tmp_path, 3))
        except NotAvailableError as error:
            pytest.skip(str(error))
        found.set_all(round_trip_ms=1, sync_ms=1)
        yield found


@contextmanager
def started(hosts, directory):
    brokers = Brokers(directory, 3)
    brokers.log_directory = directory
    hosts.place(brokers)
    with brokers:
        yield brokers


@pytest.fixture
def brokers(hosts, tmp_path):
    with started(hosts, tmp_path) as running:
        yield running


def load(brokers):
    configs = {"min.insync.replicas": "2"}
    return Workload(
        brokers.bootstrap,
        topic=TOPIC,
        partitions=3,
        configs=configs,
        producers=1,
        records_per_second=20,
    )


async def controller_of(admin):
    return (await admin.describe_cluster()).controller_id


async def partitions_of(admin):
    return (await admin.describe_topics([TOPIC]))[0].partitions


async def left_out(admin, brokers, broker_id):
    """Wait until a broker is in no in-sync set; ``replica.lag.time.max.ms`` would take longer."""

    async def is_left_out():
        return all(broker_id not in each.in_sync_replicas for each in await partitions_of(admin))

    await until(is_left_out, lambda: brokers.logged("WARN"), timeout_s=20, interval_s=0.1)


async def worked_through_a_decision(workload):
    """Wait for enough intervals of heartbeats in each of which every leader has done its work.

    A stall of the whole machine, in which no broker reports or judges, counts as only one of them.
    """
    for _ in range(HEARTBEATS_PER_DECISION):
        after_s = time.monotonic() + HEARTBEAT_S
        await workload.wait_acknowledged_everywhere(after_s=after_s, timeout_s=60)


async def test_slow_disk_is_demoted_with_that_cause_and_returns_by_itself(hosts, brokers):
    async with load(brokers) as workload, Admin(brokers.bootstrap) as admin:
        await acknowledging(workload)
        slow = (await controller_of(admin) + 1) % 3

        hosts.set_disk(slow, sync_ms=SLOW_SYNC_MS)

        await left_out(admin, brokers, slow)
        await acknowledging(workload)
        (demotion,) = brokers.logged(DEMOTED.name)
        assert f"broker {slow}'s disk" in demotion

        hosts.set_disk(slow, sync_ms=1)

        async def leads_again():
            return any(each.leader == slow for each in await partitions_of(admin))

        await until(leads_again, f"broker {slow} leads nothing", timeout_s=60, interval_s=0.2)
        await healed(brokers.bootstrap, TOPIC, workload)
        await account_is_clean(workload)


async def test_disk_with_short_stalls_that_keep_recurring_is_demoted(hosts, brokers):
    async with load(brokers) as workload, Admin(brokers.bootstrap) as admin:
        await acknowledging(workload)
        slow, peer = [(await controller_of(admin) + step) % 3 for step in (1, 2)]

        with FAULTS["hiccups"](
            Victim(hosts=hosts, broker=slow, pid=brokers.pid_of(slow), peer=peer)
        ):
            await left_out(admin, brokers, slow)

        await account_is_clean(workload)


async def test_voter_with_very_slow_syncs_stands_in_for_a_crashed_controller(hosts, brokers):
    async with load(brokers) as workload, Admin(brokers.bootstrap) as admin:
        await acknowledging(workload)
        controller = await controller_of(admin)
        slow = (controller + 1) % 3
        hosts.set_disk(slow, sync_ms=LONGER_THAN_A_TERM_MS)
        await left_out(admin, brokers, slow)

        brokers.kill(controller)

        await workload.wait_acknowledged_everywhere(after_s=time.monotonic(), timeout_s=90)
        hosts.set_disk(slow, sync_ms=1)
        await account_is_clean(workload)


async def test_controller_with_slow_links_is_replaced_and_demoted(hosts, brokers):
    async with load(brokers) as workload, Admin(brokers.bootstrap) as admin:
        probed_s = time.monotonic() + UNTIL_LINKS_ARE_KNOWN_S
        await workload.wait_acknowledged_everywhere(after_s=probed_s, timeout_s=60)
        slow = await controller_of(admin)

        hosts.set_links(slow, hosts.brokers, round_trip_ms=400)

        async def is_replaced():
            return await controller_of(admin) in set(hosts.brokers) - {slow}

        await until(is_replaced, f"broker {slow} is still the controller", interval_s=0.1)
        await left_out(admin, brokers, slow)
        await acknowledging(workload)
        await account_is_clean(workload)


async def test_writes_resume_without_loss_if_a_broker_dies_while_another_is_demoted(hosts, brokers):
    async with load(brokers) as workload, Admin(brokers.bootstrap) as admin:
        await acknowledging(workload)
        slow = (await controller_of(admin) + 1) % 3
        hosts.set_disk(slow, sync_ms=SLOW_SYNC_MS)
        await left_out(admin, brokers, slow)
        await acknowledging(workload)

        brokers.kill(await controller_of(admin))

        await acknowledging(workload)
        assert all(slow in each.in_sync_replicas for each in await partitions_of(admin))
        await account_is_clean(workload)


async def test_distant_broker_and_slow_cluster_as_a_whole_demote_nobody(hosts, tmp_path):
    hosts.set_links(2, hosts.brokers, round_trip_ms=FAR_ROUND_TRIP_MS)
    with started(hosts, tmp_path) as brokers:
        async with load(brokers) as workload:
            await worked_through_a_decision(workload)
            assert brokers.logged(DEMOTED.name) == []

            for host in hosts.brokers:
                hosts.set_disk(host, sync_ms=SLOW_SYNC_MS / 4)

            def are_all_reported():
                return min(map(brokers.reported_disk_delay_ms, range(3))) >= SLOW_SYNC_MS / 5

            await until(are_all_reported, "a broker does not report its slow disk", interval_s=0.2)
            await worked_through_a_decision(workload)

            assert brokers.logged(DEMOTED.name) == []
            await account_is_clean(workload)


async def test_broker_with_a_queue_of_new_calls_is_not_demoted(brokers):
    address = brokers.bootstrap.split(",")[0]
    async with load(brokers) as workload, grpc.aio.insecure_channel(address) as channel:
        await acknowledging(workload)
        stub, is_over = ClusterStub(channel), asyncio.Event()

        async def keep_calling():
            while not is_over.is_set():
                await stub.GetMetadata(GetMetadataRequest())

        async with asyncio.TaskGroup() as callers:
            for _ in range(CALLERS):
                callers.create_task(keep_calling())
            for _ in range(2):
                await worked_through_a_decision(workload)
            is_over.set()

        assert brokers.logged(DEMOTED.name) == []
