"""One server is a valid start, and ``install`` says what is wrong before it changes anything.

The tests are steps in the life of one cluster, as in ``test_servers.py``.
"""

import re
import shlex

import pytest

from tests.checks.deploy import pages
from tests.checks.deploy.administrator import BROKERS, PLAN, lines
from tests.checks.deploy.applications import AS_LINES
from tests.checks.deploy.bucket import KEYS
from tests.checks.deploy.machines import wait_until

pytestmark = [
    pytest.mark.deploy,
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.usefixtures("in_order"),
]

A, B, C = (f"{letter}.example" for letter in "abc")
UNIT = "ottla-server"


def install(name, option="", *, on=None, clock=""):
    faked = f"faketime -f {clock} " if clock else ""
    return f"ssh {on or name} sudo {faked}ottla server install {option} < {PLAN}/{name}.join"


def is_untouched(server):
    return server.property(UNIT, "LoadState") == "not-found" and not any(server.disk.iterdir())


def test_join_file_alone_founds_no_cluster(admin, bucket):
    admin.site.add(A, B, C)
    backups = shlex.quote(bucket.url())
    admin.type_in(f"ottla server plan prod {A} --brokers {BROKERS} --backups {backups}", **KEYS)

    assert "--new" in admin.refusal(install(A))
    assert is_untouched(admin.site.servers[A])


def test_file_of_another_server_is_reported(admin):
    assert f"the join file is for {A}" in admin.refusal(install(A, "--new", on=B))
    assert is_untouched(admin.site.servers[B])


def test_taken_port_is_reported(admin):
    server = admin.site.servers[A]
    server.run("systemd-run --unit other /usr/bin/python3 -m http.server --directory /run/no 9093")
    wait_until(lambda: server.run("ss -Hltn sport 9093").stdout, "the other program")

    assert ":9093" in admin.refusal(install(A, "--new"))
    assert is_untouched(server)
    server.run("systemctl stop other")


def test_clock_behind_the_workstation_is_reported(admin):
    assert f"the clock of {A} is " in admin.refusal(install(A, "--new", clock="-1h"))


def test_one_server_serves_applications(admin):
    server = admin.site.servers[A]

    admin.interrupt_and_repeat(
        install(A, "--new"), when=lambda _: any(server.disk.glob("*/meta.properties"))
    )

    admin.settles_on(A)
    admin.connect_applications()
    admin.applications.check_progress()


def test_clock_ahead_of_the_cluster_is_reported(admin):
    admin.type_in(f"ottla server plan prod {B}")

    assert f"ahead of that of {A}" in admin.refusal(install(B, clock="+1h"))
    assert is_untouched(admin.site.servers[B])


def test_second_server_founds_no_second_cluster(admin):
    assert f"already running on {A}" in admin.refusal(install(B, "--new"))
    assert is_untouched(admin.site.servers[B])


def test_cluster_grows_to_three_servers(admin):
    plan, install_everywhere = lines("Add a server")
    # As Debian does, this server gives its own name a loopback address.
    admin.site.servers[C].run(
        f"{{ echo 127.0.1.1 {C}; grep -v {C} /etc/hosts; }} > /var/hosts;"
        "mount --bind /var/hosts /etc/hosts"
    )

    admin.type_in(plan.replace("d.example", B), install_everywhere)
    admin.settles_on(A, B)
    admin.interrupt_and_repeat(
        plan.replace("d.example", C), install_everywhere, when=lambda output: "moving" in output
    )

    admin.settles_on(A, B, C)
    assert admin.has_spread_replicas()


def test_grown_cluster_loses_no_record_with_its_first_server(admin):
    admin.site.servers[A].kill()

    acknowledged, stored = admin.applications.finish()

    assert acknowledged == stored


def test_join_files_on_emptied_disks_found_no_cluster(admin, bucket):
    servers = admin.site.servers
    bucket.have_created_by(servers[B])
    for server in servers.values():
        server.kill()
        server.empty_disk()
    for server in servers.values():
        server.boot()

    for option in ("", "--new", "--replace"):
        admin.refusal(install(A, option))

    for server in servers.values():
        assert not any(server.disk.iterdir())
        assert not server.run("ss -Hltn sport 7092").stdout


def test_cluster_is_restored_from_its_backup(admin, bucket):
    (restore,) = pages.blocks("backup.md", "A whole cluster")[0].splitlines()
    restore = bucket.in_place_of_the_example(restore.replace("12", str(bucket.newest())))
    (keys,) = re.findall("`(set -a.*?)`", pages.section("backup.md", "A whole cluster"))
    for number, name in enumerate(admin.site.servers, 1):
        admin.type_in(f"ssh {name} sudo systemctl stop {UNIT}")
        for index in range(BROKERS):
            command = re.sub(r"(?<=[ -])100\b", str(100 * number + index), restore)
            printed = admin.site.type_on(name, f"sudo sh -c {shlex.quote(f'{keys}; {command}')}")
    cluster_id = re.search(r"has the id ([\w-]{22})", printed.stdout)[1]
    plan = f"ottla server plan prod --restored={cluster_id}"
    assert "--backups" in admin.refusal(plan)

    backups = shlex.quote(bucket.url("restored"))
    admin.type_in(f"{plan} --backups {backups}", "on_all install", **KEYS)

    assert bucket.newest("restored") >= 1
    admin.settles_on(A, B, C)
    admin.type_in(f"ottla --profile prod consume orders {AS_LINES} > restored")
    restored, stored = (admin.site.read(each).splitlines() for each in ("restored", "stored"))
    assert sorted(restored) == sorted(stored)
