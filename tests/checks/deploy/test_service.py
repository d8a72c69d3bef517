"""Under a real systemd, checks see what the service sees, and the unit tells the truth.

The tests are steps in the life of one server, whose plan has two more that never join.
"""

import json
import re

import pytest

from tests.checks.deploy import pages
from tests.checks.deploy.administrator import PLAN
from tests.checks.deploy.machines import run, wait_until
from tests.support.repository import ROOT

pytestmark = [pytest.mark.deploy, pytest.mark.integration, pytest.mark.timeout(900)]

A, B, C = (f"{letter}.example" for letter in "abc")
UNIT = "ottla-server"
UNIT_FILE = f"/etc/systemd/system/{UNIT}.service"
SETTINGS = "/etc/ottla/server.toml"
INSTALL = f"ssh {A} sudo ottla server install --new < {PLAN}/{A}.join"
RESTART = f"ssh {A} sudo ottla server restart"
PACKAGES = "/opt/ottla/lib/python3*/site-packages"
RESET = f"rm -rf {SETTINGS} /etc/ottla/server.env {UNIT_FILE}.d; systemctl daemon-reload"


def override(section, line):
    return f"mkdir -p {UNIT_FILE}.d; printf '[{section}]\\n{line}\\n' > {UNIT_FILE}.d/own.conf"


def advised(message):
    return re.search("run: (sudo .*)", message)[1]


def wait_ready(server):
    wait_until(lambda: not server.run("/usr/bin/ottla health", check=False).returncode, "ready")


@pytest.fixture(scope="module")
def server(admin):
    """Its sudo has Red Hat's search path."""
    admin.site.add(A)
    made = admin.site.servers[A]
    made.run(
        "echo 'Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin' > /etc/sudoers.d/path;"
        f"{{ cat /etc/hosts; echo 10.0.0.201 {B}; echo 10.0.0.202 {C}; }} > /var/hosts;"
        "mount --bind /var/hosts /etc/hosts"
    )
    admin.type_in(f"ottla server plan prod {A} {B} {C} --brokers 1")
    return made


def test_unreadable_settings_are_reported_before_the_first_installation(admin, server):
    server.run(f"mkdir -p /etc/ottla; install -m 640 /dev/null {SETTINGS}")

    message = admin.refusal(INSTALL)

    assert not any(server.disk.iterdir())
    admin.site.type_on(A, advised(message))
    assert f"{A} runs 1 broker" in admin.type_in(INSTALL)
    assert server.run("stat -c %a /var/lib/ottla").stdout == "750\n"


def test_commands_work_for_root_without_a_profile(admin, server):
    admin.site.type_on(A, "sudo ottla topic create orders; echo one | sudo ottla produce orders")

    assert "orders" in admin.site.type_on(A, "sudo ottla topic list").stdout
    admin.site.type_on(A, "sudo ottla schema list")


@pytest.mark.parametrize("command", ["ottla", "sudo ottla --bootstrap 127.0.0.1:7092"])
def test_other_users_and_given_options_get_no_certificate(admin, server, command):
    message = admin.refusal(f"ssh {A} {command} topic list")

    assert "use sudo without connection options" in message
    assert "ottla up" not in message


@pytest.mark.parametrize("command", [f"ssh {A} sudo ottla", "ottla --profile prod"])
def test_doctor_names_the_missing_servers(admin, server, command):
    findings = json.loads(admin.refusal(f"{command} doctor --json"))["findings"]

    (problem,) = (each["problem"] for each in findings if each["check"] == "servers")
    assert B in problem
    assert C in problem


@pytest.mark.parametrize(
    ("mistake", "repair", "reason"),
    [
        (f"install -m 600 /dev/null {SETTINGS}", "", f"cannot read {SETTINGS}"),
        ("echo OTTLA_NUM_PARTITIONS=many > /etc/ottla/server.env", "", "OTTLA_NUM_PARTITIONS"),
        (f"echo 'listen.host = \"203.0.113.5\"' > {SETTINGS}", "", "not an address of this"),
        (
            f"touch /tmp/$$; echo \"inter.broker.secret.location = '/tmp/$$'\" > {SETTINGS}",
            f"rm $(grep -o '/tmp/[0-9]*' {SETTINGS})",
            "sees neither home directories nor /tmp",
        ),
        (override("Service", "EnvironmentFile=/etc/missing"), "", "its trial failed"),
        (override("Service", "ExecStart=/bin/true"), "", "systemd rejects its unit"),
        (override("Unit", "ConditionPathExists=/missing"), "", "its trial failed"),
        (f"echo 'archive.location = \"s3://bucket/path\"' > {SETTINGS}", "", "archive.location"),
        (f"chmod 750 {PACKAGES}/ottla", "advised", "cannot read /opt/ottla/lib"),
        ("chown root: /var/lib/ottla/broker-100/.lock", "advised", "cannot write to"),
    ],
    ids=[
        "mode",
        "variable",
        "address",
        "sandbox",
        "override",
        "unit",
        "condition",
        "archive",
        "umask",
        "owner",
    ],
)
def test_restart_leaves_a_server_running_that_could_not_start(
    admin, server, mistake, repair, reason
):
    before = server.property(UNIT, "MainPID")
    server.run(mistake)

    message = admin.refusal(RESTART)

    server.run(f"{advised(message) if repair == 'advised' else repair}\n{RESET}")
    assert reason in message
    assert server.property(UNIT, "MainPID") == before
    assert server.run("systemctl --failed --plain --no-legend").stdout == ""


def test_restart_replaces_the_unit_of_an_earlier_release(admin, server):
    present = server.run(f"cat {UNIT_FILE}").stdout
    server.run(
        f"sed -i 's/^Restart=always/Restart=on-failure/; /^SyslogIdentifier/d' {UNIT_FILE};"
        "systemctl daemon-reload"
    )

    admin.type_in(RESTART)

    assert server.run(f"cat {UNIT_FILE}").stdout == present
    assert server.property(UNIT, "Restart") == "always"


def test_service_returns_after_sighup(server):
    before = server.property(UNIT, "MainPID")

    server.run(f"kill -HUP {before}")

    wait_until(lambda: server.property(UNIT, "MainPID") not in {before, "0"}, "a new process")
    wait_ready(server)


def test_install_fails_with_the_last_lines_if_every_broker_keeps_failing(admin, server):
    """No check foresees that another process has locked the data."""
    lock = "/var/lib/ottla/broker-100/.lock"
    server.run(f"systemctl stop {UNIT}; systemd-run --unit=holder flock {lock} sleep infinity")

    message = admin.refusal(INSTALL)

    server.run("systemctl stop holder")
    assert "the service ottla-server has exited" in message
    assert "broker-100 is held by process" in message
    wait_ready(server)


def test_journal_has_warnings_under_the_name_ottla(server):
    everything = server.run("journalctl -t ottla -o cat").stdout
    warnings = server.run("journalctl -t ottla -o cat -p warning").stdout

    assert " INFO " in everything
    assert " INFO " not in warnings
    assert "every broker keeps failing" in warnings
    assert everything.count(" WARNING ") == warnings.count(" WARNING ") > 0
    assert not re.search(r"<\d>", everything)


def test_line_for_fstab_gives_the_mount_that_the_unit_waits_for(admin, server):
    (line,) = pages.blocks("servers.md", "Mount the data disk", "text")

    units = admin.site.workstation.run(
        'printf %s "$LINE" > /etc/fstab; mkdir units;'
        "/lib/systemd/system-generators/systemd-fstab-generator units units units; find units",
        LINE=line,
    )

    # A server does not boot without a mount that this target requires.
    assert "units/local-fs.target.wants/var-lib-ottla.mount" in units.stdout.split()
    assert "After=var-lib-ottla.mount" in server.run(f"cat {UNIT_FILE}").stdout


def test_service_starts_when_its_disk_appears_late(server):
    mount = f"[Mount]\\nWhat={server.disk}\\nWhere=/var/lib/ottla\\nOptions=bind\\n"
    server.run(
        f"systemctl stop {UNIT}; umount /var/lib/ottla;"
        f"printf '[Unit]\\nAssertPathExists=/run/disk\\n{mount}'"
        " > /etc/systemd/system/var-lib-ottla.mount;"
        f"systemctl daemon-reload; systemctl start {UNIT}"
    )
    wait_until(lambda: "mount its disk" in server.journal(UNIT), "the service's error")

    server.run("touch /run/disk")

    wait_ready(server)


def test_foreign_address_is_recognized_although_it_can_be_bound(admin, server):
    in_its_network = ["nsenter", f"--target={server.machine.pid}", "--net"]
    run("echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind", within=in_its_network)

    message = admin.refusal(INSTALL.replace(f"{A}.join", f"{B}.join"))

    assert f"the join file is for {B}, which is 10.0.0.201, not this machine" in message


def test_connect_starts_after_the_server(server):
    server.run(f"cp {ROOT}/systemd/ottla-connect.service /etc/systemd/system/")

    assert f"{UNIT}.service" in server.property("ottla-connect", "After").split()


def test_public_address_behind_nat_works_with_the_advice(admin):
    admin.site.add("nat.example")
    public = "203.0.113.5"
    install = f"ssh nat.example sudo ottla server install --new < {PLAN}-nat/{public}.join"
    admin.type_in(f"ottla server plan prod-nat {public} --brokers 1")

    admin.site.type_on("nat.example", re.search("run '(.*?)'", admin.refusal(install))[1])

    assert f"{public} runs 1 broker" in admin.type_in(install)
