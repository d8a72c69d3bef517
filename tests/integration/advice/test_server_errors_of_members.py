"""The advice about servers that are down or have lost their data leads to a working cluster."""

import shutil

import pytest

from ottla.cli.deployment.running import restart_server
from ottla.cli.deployment.waiting import wait_ready
from tests.integration.advice.server_errors import lose, wait_until_counted

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(300)]


def stop(server):
    server.stop()
    wait_until_counted(server, is_running=False)


def start(server):
    server.start()
    wait_ready(server.layout.installed(), server)
    wait_until_counted(server, is_running=True)


def test_server_that_has_lost_its_data_is_stopped_and_replaced(operator):
    a, b, *_ = operator.servers
    operator.found(a, b)
    (b.layout.directory(200) / "meta.properties").unlink()

    with operator.fails("still count as running", "stop the service ottla-server and repeat"):
        b.install()
    stop(b)
    shutil.rmtree(b.layout.data)
    with operator.fails("is a server of , but", "repeat this command with --replace"):
        b.install()
    b.install("--replace")

    operator.arrives(a, b)


def test_other_servers_are_started_first(operator):
    a, b, c, *_ = operator.servers
    operator.found(a, b)
    operator.plan(c)
    a.stop()

    with operator.fails("reaches no controller", "start the other servers"):
        c.install()
    b.restart()
    with operator.fails("waiting.py:_wait_for", "the firewalls, and repeat this command"):
        wait_ready(b.layout.installed(), b, within_s=1)
    start(a)
    operator.install(c, a, b)

    operator.arrives(a, b, c)


def test_commands_that_ran_out_of_time_are_repeated(operator, user):
    a, b, c, *_ = operator.servers
    operator.found(a, b, c)
    user.run("topic", "create", "orders")
    lose(c)

    with (
        a.impatient(for_sync_s=0),
        operator.fails("waiting.py:restart", "repeat this command when it is in sync"),
    ):
        restart_server(a)
    assert a.starts == 1
    with (
        c.impatient(for_readmission_s=0),
        operator.fails("has not reached the other", "the firewalls, and repeat this command"),
    ):
        c.install("--replace")
    c.install("--replace")
    restart_server(a)

    operator.arrives(a, b, c)


def test_successor_of_a_removed_voter_is_started(operator):
    a, b, c, d, _ = operator.servers
    operator.found(a, b, c, d)
    stop(d)
    operator.plan("--remove", c)

    with operator.fails("cannot be removed while", "start it, and repeat this command"):
        a.install()
    start(d)
    stop(c)
    operator.install(a, b, d)

    operator.arrives(a, b, d)


def test_removed_server_with_the_only_replica_is_started_until_it_has_moved(operator, user):
    a, b, c, *_ = operator.servers
    operator.found(a, b)
    user.run("topic", "create", "single", "--partitions", 2, "--replication-factor", 1)
    stop(b)
    operator.plan(c, "--remove", b)

    with operator.fails("no running server has all", "start the removed server until they have"):
        c.install()
    start(b)
    with operator.fails("has no replicas left", "run 'sudo systemctl disable --now ottla-server'"):
        c.install()
    stop(b)
    operator.install(c, a)

    operator.arrives(a, c)
