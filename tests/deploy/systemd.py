"""Runs the real systemd on a machine, with no units but those that a test installs."""

import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.deploy.machines import wait_until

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


def cgroups():
    """Return where the unified cgroup hierarchy is mounted."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    found = [Path(path) for _, path, kind, *_ in mounts if kind == "cgroup2"]
    if not found or not SYSTEMD.exists():
        pytest.skip("needs systemd and cgroup2")
    return found[0]


def remove_units(machine):
    """Replace the units of the real machine with empty targets; services log to /var/lib/log."""
    machine.run(
        "rm -rf /etc/systemd/system; mkdir -p /etc/systemd/system/service.d;"
        "cd /etc/systemd/system;"
        "for name in sysinit basic multi-user; do echo '[Unit]' > $name.target;"
        "  echo Description=$name >> $name.target; done;"
        "printf '[Service]\\nStandardOutput=append:/var/lib/log\\n' > service.d/log.conf"
    )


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
        machine.adopt(min(map(int, wait_until(init, "systemd"))))
        wait_until(
            lambda: (
                not machine.run("systemctl is-active multi-user.target", check=False).returncode
            ),
            "multi-user.target",
        )
        yield machine
    finally:
        parent.kill()
        parent.wait()
        wait_until(lambda: "populated 0" in (cgroup / "cgroup.events").read_text(), "its end")
        for directory in sorted([cgroup, *cgroup.glob("**/")], reverse=True):
            if directory.exists():
                directory.rmdir()
