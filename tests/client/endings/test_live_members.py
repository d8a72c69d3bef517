"""A member whose process runs keeps its partitions, whatever happens to its connections.

Elapsed time is the point here: each fault is followed by more than a coordinator's wait.
"""

import signal
import time
from contextlib import ExitStack, contextmanager

import pytest

from ottla.client.blocking import Admin
from ottla.model.limits import (
    GRPC_KEEPALIVE_INTERVAL_MS,
    GRPC_KEEPALIVE_TIMEOUT_MS,
    RECONNECT_TIMEOUT_MS,
)
from tests.client.endings.judge import SETTINGS, fill, successor_begins_at
from tests.client.endings.programs import HEAD
from tests.support.polling import wait_until
from tests.support.worker_programs import running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.ottla(settings=SETTINGS)]

WAIT_S = RECONNECT_TIMEOUT_MS / 1000 + 1.5

MEMBER = """
async def main():
    async with client.Consumer(
        TOPIC, bootstrap_servers=ADDRESS, group_id=TOPIC, **OPTIONS
    ) as consumer:
        await consumer.getone()
        await asyncio.sleep(0.5)
        finish(0)
        {work}

asyncio.run(main())
"""
WORK = {
    "idle": "await asyncio.sleep(600)",
    "blocked loop": "time.sleep(600)",
    "held GIL": "import ctypes; ctypes.PyDLL(None).sleep(600)",
    "child that exits": "os.fork() or os._exit(0); await asyncio.sleep(600)",
}


@contextmanager
def member(directory, address, topic, work="idle", options="{}"):
    fill(address, topic)
    source = HEAD + MEMBER.format(work=WORK[work])
    with running(directory, "-c", source, address, topic, options) as program:
        program.wait_for("finished 0")
        yield program


def members(address, group):
    """A member that was removed has another id when it has rejoined."""
    with Admin(address) as admin:
        return [each.member_id for each in admin.describe_group(group).members]


@contextmanager
def staying(address, group, wait_s=WAIT_S):
    (before,) = members(address, group)
    yield
    time.sleep(wait_s)
    assert members(address, group) == [before]


@pytest.mark.parametrize("work", WORK)
def test_member_stays_when_its_connections_break_and_return(ottla_broker, tmp_path, work):
    topic = ottla_broker.topic()
    with member(tmp_path, ottla_broker.grpc, topic, work), staying(ottla_broker.grpc, topic):
        ottla_broker.drop_connections()


@pytest.mark.parametrize("requests", [True, False], ids=["both ways", "one way"])
def test_member_stays_while_the_network_is_silent(ottla_broker, tmp_path, requests):
    topic = ottla_broker.topic()
    with member(tmp_path, ottla_broker.grpc, topic), staying(ottla_broker.grpc, topic):
        ottla_broker.cut(requests=requests)
        time.sleep(12)  # the client gives up its other connections
        ottla_broker.heal()


@pytest.mark.timeout(120)
def test_paused_member_stays_although_the_broker_closes_its_connections(ottla_broker, tmp_path):
    with ExitStack() as stack:
        started = []
        for topic in [ottla_broker.topic() for _ in range(4)]:
            (directory := tmp_path / topic).mkdir()
            started.append(stack.enter_context(member(directory, ottla_broker.grpc, topic)))
            stack.enter_context(staying(ottla_broker.grpc, topic, wait_s=0))
        for program in started:  # each at another moment between the broker's pings
            time.sleep(4)
            program.process.send_signal(signal.SIGSTOP)
        time.sleep((2 * GRPC_KEEPALIVE_INTERVAL_MS + GRPC_KEEPALIVE_TIMEOUT_MS) / 1000 + WAIT_S)


def test_static_member_stays_after_a_kill(ottla_broker, tmp_path):
    topic = ottla_broker.topic()
    with (
        member(tmp_path, ottla_broker.grpc, topic, options='{"group_instance_id": "a"}') as program,
        staying(ottla_broker.grpc, topic),
    ):
        program.end(signal.SIGKILL)


@pytest.mark.parametrize("work", ["blocked loop", "held GIL"])
def test_busy_member_is_removed_after_a_kill(ottla_broker, tmp_path, work):
    topic = ottla_broker.topic()
    with member(tmp_path, ottla_broker.grpc, topic, work) as program:
        ottla_broker.drop_connections()
        time.sleep(WAIT_S)
        program.end(signal.SIGKILL)

        assert successor_begins_at(ottla_broker.grpc, topic) == 0


@pytest.mark.parametrize("fault", ["kill", "stop", "pause"])
def test_member_outlives_its_coordinator_and_the_next_sees_its_end(ottla_cluster, tmp_path, fault):
    topic = ottla_cluster.topic()
    with member(tmp_path, ottla_cluster.grpc, topic) as program:
        lost = ottla_cluster.coordinator_of(topic)
        others = ",".join(each.grpc for each in ottla_cluster.brokers if each is not lost)
        with staying(others, topic):
            getattr(lost, fault)()
            time.sleep(2 * WAIT_S)
        program.end(signal.SIGKILL)

        wait_until(lambda: not members(others, topic))
