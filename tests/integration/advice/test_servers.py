"""Servers are installed and changed as ``ottla server`` says, with real brokers."""

import base64
import http.client
import json
import os
import re
import shutil
import signal
import ssl
import threading
from contextlib import closing
from pathlib import Path

import click
import pytest

from ottla.cli.deployment.running import restart_server, server_health
from ottla.cli.failure import CommandError
from ottla.client.profile import load_profile, profile_file
from tests.cli.deployment.servers import local_servers, plan_directory
from tests.integration.advice.holdings import with_admin
from tests.integration.advice.server_errors import lose
from tests.support.commands import run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(300)]


@pytest.fixture
def servers(user, tmp_path):
    user.set_variable("XDG_CONFIG_HOME", str(tmp_path / "workstation"))
    user.set_variable("OTTLA_PROFILE", "prod")
    with local_servers(tmp_path, 5) as made:
        yield made


def plan(user, *arguments, status=0):
    return user.run("server", "plan", "prod", *arguments, status=status)


def found(user, servers, *options):
    printed = plan(user, *(each.name for each in servers), *options)
    servers[0].install(*user.copy("cli/deployment/workstation.py", "server install --new", printed))
    for each in servers[1:]:
        each.install(
            *user.copy(
                "cli/deployment/workstation.py", "server install", printed.partition("--new")[2]
            )
        )
    return printed


def install_all(servers):
    for each in servers:
        each.install()


def describe():
    """Return the servers of the voters, and those of each partition's replicas."""

    async def look(admin):
        hosts = {b.broker_id: b.address.host for b in (await admin.describe_cluster()).brokers}
        voters = [hosts[n.broker_id] for n in (await admin.describe_quorum()).nodes if n.is_voter]
        return sorted(voters), {
            tuple(sorted(hosts[each] for each in partition.replicas))
            for topic in await admin.describe_topics(include_internal=True)
            for partition in topic.partitions
        }

    return with_admin(look)


def names(*servers):
    return sorted(each.name for each in servers)


def problems(user):
    found = json.loads(user.run("doctor", "--json", status=None).splitlines()[0])["findings"]
    return [each["problem"] for each in found if each["severity"] == "error"]


def console_page(server, port, path):
    """Return the status of a page for the administrator's profile."""
    profile = load_profile("prod").values
    login = base64.b64encode(f"{profile['username']}:{profile['password']}".encode()).decode()
    context = ssl.create_default_context(cafile=profile["ssl_ca_location"])
    with closing(http.client.HTTPSConnection(server.name, port, context=context)) as connection:
        connection.request("GET", path, headers={"Authorization": f"Basic {login}"})
        return connection.getresponse().status


def test_one_server_grows_to_three_with_a_replica_and_a_voter_on_each(user, servers):
    a, b, c, *_ = servers
    printed = found(user, [a], "--brokers", 2)
    user.follow("cli/deployment/workstation.py", "doctor --profile", printed)
    assert [console_page(a, 8092, "/"), console_page(a, 8093, "/subjects")] == [200, 200]
    held = user.holdings()

    plan(user, b.name)
    install_all([a, b])
    voters, placements = describe()
    assert voters == [a.name]
    assert {frozenset(each) for each in placements} == {frozenset(names(a, b))}

    plan(user, c.name)
    install_all([a, b, c])
    assert describe() == (names(a, b, c), {tuple(names(a, b, c))})
    assert "min.insync.replicas\t2" in user.run("cluster", "config", "list")
    assert a.starts == 1
    assert a.stop() == 0
    assert not user.lost(held)


def test_lost_and_running_servers_are_replaced(user, servers):
    a, b, c, d, e = servers
    found(user, [a, b, c])
    held = user.holdings()

    lose(a)
    with pytest.raises(CommandError, match="already running on"):
        a.install("--new")
    with pytest.raises(CommandError, match="repeat this command with --replace"):
        a.install()
    assert list(a.layout.data.iterdir()) == []
    a.install("--replace")
    a.install("--replace")

    lose(b)
    plan(user, d.name, "--remove", b.name)
    install_all([a, c, d])
    assert describe() == (names(a, c, d), {tuple(names(a, c, d))})

    plan(user, e.name, "--remove", c.name)
    with pytest.raises(CommandError, match="has no replicas left, but is still running"):
        e.install()
    c.stop()
    e.install()
    assert describe() == (names(a, d, e), {tuple(names(a, d, e))})
    assert not user.lost(held)
    assert problems(user) == []


def test_interrupted_installation_continues_when_it_is_repeated(user, servers, capfd):
    a, b, *_ = servers
    found(user, [a])
    held = user.holdings()
    user.run("topic", "create", "large")
    for _ in range(2):
        run_ottla("produce", "large", input=f"{os.urandom(200_000).hex()}\n" * 5)
    user.run("cluster", "config", "set", "follower.replication.throttled.rate=1000")
    plan(user, b.name)

    def interrupt():
        moving = lambda: with_admin(lambda admin: admin.describe_moves()).moves  # noqa: E731
        wait_until(lambda: any(each.copied_bytes for each in moving()), timeout_s=120)
        os.kill(os.getpid(), signal.SIGINT)

    threading.Thread(target=interrupt).start()
    with pytest.raises(click.exceptions.Exit):
        b.install()
    again = user.copy("cli/deployment/converge.py", "server install", capfd.readouterr().err)
    user.run("cluster", "config", "unset", "follower.replication.throttled.rate")
    b.install(*again)

    assert describe()[1] == {tuple(names(a, b))}
    assert not b.layout.joining.exists()
    assert not user.lost(held)


def test_doctor_says_how_to_renew_certificates_without_a_restart(user, servers):
    a, *_ = servers
    found(user, [a], "--days", 2)

    with user.resolving(
        "tools/health/cluster_checks.py:check_certificates",
        "server plan",
        "certificate of broker 100",
    ) as advice:
        a.install(*user.copy("cli/deployment/workstation.py", "server install", advice.follow()))

    assert a.starts == 1


def test_backup_is_restored_on_emptied_servers(user, servers, tmp_path):
    three, backup = servers[:3], tmp_path / "backup"
    found(user, three)
    held = user.holdings()
    user.run("backup", "create", backup)
    for each in three:
        each.wipe()
    with pytest.raises(CommandError, match="If most servers are lost, restore a backup"):
        three[0].install("--replace")

    for broker_id, each in zip((100, 200, 300), three, strict=True):
        directory = each.layout.directory(broker_id)
        printed = user.run("restore", backup, "--node-id", broker_id, "--log-dir", directory)
    plan(user, f"--restored={re.search(r'has the id (.{22})', printed)[1]}")
    install_all(three)

    assert describe() == (names(*three), {tuple(names(*three))})
    assert not user.lost(held)


def test_lost_workstation_is_regained_with_a_new_ca_and_without_a_restart(user, servers, tmp_path):
    a, b, *_ = servers
    found(user, [a, b])
    held = user.holdings()
    shutil.move(tmp_path / "workstation", tmp_path / "lost")
    old = Path(str(profile_file("prod")).replace("workstation", "lost"))

    run_ottla("server", "plan", "prod", "--recover", input=a.layout.installation.read_text())
    a.install()
    assert f"{b.name}:7092 does not have that round" in plan(user, "--new-ca", 2, status=1)
    b.install()
    for ca_round in (2, 3):
        plan(user, "--new-ca", ca_round)
        install_all([a, b])

    assert a.layout.authorities.read_text() == (plan_directory() / "ca.pem").read_text()
    assert a.layout.authorities.read_text().count("BEGIN") == 1
    assert (a.starts, b.starts) == (1, 1)
    assert not user.lost(held)
    user.run("--profile", old, "topic", "list", status=1)


def test_only_voter_that_has_lost_its_data_is_not_replaced(user, servers):
    a, b, *_ = servers
    found(user, [a, b])
    a.wipe()

    with pytest.raises(CommandError, match="restore a backup"):
        a.install("--replace")
    assert list(a.layout.data.iterdir()) == []


def test_server_gets_more_brokers_restarts_a_killed_one_and_restarts_whole(user, servers):
    a, *_ = servers
    found(user, [a])
    plan(user, "--brokers", 2)
    a.install()
    children = Path(f"/proc/{a.process.pid}/task/{a.process.pid}/children").read_text().split()
    assert len(children) == 2

    os.kill(int(children[1]), signal.SIGKILL)
    wait_until(lambda: "restarting it" in a.log)
    with pytest.raises(CommandError, match="broker 101"):
        server_health(a.layout, synced=True)
    restart_server(a)

    assert server_health(a.layout, synced=True) == f"All brokers of {a.name} are in sync."
