"""Machines made of Linux namespaces, each with its own address, host name and system directories.

Commands and settings therefore run unchanged, with their ports, host names and paths. Nothing that
they write to those directories reaches the real ones, and their network has no route out. A hosts
file that all machines share takes the place of DNS.
"""

import itertools
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from tests.support import polling
from tests.support.repository import ROOT

TOOLS = ROOT / ".venv" / "deploy" / "bin"
SEARCH_PATH = os.pathsep.join(map(str, (Path(sys.executable).parent, TOOLS, os.environ["PATH"])))

PRIVATE = ("/etc", "/opt", "/usr", "/var")
TIMEOUT_S = 400


def need(*programs):
    """Skip the test unless these programs are installed."""
    for program in programs:
        if shutil.which(program, path=SEARCH_PATH) is None:
            pytest.skip(f"{program} is not installed; scripts/setup-deploy installs some tools")


def need_namespaces():
    need("unshare", "nsenter", "ip", "curl")
    if os.geteuid() != 0 or run("unshare --net --mount true", check=False).returncode:
        pytest.skip("network and mount namespaces need root")


def environment(**variables):
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("OTTLA_")}
    return {**inherited, "PATH": SEARCH_PATH, **{key: str(each) for key, each in variables.items()}}


def run(script, *, within=(), check=True, cwd=None, **variables):
    """Run a shell script, which stops at its first failure; return the completed process."""
    done = subprocess.run(
        [*within, "bash", "-e", "-o", "pipefail", "-c", script],
        env=environment(**variables),
        cwd=cwd,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert not (check and done.returncode), f"{script}\n{done.stdout}{done.stderr}"
    return done


wait_until = partial(polling.wait_until, timeout_s=TIMEOUT_S, interval_s=0.2)


def write_program(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/bash\n{text}\n")
    path.chmod(0o755)


class Machine:
    """One machine. With ``image``, it starts with the files that were written on that machine."""

    def __init__(self, directory, name, *, image=None, isolated=True):
        self.directory = directory
        self.home = directory / "home"
        self.home.mkdir(parents=True)
        self.address = None
        self._image = image
        self._namespaces = ["--mount", "--uts", *(["--net"] if isolated else [])]
        # The namespaces last until this process's input is closed, at the latest when pytest ends.
        self._holder = subprocess.Popen(
            ["unshare", *self._namespaces, "sh", "-c", "echo; exec cat"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self._holder.stdout.readline(), "unshare failed"
        self.pid = self._holder.pid
        self.run(f"echo {name} > /proc/sys/kernel/hostname")
        for path in PRIVATE:
            upper, work = self.changes(path), directory / "work" / path[1:]
            lower = path if image is None else image.layers(path)
            options = f"lowerdir={lower},upperdir={upper},workdir={work}"
            self.run(f"mkdir -p {upper} {work}; mount -t overlay -o {options} overlay {path}")

    def changes(self, path):
        return self.directory / "changes" / path[1:]

    def layers(self, path):
        """Return the directories that together have this machine's files, the topmost first."""
        return f"{self.changes(path)}:{self._image.layers(path) if self._image else path}"

    @property
    def enter(self):
        """The words that run a command on this machine."""
        return ["nsenter", f"--target={self.pid}", *self._namespaces, "env", "-C", str(self.home)]

    @contextmanager
    def under(self, pid):
        """Run commands in the process and cgroup namespaces of this init process."""
        before = self.pid, self._namespaces
        self.pid, self._namespaces = pid, [*self._namespaces, "--pid", "--cgroup"]
        try:
            yield
        finally:
            self.pid, self._namespaces = before

    def run(self, script, **options):
        return run(script, within=self.enter, **options)

    def mount(self, source, target):
        self.run(f"mkdir -p {target}; mount --bind {source} {target}")

    def close(self):
        self._holder.communicate()


class Network:
    """Connects machines. Clients run on its ``workstation``, which has the bridge."""

    def __init__(self, directory, *, image=None):
        self._directory = directory
        self._numbers = itertools.count(2)
        self._hosts = directory / "hosts"
        self.workstation = Machine(directory / "workstation", "workstation", image=image)
        self.set_names({})
        self._resolve(self.workstation)
        self.workstation.run(
            "ip link add bridge0 address 02:00:00:00:00:01 type bridge;"
            "ip address add 10.0.0.1/24 dev bridge0; ip link set bridge0 up"
        )

    def add(self, name, *, image=None):
        """Return a new machine, with an address that no earlier one had."""
        number = next(self._numbers)
        machine = Machine(self._directory / f"{name}.{number}", name, image=image)
        machine.address = f"10.0.0.{number}"
        self.workstation.run(
            f"ip link add port{number} type veth peer name eth0 netns {machine.pid};"
            f"ip link set port{number} master bridge0 up"
        )
        machine.run(f"ip address add {machine.address}/24 dev eth0; ip link set eth0 up")
        self._resolve(machine)
        return machine

    def set_names(self, addresses):
        """Let exactly these names resolve."""
        text = "".join(f"{at} {name}\n" for name, at in addresses.items())
        self._hosts.touch()
        with self._hosts.open("r+") as file:  # in place and never empty, because it is in use
            file.write(f"127.0.0.1 localhost\n{text}".ljust(4095) + "\n")

    def _resolve(self, machine):
        machine.run(
            f"ip link set lo up; mount --bind {self._hosts} /etc/hosts;"
            "rm -f /etc/resolv.conf; echo nameserver 127.0.0.1 > /etc/resolv.conf"
        )

    def close(self):
        self.workstation.close()
