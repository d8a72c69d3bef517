"""Runs the real systemd on a machine, with no units but those that a test installs."""

import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.checks.deploy.machines import wait_until

SYSTEMD = Path("/lib/systemd/systemd")

# As in a container, systemd sees only its own cgroup, and cannot change the kernel's settings.
BOOT = """
echo $$ > {cgroup}/cgroup.procs
exec unshare --pid --cgroup --fork --kill-child --mount-proc sh -ec '
  mount -t tmpfs tmpfs /run
  mount --bind {console} /dev/console
  mount --bind -o ro /proc/sys /proc/sys
  mount -t sysfs -o ro sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  exec env -i container=test SYSTEMD_UNIT_PATH=/etc/systemd/system SYSTEMD_GENERATOR_PATH=/none \
    {systemd} --system --unit=multi-user.target --log-target=console'
"""
UNITS = """
rm -rf /etc/systemd/system /var/log/journal; mkdir -p /etc/systemd/system/multi-user.target.wants
cd /etc/systemd/system
for name in sysinit basic multi-user; do printf "[Unit]\\nDescription=$name\\n" > $name.target; done
cp /lib/systemd/system/systemd-journald.{socket,service} .
sed -i '/^Sockets=\\|^OOMScoreAdjust=\\|^WatchdogSec=/d' systemd-journald.service
mkdir sysinit.target.wants; ln -s ../systemd-journald.service sysinit.target.wants/
printf '[Journal]\\nReadKMsg=no\\nAudit=\\n' > /etc/systemd/journald.conf
rm -f /etc/machine-id; systemd-id128 new > /etc/machine-id
"""


def cgroups():
    """Return where the unified cgroup hierarchy is mounted."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    found = [Path(path) for _, path, kind, *_ in mounts if kind == "cgroup2"]
    if not found or not SYSTEMD.exists():
        pytest.skip("needs systemd and cgroup2")
    return found[0]


def remove_units(machine):
    """Replace the units of the real machine with empty targets, and the journal."""
    machine.run(UNITS)


@contextmanager
def booted(machine):
    cgroup = Path(tempfile.mkdtemp(prefix="ottla-test-", dir=cgroups()))
    cgroup.chmod(0o755)
    console = machine.directory / "console"
    console.touch()
    script = BOOT.format(cgroup=cgroup, console=console, systemd=SYSTEMD)
    parent = subprocess.Popen([*machine.enter, "sh", "-ec", script], stdin=subprocess.DEVNULL)

    def init():
        assert parent.poll() is None, console.read_text()
        procs = cgroup / "init.scope" / "cgroup.procs"
        return procs.exists() and {*procs.read_text().split()} - {str(parent.pid)}

    try:
        with machine.under(min(map(int, wait_until(init, "systemd")))):
            active = "systemctl is-active multi-user.target"
            wait_until(lambda: not machine.run(active, check=False).returncode, active)
            yield machine
    finally:
        parent.kill()
        parent.wait()
        wait_until(lambda: "populated 0" in (cgroup / "cgroup.events").read_text(), "its end")
        for directory in sorted([cgroup, *cgroup.glob("**/")], reverse=True):
            if directory.exists():
                directory.rmdir()
