"""A cluster that was installed by hand, as in the manual of 0.5.0, keeps working.

Passwords come from the environment instead of a prompt.
"""

import json
import os
import re
import shlex
import sys

import pytest

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError
from ottla.tools.connect.jars import cache_directory
from tests.checks.deploy import by_hand, pages
from tests.checks.deploy.backup_unit import check_backs_up_and_stops
from tests.checks.deploy.machines import wait_until
from tests.checks.deploy.site import HOME

pytestmark = [pytest.mark.deploy, pytest.mark.integration, pytest.mark.timeout(900)]

PASSWORD = "correct horse"
AS_SHOP = {
    "OTTLA_SSL_CA_LOCATION": "certs/ca.pem",
    "OTTLA_BOOTSTRAP": "a.example:7092,b.example:7092",
    "OTTLA_USER": "shop",
    "OTTLA_PASSWORD": PASSWORD,
}


@pytest.fixture(scope="module", autouse=True)
def installed(site):
    site.add("a.example", "b.example", "c.example")
    site.type_in(by_hand.CERTIFICATES)
    for number, name in enumerate(site.servers):
        site.type_on(name, by_hand.USER_AND_UNITS)
        site.type_on(name, by_hand.START, ID=number, NAME=name, RACK=f"hall-{number + 1}")
    site.type_in(by_hand.USERS, OTTLA_NEW_PASSWORD=PASSWORD)


def test_systemd_analyze_finds_nothing_in_the_unit(site):
    done = site.servers["a.example"].run("systemd-analyze verify /etc/systemd/system/ottla.service")

    assert done.stdout + done.stderr == ""


def test_applications_write_and_read_with_their_passwords(site):
    done = site.type_in(by_hand.CONNECT, SHOP_PASSWORD=PASSWORD, BILLING_PASSWORD=PASSWORD)

    assert "3 apples" in done.stdout.splitlines()


def test_kafka_client_writes_with_the_settings_of_the_page(site):
    lines = by_hand.LIBRDKAFKA.replace("...", PASSWORD).split("\n")
    settings = dict(line.split("=") for line in lines if line)
    program = (
        f"import confluent_kafka; producer = confluent_kafka.Producer({settings});"
        "producer.produce('orders', '3 apples', on_delivery=lambda error, _: print(error));"
        "producer.flush(60)"
    )

    assert (
        site.workstation.run(f"cd {HOME}; {shlex.join([sys.executable, '-c', program])}").stdout
        == "None\n"
    )


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        ("ottla consume orders --from-beginning --max 1", "shop"),
        ("OTTLA_PASSWORD=wrong ottla topic list", "password"),
        ("unset OTTLA_USER OTTLA_PASSWORD; ottla topic list", "certificate"),
    ],
)
def test_client_without_the_right_is_rejected(site, command, reason):
    done = site.type_in(command, check=False, **AS_SHOP)

    assert done.returncode != 0
    assert reason in done.stdout


def test_console_is_served_at_the_address_of_the_page(site):
    curl = f"curl -fsS --cacert certs/ca.pem --user 'shop:{PASSWORD}'"

    assert "orders" in site.type_in(f"{curl} https://a.example:8092/topics").stdout


def test_schema_is_registered_at_one_server_and_read_at_another(site):
    curl = "curl -fsS --cacert certs/ca.pem --cert certs/client.pem --key certs/client-key.pem"
    body = shlex.quote(json.dumps({"schema": '"string"'}))

    site.type_in(f"{curl} --json {body} https://a.example:8081/subjects/other-value/versions")

    assert "other-value" in site.type_in(f"{curl} https://b.example:8081/subjects").stdout


def test_rolling_restart_stops_every_broker_cleanly_and_ends_in_sync(site):
    before = {name: server.property("ottla", "MainPID") for name, server in site.servers.items()}

    site.type_in(by_hand.RESTART)

    for name, server in site.servers.items():
        assert server.property("ottla", "MainPID") not in {before[name], "0"}
        assert re.search(r"broker\.stopped .*clean=true", server.journal("ottla"), re.IGNORECASE)
    status = site.type_in("ottla --certs certs --bootstrap c.example:7092 cluster status").stdout
    assert not re.search("^under-replicated", status, re.MULTILINE)


def test_killed_broker_is_restarted(site):
    server = site.servers["b.example"]

    server.run("systemctl kill --signal=KILL --kill-who=main ottla")

    wait_until(lambda: server.property("ottla", "NRestarts") == "1", "the restart")
    server.run("curl -fsS --retry 60 --retry-delay 1 --retry-all-errors localhost:8092/syncedz")


def test_backup_unit_creates_backups_and_stops_cleanly(site):
    site.type_in("scp certs/ca.pem certs/client.pem certs/client-key.pem b.example:")
    site.type_on("b.example", "sudo install -D -o ottla -m 600 -t /etc/ottla/backup c*.pem")

    check_backs_up_and_stops(site, "b.example", by_hand.BACKUPS)


def test_connect_unit_runs_a_worker_and_stops_cleanly(site):
    server, unit = site.servers["c.example"], "ottla-connect"
    try:
        ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))
    # The servers have no route out, so they get the jars as an offline machine does.
    cache = f"/var/lib/{unit}/.cache/ottla"
    server.run(f"mkdir -p {cache}; cp -r {cache_directory(os.environ)} {cache}")
    rules, script = pages.blocks("connect.md", "Running the worker as a service")
    site.type_in(
        rules, OTTLA_CERTS="certs", OTTLA_BOOTSTRAP="a.example:7092", OTTLA_NEW_PASSWORD=PASSWORD
    )
    # Java fails on a host's cgroup v1 mounts, which these machines list but cannot reach.
    server.run("systemctl set-environment JAVA_TOOL_OPTIONS=-XX:-UseContainerSupport")
    site.type_on("c.example", script, PASSWORD=PASSWORD)

    wait_until(lambda: "Kafka Connect is ready" in server.journal(unit), unit)
    assert "ottla_connect_is_worker_up 1" in server.run("curl -s 127.0.0.1:8193/metrics").stdout
    server.run(f"systemctl stop {unit}")
    state = server.run(f"systemctl show {unit} --property=Result --property=ExecMainCode").stdout
    assert state.split() == ["Result=success", "ExecMainCode=1"]


def test_further_brokers_of_a_server_share_no_partition_and_do_not_vote(site):
    admin = {"OTTLA_CERTS": "certs", "OTTLA_BOOTSTRAP": "a.example:7092"}
    site.type_in("echo x | ottla produce orders", **admin)
    site.type_in("ottla consume orders --group early --from-beginning --max 1", **admin)

    site.type_in(by_hand.MORE_CERTIFICATES)
    for number, name in enumerate(site.servers):
        site.type_on(name, by_hand.MORE_BROKERS, ID=number, MORE=1)
    site.type_in(f"{by_hand.REBALANCE}ottla topic create later --partitions 12", **admin)

    site.type_in("ottla doctor --bundle facts.json", check=False, **admin)
    facts = json.loads(site.type_in("cat facts.json").stdout)["facts"]
    replicas = {it["name"]: [p["replicas"] for p in it["partitions"]] for it in facts["topics"]}
    assert [it["broker_id"] for it in facts["quorum"]["nodes"] if it["is_voter"]] == [0, 1, 2]
    assert {each for its in replicas["__consumer_offsets"] for each in its} == set(range(6))
    for topic in ("orders", "later", "__consumer_offsets"):
        assert all(sorted(each % 3 for each in its) == [0, 1, 2] for its in replicas[topic])
