"""The commands of docs/servers.md, typed word by word, give a secure cluster under systemd.

Only ``sudo``, ``ssh`` and ``scp`` are stand-ins, and passwords come from the environment instead of
a prompt. The installation runs once, and all servers start with its result.
"""

import json
import os
import re
import shlex
import shutil
import sys
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError, download_error
from ottla.connect.jars import cache_directory
from tests.deploy import pages, systemd
from tests.deploy.machines import (
    ROOT,
    SEARCH_PATH,
    Machine,
    Network,
    need,
    need_namespaces,
    wait_until,
    write_program,
)

pytestmark = [pytest.mark.deploy, pytest.mark.integration, pytest.mark.timeout(900)]

PAGE = "servers.md"
PASSWORD = "correct horse"
SYSTEM_PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
AS_SHOP = {
    "OTTLA_SSL_CA_LOCATION": "certs/ca.pem",
    "OTTLA_BOOTSTRAP": "a.example:7092,b.example:7092",
    "OTTLA_USER": "shop",
    "OTTLA_PASSWORD": PASSWORD,
}


def commands(title):
    (block,) = pages.blocks(PAGE, title)
    return block


def install(image):
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, image.home)
    for name in ("ottla", "systemd"):
        shutil.copytree(ROOT / name, image.home / name, ignore=shutil.ignore_patterns("*.pyc"))
    systemd.remove_units(image)
    image.run("rm -rf /opt/ottla /etc/ottla /var/lib/ottla /usr/local/bin/{ottla,sudo}")
    image.run("printf '#!/bin/sh\\nexec \"$@\"' | install /dev/stdin /usr/local/bin/sudo")
    done = image.run(commands("1. Install"), check=False, PATH=SYSTEM_PATH)
    if done.returncode:
        error = download_error("the installation", done.stdout + done.stderr)
        if isinstance(error, NotAvailableError):
            pytest.skip(str(error))
        raise error


def write_ssh(directory, servers):
    write_program(directory / "ssh", f'exec "{directory}/ssh-$1" "$2"')
    write_program(directory / "scp", f'cp -p "${{@:1:$#-1}}" "{directory}/${{!#}}"')
    for name, server in servers.items():
        shell = f"{shlex.join(server.enter)} env -i PATH={SYSTEM_PATH} bash -c"
        write_program(directory / f"ssh-{name}", f'exec {shell} "$1"')
        (directory / f"{name}:").symlink_to(server.home)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    need_namespaces()
    need("systemctl", "systemd-analyze")
    directory = tmp_path_factory.mktemp("servers")
    table = pages.section(PAGE, "3. Start the brokers")
    variables = dict(re.findall(r"\| `(\S+)` \| `(.*)` \|", table))
    with closing(Machine(directory / "image", "image", isolated=False)) as image:
        install(image)
    with ExitStack() as stack:
        network = stack.enter_context(closing(Network(directory)))
        servers = {}
        for name in variables:
            machine = stack.enter_context(closing(network.add(name[0], image=image)))
            servers[name] = stack.enter_context(systemd.booted(machine))
        network.set_names({name: server.address for name, server in servers.items()})
        write_ssh(directory / "bin", servers)

        def type_in(script, **options):
            path = f"{directory}/bin:{SEARCH_PATH}"
            return network.workstation.run(script, PATH=path, **options)

        type_in(commands("2. Create certificates"))
        for name, server in servers.items():
            server.run(f"{variables[name]}\n{commands('3. Start the brokers')}", PATH=SYSTEM_PATH)
        type_in(commands("4. Add users and rules"), OTTLA_NEW_PASSWORD=PASSWORD)
        yield SimpleNamespace(type_in=type_in, servers=servers)


def service(server, name):
    return server.run(f"systemctl show ottla --value --property={name}").stdout.strip()


def test_systemd_analyze_finds_nothing_in_the_unit(site):
    done = site.servers["a.example"].run("systemd-analyze verify /etc/systemd/system/ottla.service")

    assert done.stdout + done.stderr == ""


def test_applications_write_and_read_with_their_passwords(site):
    done = site.type_in(commands("5. Connect"), SHOP_PASSWORD=PASSWORD, BILLING_PASSWORD=PASSWORD)

    assert done.stdout.endswith("3 apples\n")


def test_kafka_client_writes_with_the_settings_of_the_page(site):
    (block,) = pages.blocks(PAGE, "5. Connect", "properties")
    settings = dict(line.split("=") for line in block.replace("...", PASSWORD).splitlines())
    program = (
        f"import confluent_kafka; producer = confluent_kafka.Producer({settings});"
        "producer.produce('orders', '3 apples', on_delivery=lambda error, _: print(error));"
        "producer.flush(60)"
    )

    assert site.type_in(shlex.join([sys.executable, "-c", program])).stdout == "None\n"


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
    assert reason in done.stderr


def test_console_is_served_at_the_address_of_the_page(site):
    curl = f"curl -fsS --cacert certs/ca.pem --user 'shop:{PASSWORD}'"

    assert "orders" in site.type_in(f"{curl} https://a.example:8092/topics").stdout


def test_schema_is_registered_at_one_server_and_read_at_another(site):
    curl = "curl -fsS --cacert certs/ca.pem --cert certs/client.pem --key certs/client-key.pem"
    body = shlex.quote(json.dumps({"schema": '"string"'}))

    site.type_in(f"{curl} --json {body} https://a.example:8081/subjects/other-value/versions")

    assert "other-value" in site.type_in(f"{curl} https://b.example:8081/subjects").stdout


def test_rolling_restart_stops_every_broker_cleanly_and_ends_in_sync(site):
    before = {name: service(server, "MainPID") for name, server in site.servers.items()}

    site.type_in(commands("6. Restart without downtime"))

    for name, server in site.servers.items():
        assert service(server, "MainPID") not in {before[name], "0"}
        assert re.search(
            r"broker\.stopped .*clean=true", server.run("cat /var/lib/log").stdout, re.IGNORECASE
        )
    status = site.type_in("ottla --certs certs --bootstrap c.example:7092 cluster status").stdout
    assert not re.search("^under-replicated", status, re.MULTILINE)


def test_killed_broker_is_restarted(site):
    server = site.servers["b.example"]

    server.run("systemctl kill --signal=KILL --kill-who=main ottla")

    wait_until(lambda: service(server, "NRestarts") == "1", "the restart")
    server.run("curl -fsS --retry 60 --retry-delay 1 --retry-all-errors localhost:8092/syncedz")


def test_backup_unit_creates_backups_and_stops_cleanly(site):
    server, unit = site.servers["b.example"], "ottla-backup"
    site.type_in("scp certs/ca.pem certs/client.pem certs/client-key.pem b.example:")
    server.run("install -D -o ottla -m 600 -t /etc/ottla/backup ca.pem client.pem client-key.pem")
    server.run("mkdir -p systemd")
    shutil.copy(ROOT / "systemd" / f"{unit}.service", server.home / "systemd")
    keys = {"AWS_ACCESS_KEY_ID": "unused", "AWS_SECRET_ACCESS_KEY": "unused"}
    # The unit's private /tmp stands in for a bucket.
    script = pages.blocks("backup.md", "Continuous backups")[1]
    server.run(script, PATH=SYSTEM_PATH, LOCATION="/tmp/backups", **keys)

    def has_succeeded():
        metrics = server.run("curl -s 127.0.0.1:8192/metrics", check=False).stdout
        return "ottla_backup_last_success_timestamp_seconds 1." in metrics

    wait_until(has_succeeded, "no backup was created")
    server.run(f"systemctl stop {unit}")
    state = server.run(f"systemctl show {unit} --property=Result --property=ExecMainCode").stdout
    assert state.split() == ["Result=success", "ExecMainCode=1"]  # exited, not killed


def test_connect_unit_runs_a_worker_and_stops_cleanly(site):
    server, unit = site.servers["c.example"], "ottla-connect"
    try:
        ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))
    # The servers have no route out, so they get the jars as an offline machine does.
    cache = f"/var/lib/{unit}/.cache/ottla"
    server.run(f"mkdir -p systemd {cache}; cp -r {cache_directory(os.environ)} {cache}")
    shutil.copy(ROOT / "systemd" / f"{unit}.service", server.home / "systemd")
    rules, script = pages.blocks("connect.md", "Running the worker as a service")
    site.type_in(
        rules, OTTLA_CERTS="certs", OTTLA_BOOTSTRAP="a.example:7092", OTTLA_NEW_PASSWORD=PASSWORD
    )
    # Java fails on a host's cgroup v1 mounts, which these machines list but cannot reach.
    server.run("systemctl set-environment JAVA_TOOL_OPTIONS=-XX:-UseContainerSupport")
    server.run(script, PATH=SYSTEM_PATH, PASSWORD=PASSWORD)

    wait_until(lambda: "Kafka Connect is ready" in server.run("cat /var/lib/log").stdout, unit)
    assert "ottla_connect_is_worker_up 1" in server.run("curl -s 127.0.0.1:8193/metrics").stdout
    server.run(f"systemctl stop {unit}")
    state = server.run(f"systemctl show {unit} --property=Result --property=ExecMainCode").stdout
    assert state.split() == ["Result=success", "ExecMainCode=1"]


def test_further_brokers_of_a_server_share_no_partition_and_do_not_vote(site):
    certificates, start, rebalance = pages.blocks("sizing.md", "Several brokers per server")
    admin = {"OTTLA_CERTS": "certs", "OTTLA_BOOTSTRAP": "a.example:7092"}
    site.type_in("echo x | ottla produce orders", **admin)
    site.type_in("ottla consume orders --group early --from-beginning --max 1", **admin)

    site.type_in(certificates)
    for number, server in enumerate(site.servers.values()):
        server.run(start, PATH=SYSTEM_PATH, ID=str(number), MORE="1")
    site.type_in(f"{rebalance}\nottla topic create later --partitions 12", **admin)

    site.type_in("ottla doctor --bundle facts.json", check=False, **admin)
    facts = json.loads(site.type_in("cat facts.json").stdout)["facts"]
    replicas = {it["name"]: [p["replicas"] for p in it["partitions"]] for it in facts["topics"]}
    assert [it["broker_id"] for it in facts["quorum"]["nodes"] if it["is_voter"]] == [0, 1, 2]
    assert {each for its in replicas["__consumer_offsets"] for each in its} == set(range(6))
    for topic in ("orders", "later", "__consumer_offsets"):
        assert all(sorted(each % 3 for each in its) == [0, 1, 2] for its in replicas[topic])
