"""The commands of docs/servers.md, typed word for word, install a cluster and keep it running.

The tests are steps in the life of one cluster, on machines with real SSH, sudo and systemd. Changes
are interrupted, and then typed again. Applications write and read all the time.
"""

import re
from types import SimpleNamespace

import pytest

from tests.checks.deploy import pages
from tests.checks.deploy.administrator import BROKERS, PLAN, lines
from tests.checks.deploy.applications import AS_LINES, with_offsets
from tests.checks.deploy.bucket import KEYS
from tests.checks.deploy.bucket import UNIT as BACKUP_UNIT
from tests.checks.deploy.machines import wait_until
from tests.checks.deploy.scraper import scraping
from tests.checks.deploy.site import HOME

pytestmark = [
    pytest.mark.deploy,
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.usefixtures("in_order"),
]

A, B, C, D, E = (f"{letter}.example" for letter in "abcde")
UNIT = "ottla-server"
AS_SECOND = {"HOME": f"{HOME}/second"}
"""The second administrator has the same SSH key, but a home with its own plan and profile."""
COPY_PLAN = f"install -D -m 600 {PLAN}/plan.json ~/second/.config/ottla/prod/plan.json"


def has_installed(name):
    return lambda output: f"{name} runs" in output


def certificates(admin):
    """Return issuer and serial number of the certificate at each port of the running servers."""
    found = admin.type_in(
        f"for address in {{{A},{B},{E}}}:{{7092,7093,8092,9093}}; do openssl s_client -connect "
        "$address < /dev/null 2> /dev/null | openssl x509 -noout -issuer -serial | xargs; done"
    )
    return re.findall("issuer=(.*) serial=(.*)", found)


def test_five_commands_install_three_servers(admin):
    admin.site.add(A, B, C)
    plan, *installs, doctor = lines("Install", 1)

    admin.type_in(f"{plan} --brokers {BROKERS}", *installs)
    admin.type_in(doctor, check=False)

    admin.settles_on(A, B, C)
    assert len(installs) == 3
    assert admin.problems() == []


def test_systemd_analyze_finds_nothing_in_the_unit(admin):
    done = admin.site.servers[A].run(f"systemd-analyze verify /etc/systemd/system/{UNIT}.service")

    assert done.stdout + done.stderr == ""


def test_password_of_the_profile_opens_the_console(admin):
    status, page = admin.console(A, "/brokers")

    assert status == 200
    assert re.findall(r'class="server">.*?<b>(.*?)</b>', page)[:3] == [A, B, C]
    assert admin.console(A, "/brokers", "wrong")[0] == 401


def test_applications_write_and_read_with_their_passwords(admin):
    admin.connect_applications()

    admin.applications.check_progress()
    assert admin.has_spread_replicas()


def test_client_without_a_login_is_rejected(admin):
    admin.refusal(f"ottla --bootstrap {A}:7092 --ssl-ca-location ca.pem topic delete orders")


def test_repeated_installation_restarts_nothing(admin):
    before = admin.processes()

    admin.type_in(*lines("Install", 1)[1:-1])

    assert admin.processes() == before
    assert len(before) == 3 * BROKERS


def test_plan_starts_backups_on_every_server(admin, bucket):
    plan, install = map(bucket.in_place_of_the_example, lines("Backups"))

    admin.type_in(f"{plan} --backup-every 10s", install, **KEYS)

    assert bucket.newest() >= 1
    for server in admin.site.servers.values():
        assert server.property(BACKUP_UNIT, "ActiveState") == "active"
    done = server.run(f"systemd-analyze verify /etc/systemd/system/{BACKUP_UNIT}.service")
    assert done.stdout + done.stderr == ""


def test_backups_have_their_own_user_who_cannot_read_what_brokers_have(admin):
    server = admin.site.servers[A]
    process = f"/proc/{server.property(BACKUP_UNIT, 'MainPID')}"

    def readable(user):
        find = "find /etc/ottla /var/lib/ottla -type f -readable -printf '%f '"
        return set(server.run(f"cd /; runuser -u {user} -- {find}", check=False).stdout.split())

    assert server.run(f"stat -c %U {process}").stdout == "ottla-backup\n"
    secret = KEYS["AWS_SECRET_ACCESS_KEY"]
    assert f"={secret}\0" in server.run(f"cat {process}/environ").stdout
    assert readable("ottla-backup") - readable("nobody") == {"ottla-backup.pem"}
    assert readable("ottla").isdisjoint({"ottla-backup.pem", "backup-keys.env"})


def test_doctor_reports_backups_that_are_too_old(admin):
    doctor = "ottla --profile prod doctor || true"

    assert "backup" not in admin.type_in(doctor)
    assert "The newest complete backup is " in admin.type_in(f"faketime -f +1h {doctor}")


def test_added_server_gets_its_share(admin):
    admin.site.add(D)

    admin.interrupt_and_repeat(*lines("Add a server"), when=lambda output: "ports" in output)

    wait_until(lambda: any(D in each for each in admin.replicas()["orders"]), D, interval_s=5)
    admin.settles_on(A, B, C, D)
    admin.applications.check_progress()
    assert admin.has_spread_replicas()


def test_running_server_is_removed(admin):
    message = admin.refusal(f"ottla server plan prod --remove {D} && on_all install")
    admin.site.type_on(D, re.search("run '(.*?)' there", message)[1])
    admin.type_in("on_all install")

    admin.settles_on(A, B, C)
    admin.applications.check_progress()
    assert admin.site.servers[D].property(BACKUP_UNIT, "ActiveState") == "inactive"


def test_uninstalling_leaves_nothing_but_the_mount_point(admin):
    admin.site.type_on(D, pages.blocks("servers.md", "Uninstall")[0])

    server = admin.site.servers.pop(D)
    # A server starts with the files of this machine, whose container engine may hold Ottla's image.
    left = server.run(
        "find /etc /opt /usr/bin /usr/local/bin /var/lib"
        " -regex '/var/lib/\\(docker\\|container.*\\)' -prune -o -path '*ottla*' -print;"
        "grep -h ottla /etc/passwd /etc/group || true;"
        "systemctl list-units --all --no-legend 'ottla*'"
    )
    server.kill()
    assert left.stdout.split() == ["/var/lib/ottla"]


def test_server_rejoins_by_itself_after_a_power_cut(admin):
    admin.site.servers[A].kill()
    admin.applications.check_progress()

    admin.site.servers[A].boot()

    admin.settles_on(A, B, C)


def test_server_that_lost_its_data_rejoins_only_on_request(admin):
    server = admin.site.servers[B]
    server.kill()
    server.empty_disk()
    server.boot()
    wait_until(lambda: "--replace" in server.journal(UNIT), "the unit does not name the remedy")
    wait_until(lambda: B in "".join(admin.problems()), "doctor does not name the server")
    admin.applications.check_progress()
    (replace,) = lines("Replace a server")
    for option in ("", " --new"):
        assert "--replace" in admin.refusal(replace.replace(" --replace", option))

    admin.interrupt_and_repeat(replace, when=lambda _: any(server.disk.glob("*/meta.properties")))

    admin.settles_on(A, B, C)
    admin.applications.check_progress()


@pytest.fixture(scope="module")
def dead(admin, bucket):
    """Kill a server that has just created a backup."""
    server = admin.site.servers.pop(C)
    backup = bucket.have_created_by(server)
    server.kill()
    return SimpleNamespace(server=server, backup=backup)


@pytest.mark.usefixtures("dead")
def test_dead_server_is_one_finding(admin):
    admin.applications.check_progress()

    (problem,) = wait_until(admin.problems, "doctor finds nothing")

    assert problem.startswith(f"Server {C} is down")
    assert wait_until(lambda: admin.console(A, "/")[1].count(f"Server {C} is down")) == 1


def test_backups_continue_without_the_dead_server(bucket):
    before = bucket.newest()

    wait_until(lambda: bucket.newest() > before, "no new backup", interval_s=2)


def test_another_server_replaces_the_dead_one(admin):
    admin.site.add(E)

    admin.interrupt_and_repeat(*lines("Replace a server", 1), when=lambda text: "moving" in text)

    admin.settles_on(A, B, E)
    admin.applications.check_progress()
    assert admin.has_spread_replicas()


def test_backups_from_before_and_after_the_replacement_are_restored(admin, bucket, dead):
    def restored(number):
        command = pages.blocks("backup.md", "Backup and restore")[0].splitlines()[2]
        admin.type_in(
            f"{bucket.in_place_of_the_example(command).partition('#')[0]} --backup {number}",
            f"ottla consume orders-old {AS_LINES} > restored",
            "ottla topic delete orders-old --yes",
            OTTLA_PROFILE="prod",
            **KEYS,
        )
        return set(admin.site.read("restored").splitlines())

    acknowledged = admin.applications.acknowledged()

    after = restored(bucket.have_created_by(admin.site.servers[E]))

    assert with_offsets(acknowledged, after) <= after
    assert set() < restored(dead.backup) < after


def test_removed_server_that_boots_is_rejected(admin, bucket, dead):
    dead.server.boot()

    wait_until(lambda: "removed" in dead.server.journal(UNIT), lambda: dead.server.journal(UNIT))

    admin.applications.check_progress()
    admin.settles_on(A, B, E)
    assert bucket.created_by(dead.server) == []
    dead.server.kill()


def test_certificates_are_renewed_without_a_restart(admin):
    processes, old = admin.processes(), certificates(admin)

    admin.interrupt_and_repeat(*lines("Renew certificates"), when=has_installed(A))

    assert len(set(certificates(admin)) - set(old)) == 3 * BROKERS
    assert admin.processes() == processes
    admin.applications.check_progress()


def test_ca_is_replaced_without_a_restart(admin):
    processes, old = admin.processes(), dict(certificates(admin))
    admin.site.servers[A].run("cp /etc/ottla/ottla-server.pem /var/stolen.pem")
    first, second, third = lines("Replace the CA")

    admin.site.interrupt(admin.script(first), when=has_installed(A))
    assert "round 1 of replacing the CA is not complete" in admin.refusal(second)
    admin.type_in(first)
    admin.applications.copy_ca()
    admin.applications.restart_librdkafka()
    for each in (second, third):
        admin.interrupt_and_repeat(each, when=has_installed(A))
        admin.applications.check_progress()

    assert dict(certificates(admin)).keys().isdisjoint(old)
    assert admin.processes() == processes
    files = "--ssl-ca-location /etc/ottla/ca.pem --ssl-{certificate,key}-location=/var/stolen.pem"
    listing = f"ssh {A} sudo ottla topic list --bootstrap {E}:7092 {files}"
    assert "orders" in admin.type_in(listing.replace("/var/stolen", "/etc/ottla/ottla-server"))
    admin.refusal(listing)


def test_second_administrator_needs_only_the_plan(admin):
    admin.type_in(COPY_PLAN)

    admin.type_in("ottla server plan prod", **AS_SECOND)

    assert "orders" in admin.type_in("ottla --profile prod topic list", **AS_SECOND)


def test_lost_profile_is_regained_with_a_new_password(admin):
    old = admin.profile()["password"]
    admin.type_in(f"rm {PLAN}.toml")

    admin.interrupt_and_repeat(*lines("Regain a lost login"), when=has_installed(A))

    assert admin.console(E, "/topics")[0] == 200
    assert admin.console(E, "/topics", old)[0] == 401


def test_outdated_plan_of_the_second_administrator_changes_nothing(admin):
    files = "cat /etc/ottla/*.{json,pem} | sha256sum"
    before = [each.run(files).stdout for each in admin.site.servers.values()]
    plan, _ = lines("Renew certificates")
    admin.type_in(plan, **AS_SECOND)

    for name in admin.site.servers:
        install = f"ssh {name} sudo ottla server install < {PLAN}/{name}.join"
        assert f"copy {PLAN}/plan.json from" in admin.refusal(install, **AS_SECOND)

    assert [each.run(files).stdout for each in admin.site.servers.values()] == before
    admin.refusal("ottla --profile prod topic list", **AS_SECOND)
    assert admin.console(E, "/topics")[0] == 200


def test_second_administrator_changes_the_cluster_with_the_latest_plan(admin):
    old = certificates(admin)
    admin.type_in(COPY_PLAN)

    admin.type_in(*lines("Renew certificates"), **AS_SECOND)

    assert set(certificates(admin)).isdisjoint(old)
    assert "orders" in admin.type_in("ottla --profile prod topic list", **AS_SECOND)
    assert admin.console(E, "/topics")[0] == 200
    assert "is older than" in admin.refusal("on_all install")
    admin.applications.check_progress()


def test_lost_workstation_is_regained_from_a_server(admin):
    admin.type_in("rm -r ~/.config")

    admin.interrupt_and_repeat(*lines("Regain a lost login", 1), when=has_installed(A))
    assert admin.console(B, "/topics")[0] == 200
    admin.applications.copy_ca()
    admin.applications.restart_librdkafka()
    admin.type_in(*lines("Replace the CA")[1:])

    admin.settles_on(A, B, E)
    assert admin.problems() == []


def test_applications_backups_and_prometheus_connect_with_the_latest_ca(admin, bucket):
    with scraping(admin.site) as wait_for:
        admin.type_in(*lines("Restart or upgrade"))
        before = bucket.newest()

        admin.applications.check_progress()
        wait_for(f'count(up{{job="ottla-prod"}}) == sum(up{{job="ottla-prod"}}) == {3 * BROKERS}')
        wait_for('ottla_group_lag_records{group="billing", topic="orders"}')
        wait_for("count(ottla_backup_last_success_timestamp_seconds > 0) == 3")
        wait_until(lambda: bucket.newest() > before, "no new backup", interval_s=2)


def test_every_record_was_acknowledged_and_is_stored_once_at_its_offset(admin):
    acknowledged, stored = admin.applications.finish()

    assert acknowledged == stored
