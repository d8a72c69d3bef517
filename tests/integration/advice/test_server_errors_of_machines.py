"""The advice about a server's names, clock, files and service leads to a working cluster."""

import fcntl
import getpass
import os
import re
import shutil
import site
import socket
import subprocess
import sysconfig
import venv
from pathlib import Path

import pytest

from ottla.cli.deployment import checks
from ottla.cli.deployment.join_file import decode
from ottla.cli.deployment.layout import Installation
from ottla.cli.deployment.machine import Account, Machine, acting_as
from ottla.cli.deployment.plan import Plan
from ottla.cli.deployment.running import restart_server, server_health
from ottla.cli.deployment.start_checks import check_can_start
from ottla.cli.deployment.trial import TRIAL_VARIABLE
from ottla.common.security.expiry import DAY_MS
from ottla.common.security.identity import INSTALLER
from ottla.model.replacing import replace
from tests.cli.deployment.servers import LocalServer, plan_directory
from tests.common.runtime.stores.conftest import bucket  # noqa: F401
from tests.integration.advice.server_errors import PrintedError
from tests.integration.advice.user import eventually

# ruff: noqa: F811

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(300)]

NOBODY = Account(65534, 65534)
IS_ROOT = os.geteuid() == 0


class RestrictedServer(LocalServer):
    """Its trials run in an environment of their own, and obey permissions even as root."""

    def __init__(self, root, name):
        super().__init__(root, name)
        prefix = root / "opt"
        venv.create(prefix, symlinks=True)
        self.python = prefix / "bin" / "python"
        self.packages = Path(sysconfig.get_path("purelib", vars={"base": prefix}))
        lines = (f"import site; site.addsitedir({each!r})\n" for each in site.getsitepackages())
        (self.packages / "tests.pth").write_text("".join(lines))

    def run_service(self, **variables):
        restricted = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if IS_ROOT else []
        command = [*restricted, self.python, "-m", "ottla", "server", "run", "--root", self.root]
        done = subprocess.run(
            command, env=os.environ | variables, capture_output=True, text=True, check=False
        )
        if done.returncode:
            raise PrintedError(done.stderr)

    def try_service(self):
        self.run_service(**{TRIAL_VARIABLE: "1"})

    def why_cannot_run_program(self):
        try:
            self.try_service()
        except PrintedError as error:
            return error.message
        return None


def run_as_told(message):
    """Run the shell command in an error; the present user takes the place of the service's."""
    command = re.search("run: (sudo .*)", message)[1].replace("sudo ", "")
    command = command.replace(" ottla: ", f" {getpass.getuser()}: ")
    subprocess.run(["/bin/sh", "-ec", command.replace(" ottla ", f" {os.getegid()} ")], check=True)


def try_service(server):
    check_can_start(server.layout, server.now_ms())


def block_replacement_of(file):
    """Make writing a file fail, also for root; return the directory that is in the way."""
    obstacle = file.with_name(f".{file.name}.new")
    obstacle.mkdir()
    return obstacle


@pytest.mark.skipif(not IS_ROOT, reason="needs root")
def test_command_is_repeated_as_root_on_a_server_with_systemd(operator, user):
    a, *_ = operator.servers
    machine, systemctl = Machine(a.layout), a.root / "systemctl"

    with operator.fails("must run as root", "repeat it with sudo"), acting_as(NOBODY):
        machine.check_can_manage()
    with operator.fails("systemd is not running", "use a server that has it"):
        machine.check_can_manage()
    (a.root / "run/systemd/system").mkdir(parents=True)
    with operator.fails("is in a home directory", "install Ottla in /opt/ottla"):
        Machine(a.layout, python="/home/user/venv/bin/python").check_can_manage()
    (a.root / "python").symlink_to("/home/user/.pyenv/bin/python3.14")
    with operator.fails("cannot read the interpreter", "install Python elsewhere"):
        Machine(a.layout, python=str(a.root / "python")).check_can_manage()
    Machine(a.layout, python="/opt/ottla/bin/python").check_can_manage()
    systemctl.write_text("#!/bin/sh\necho the reason >&2; exit 1\n")
    systemctl.chmod(0o755)
    user.set_variable("PATH", f"{a.root}:{os.environ['PATH']}")
    with operator.fails("machine.py:_run", "the reason; fix that, and repeat this command"):
        machine.start()
    systemctl.write_text("#!/bin/sh\n")
    machine.start()
    operator.found(a)

    operator.arrives(a)


def test_wrong_input_is_replaced_with_the_join_file(operator):
    a, b, *_ = operator.servers
    operator.plan(a, b)
    join = operator.join_file(a)
    plan = decode((plan_directory() / "plan.json").read_bytes(), Plan, what="", remedy="")
    damaged = plan.authority(a.now_ms()).issue(INSTALLER, days=1, note="{").combined.decode()

    with operator.fails("running.py:_installed", "install this server's join file first"):
        restart_server(a)
    with operator.fails("exclude each other", "use --new only to create the cluster"):
        operator.run("install", "--new", "--replace")
    with operator.fails("commands.py:install the join", "pass this server's join file on standard"):
        operator.run("install", "--print", stdin=(plan_directory() / "plan.json").read_bytes())
    with operator.fails("the join file is for", "use the file of this server"):
        a.install("--new", join=operator.join_file(b))
    with operator.fails("join_file.py:ancestry", "repeat the plan on the workstation, and use"):
        a.install("--new", join=replace(join, credentials=join.credentials | {INSTALLER: damaged}))
    operator.plan()
    a.install("--new")

    operator.arrives(a)


def test_misspelt_name_is_replaced_before_the_cluster_is_created(operator, user):
    a, b, wrong, *_ = operator.servers
    operator.plan(a, wrong)
    a.unknown_names = {wrong.name}
    with operator.fails("does not resolve on", "If the name is wrong"):
        a.install("--new")

    steps = user.follow(
        "cli/deployment/checks.py", "server plan --remove", operator.message, **{"NEW-NAME": b.name}
    )
    a.install(*user.copy("cli/deployment/workstation.py", "server install --new", steps))
    operator.install(a, b)

    operator.arrives(a, b)


def test_names_and_addresses_are_corrected(operator):
    a, b, *_ = operator.servers
    operator.plan(a, b)
    settings = a.layout.settings.read_text()
    join = operator.join_file(a)

    a.unknown_names = {b.name}
    with operator.fails("does not resolve on", "add it to DNS or /etc/hosts"):
        a.install("--new")
    a.unknown_names, a.hosts = set(), {b.name: [a.name]}
    with operator.fails("are both this machine", "correct DNS or /etc/hosts"):
        a.install("--new")
    a.hosts = {a.name: ["192.0.2.1"], b.name: ["192.0.2.2"]}
    a.further_addresses = {"127.0.0.1", "192.0.2.1", "192.0.2.11"}
    a.layout.settings.write_text('listen.host = "192.0.2.11"')
    with operator.fails("its brokers listen only on", "make the name resolve to 192.0.2.11"):
        a.install("--new")
    a.hosts[a.name] = ["192.0.2.11"]
    checks.check_addresses(Installation(cluster=join.cluster, server_name=a.name, brokers=1), a)
    a.layout.settings.write_text('listen.host = "203.0.113.1"')
    with operator.fails("not an address of this machine", "set it to the private address"):
        a.install("--new")
    a.layout.settings.write_text('listen.host = "127.0.0.1"')
    with operator.fails("other servers cannot reach", "set it to an address that they reach"):
        a.install("--new")
    a.layout.settings.write_text(settings)
    a.install("--new")
    a.unknown_names = {b.name}
    with operator.fails("none of the other servers", "add them to DNS or /etc/hosts"):
        restart_server(a)
    a.unknown_names = set()
    restart_server(a)

    operator.arrives(a)


def test_clocks_are_synchronized(operator):
    a, b, *_ = operator.servers
    operator.plan(a, b, "--days", 1)

    a.clock_ahead_ms = -DAY_MS
    with operator.fails("behind the workstation's", "synchronize both with NTP"):
        a.install("--new")
    a.clock_ahead_ms = 2 * DAY_MS
    with operator.fails("in the join file expired", f"check the clock of {a.name}"):
        a.install("--new")
    a.clock_ahead_ms, b.clock_ahead_ms = 0, 600_000
    a.install("--new")
    with operator.fails("checks.py:check_clock_of_peer", "synchronize both with NTP"):
        b.install()
    b.clock_ahead_ms = 0
    b.install()

    operator.arrives(a, b)


def test_obstacles_on_a_new_server_are_removed(operator):
    a, *_ = operator.servers
    operator.plan(a)
    by_hand, settings = a.layout.configuration / "ottla.toml", a.layout.settings.read_text()

    by_hand.touch()
    with operator.fails("was installed by hand", "use an empty server"):
        a.install("--new")
    a.wipe()
    a.layout.settings.write_text(f"{settings}node.id = 1\n")
    with operator.fails("is set by the installation", f"remove it from {a.layout.settings}"):
        a.install("--new")
    a.layout.settings.write_text(f"{settings}num.partitions =\n")
    with operator.fails("layout.py:own_settings", "line 3"):
        a.install("--new")
    a.layout.settings.write_text(settings)
    with (
        socket.create_server((a.name, 9092)),
        operator.fails("cannot listen on", "stop the program that uses the port"),
    ):
        a.install("--new")
    a.sync_ms = 600
    with operator.fails("too slow for a cluster", "mount a faster disk there"):
        a.install("--new")
    a.sync_ms = 1
    obstacle = block_replacement_of(a.layout.authorities)
    with operator.fails("install.py:install cannot use", "fix that, and repeat this command"):
        a.install("--new")
    assert str(obstacle) in operator.message
    obstacle.rmdir()
    other = os.open(a.layout.configuration, os.O_RDONLY)
    fcntl.flock(other, fcntl.LOCK_EX)
    with (
        a.impatient(for_lock_s=0),
        operator.fails("install.py:_locked", "repeat this command when it has ended"),
    ):
        a.install("--new")
    os.close(other)
    a.install("--new")

    operator.arrives(a)


def test_server_of_another_cluster_is_emptied(operator):
    a, *_ = operator.servers
    operator.found(a)
    operator.sit_at("second")
    operator.plan(a)

    with operator.fails("has the data of ;", f"service ottla-server and empty {a.layout.data}"):
        a.install("--new")
    a.stop()
    shutil.rmtree(a.layout.data)
    a.install("--new")

    operator.arrives(a)


def test_damaged_files_are_restored(operator, tmp_path):
    a, *_ = operator.servers
    operator.found(a)
    a.stop()
    credential, meta = (
        a.layout.credential("broker-100"),
        a.layout.directory(100) / "meta.properties",
    )

    with operator.fails("running.py:server_health", "broker 100"):
        server_health(a.layout, synced=False)
    a.layout.data.rename(tmp_path / "disk")
    with operator.fails("the data in  is missing", "mount its disk"):
        operator.run("run", "--root", a.root)
    (tmp_path / "disk").rename(a.layout.data)
    original = meta.read_text()
    meta.write_text("version=1\n")
    with operator.fails("start_checks.py:_check_directory", "restore the original cluster.id"):
        try_service(a)
    meta.write_text(original)
    credential.write_text("text")
    with operator.fails("or  is damaged", "repeat the plan, and install the new join file"):
        try_service(a)
    credential.unlink()
    with operator.fails("checks.py:check_service", "installing the join file also restores the"):
        restart_server(a)
    a.layout.installation.write_text("{")
    operator.plan()
    with operator.fails("layout.py:installed", "remove it, and install the server's join file"):
        a.install()
    a.layout.installation.unlink()
    a.install()

    operator.arrives(a)


def test_settings_and_certificates_are_corrected_before_a_restart(operator, user, bucket):
    a, *_ = operator.servers
    operator.plan(a, "--days", 1)
    a.install("--new")
    settings = a.layout.settings.read_text()

    a.clock_ahead_ms = 2 * DAY_MS
    with operator.fails("the certificate in  expired", "repeat the plan, and install the new join"):
        try_service(a)
    operator.plan()
    a.install()
    installation = a.layout.installation.read_text()
    # The resolver rejects a label of this length without asking a name server.
    a.layout.installation.write_text(installation.replace(a.name, "a" * 64))
    with operator.fails("does not resolve for the user", "add it to DNS or /etc/hosts"):
        try_service(a)
    a.layout.installation.write_text(installation)
    a.layout.settings.write_text(f'{settings}archive.location = "{bucket.url(scheme="az")}"\n')
    user.set_variable("AZURE_STORAGE_ACCOUNT_NAME", "")
    with operator.fails("cannot be used", "The service reads its variables from"):
        try_service(a)
    user.set_variable("AZURE_STORAGE_ACCOUNT_NAME", "tests")
    try_service(a)
    a.layout.settings.write_text(settings)
    obstacle = block_replacement_of(a.layout.unit)
    with operator.fails("running.py:_upgrade_and_try_unit", "fix that, and repeat this command"):
        restart_server(a)
    obstacle.rmdir()
    restart_server(a)

    operator.arrives(a)


def test_commands_in_errors_give_the_service_its_permissions(operator, tmp_path):
    operator.servers[0] = a = RestrictedServer(tmp_path / "restricted", operator.servers[0].name)
    operator.plan(a)
    (a.packages / "private").mkdir(mode=0)

    with operator.fails("start_checks.py:_check_program", "run: sudo chmod -R a+rX"):
        a.try_service()
    with operator.fails("checks.py:check_program", "run: sudo chmod -R a+rX"):
        a.install("--new")
    run_as_told(operator.message)
    a.install("--new")
    a.stop()
    a.layout.directory(100).chmod(0)
    with operator.fails("checks.py:check_has_data None$", "run: sudo chown -R ottla:"):
        a.run_service()
    with operator.fails("start_checks.py:_check_writable", "run: sudo chown -R ottla:"):
        a.try_service()
    run_as_told(operator.message)
    if IS_ROOT:
        os.chown(a.layout.settings, *NOBODY)
        a.layout.settings.chmod(0o600)
        with operator.fails("start_checks.py:_check_readable", "run: sudo chgrp ottla"):
            a.try_service()
        run_as_told(operator.message)
    a.try_service()
    a.install()

    operator.arrives(a)


def test_log_shows_why_the_service_has_exited_or_rejects_its_certificate(operator):
    a, *_ = operator.servers
    operator.plan(a)
    settings = a.layout.settings.read_text()

    a.before_start = lambda: a.layout.settings.write_text(f"{settings}node.id = 1\n")
    with operator.fails("ottla-server has exited", "node.id is set by the installation; remove"):
        a.install("--new")
    a.layout.settings.write_text(settings)
    a.before_start = None
    a.install("--new")
    a.before_start = lambda: a.layout.credential("broker-100").write_text("text")
    with operator.fails("install.py:_wait_for_brokers", "fix its cause, and repeat this command"):
        a.install()
    eventually(lambda: "tls.certificates_rejected" in a.log)
    a.before_start = None
    a.install()

    operator.arrives(a)
