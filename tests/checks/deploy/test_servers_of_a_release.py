"""Servers that were installed with the latest release are upgraded under load.

The tests follow docs/servers.md. They are steps in the life of one cluster, as in
``test_servers.py``.
"""

import re

import pytest

from ottla import __version__
from tests.checks.deploy import pages
from tests.checks.deploy.administrator import BROKERS, PLAN, lines
from tests.checks.deploy.backup_unit import wait_for_a_backup
from tests.checks.deploy.bucket import KEYS
from tests.checks.deploy.site import build_image_of_release, installation
from tests.checks.upgrade.release import LATEST

pytestmark = [
    pytest.mark.deploy,
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.usefixtures("in_order"),
]

A, B, C = (f"{letter}.example" for letter in "abc")

# These are the commands in the manual of that release.
INSTALL = f"""
ottla server plan prod a.example b.example c.example --brokers {BROKERS}
ssh a.example sudo ottla server install --new < {PLAN}/a.example.join
ssh b.example sudo ottla server install < {PLAN}/b.example.join
ssh c.example sudo ottla server install < {PLAN}/c.example.join
"""
CONNECT = (
    "export OTTLA_PROFILE=prod",
    "ottla topic create orders --partitions 6",
    "ottla user add shop",
    "ottla acl add shop write --topic orders",
)
BACKUPS = """
sudo install -m 600 /dev/null /etc/ottla/backup.env
sudo tee /etc/ottla/backup.env > /dev/null <<EOF
BACKUP_LOCATION=$LOCATION
AWS_ACCESS_KEY_ID=backups
AWS_SECRET_ACCESS_KEY=secret
OTTLA_BOOTSTRAP=a.example:7092,b.example:7092,c.example:7092
OTTLA_SSL_CA_LOCATION=/etc/ottla/ca.pem
OTTLA_USER=admin
OTTLA_PASSWORD=$PASSWORD
EOF
sudo install -m 644 /var/release/systemd/ottla-backup.service /etc/systemd/system/
sudo systemctl enable --now ottla-backup
"""


@pytest.fixture(scope="module")
def image(image, tmp_path_factory):
    return build_image_of_release(tmp_path_factory.mktemp("release"), image, LATEST)


def versions(admin):
    return {each["version"] for each in admin.settles_on(A, B, C)["brokers"]}


def test_release_runs_with_applications_and_backups(admin, bucket):
    admin.site.add(A, B, C)

    admin.type_in(INSTALL)
    admin.connect_applications(*CONNECT)
    password = admin.profile()["password"]
    admin.site.type_on(B, BACKUPS, LOCATION=bucket.url(), PASSWORD=password)

    wait_for_a_backup(admin.site.servers[B])
    admin.applications.check_progress()
    assert versions(admin) == {LATEST.version}


def test_upgrade_restarts_every_broker_cleanly(admin):
    admin.type_in(installation())
    for name in admin.site.servers:
        admin.site.type_on(name, installation())
    before = admin.processes()

    admin.interrupt_and_repeat(
        *lines("Restart or upgrade"), when=lambda _: admin.processes() != before
    )

    admin.applications.check_progress()
    assert versions(admin) == {__version__}
    for server in admin.site.servers.values():
        stops = re.findall(r"broker\.stopped .*clean=(\w+)", server.journal("ottla-server").lower())
        assert stops[-BROKERS:] == ["true"] * BROKERS


def test_plan_of_the_release_leaves_backups_that_were_installed_by_hand(admin):
    server = admin.site.servers[B]
    server.run("systemctl restart ottla-backup")
    before = server.property("ottla-backup", "MainPID")

    (finishing,) = pages.blocks("upgrading.md", "Finishing on servers")
    admin.type_in(*finishing.splitlines())

    assert server.property("ottla-backup", "MainPID") == before != "0"
    admin.applications.check_progress()


def test_backups_of_the_plan_continue_those_that_were_installed_by_hand(admin, bucket):
    before = bucket.newest()

    printed = admin.type_in(*map(bucket.in_place_of_the_example, lines("Backups")), **KEYS)

    assert printed.count("installed by hand") == 1
    assert admin.site.servers[B].property("ottla-backup", "User") == "ottla-backup"
    assert bucket.newest() > before
    assert admin.problems() == []


def test_every_record_was_acknowledged_and_is_stored_once_at_its_offset(admin):
    acknowledged, stored = admin.applications.finish()

    assert acknowledged == stored
