"""A workstation and servers as an administrator finds them: with systemd, sshd and sudo.

All machines start from one image, in which the installation of docs/servers.md has run once. The
packages, the user ``admin`` and the SSH keys exist only in that image.
"""

import os
import shlex
import shutil
import signal
import subprocess
import time
import tomllib
from contextlib import ExitStack, closing, contextmanager

import pytest

from compat.verdict import NotAvailableError, download_error
from tests.checks.deploy import pages, systemd
from tests.checks.deploy.machines import Machine, Network, run, wait_until
from tests.support.repository import ROOT

HOME = "/var/admin"
"""Of ``admin``, and a clone of the repository."""
SYSTEM_PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
AS_ADMIN = f"setpriv --reuid=admin --regid=admin --init-groups env -C {HOME} HOME={HOME}".split()

# A private /run keeps the packages' scripts away from the real systemd. The distribution's Python
# runs the latest release.
PACKAGES = """
cat /etc/resolv.conf > resolv.conf; cp --remove-destination resolv.conf /etc/resolv.conf
mount -t tmpfs tmpfs /run
printf '#!/bin/sh\\nexit 101' | install /dev/stdin /usr/sbin/policy-rc.d
packages="openssh-server sudo faketime python3-venv gcc libc6-dev"
install="apt-get install -y -qq --no-install-recommends $packages"
$install || { apt-get update -qq; $install; }
"""
LOGIN = f"""
rm -rf /opt/ottla /etc/ottla /var/lib/ottla /usr/local/bin/ottla /etc/ssh/* /etc/sudoers.d/*
rm -rf /opt/python3.14 /usr/local/bin/python3.14
cp "$(which micromamba)" .; install micromamba /usr/local/bin
userdel --force admin 2> /dev/null || true
useradd --home-dir {HOME} --shell /bin/bash --password '*' --user-group admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin
echo 'Defaults env_keep += "PIP_* *_proxy *_PROXY SSL_*"' >> /etc/sudoers.d/admin

mkdir -p {HOME}/.ssh; cp -r clone/. {HOME}; cd {HOME}/.ssh
ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > known_hosts
printf 'BatchMode yes\\nKexAlgorithms curve25519-sha256\\n' > config
chown -R admin: {HOME}; chmod -R go-w {HOME}

echo 'Subsystem sftp internal-sftp' > /etc/ssh/sshd_config
cat > /etc/systemd/system/sshd.service <<EOF
[Service]
Type=notify
ExecStart=/usr/sbin/sshd -D -e -o LogLevel=ERROR
RuntimeDirectory=sshd
Restart=always
EOF
ln -s ../sshd.service /etc/systemd/system/multi-user.target.wants/
"""
# The servers have no route out, so an upgrade finds its packages in /opt/offline.
_TO_BUILD = tomllib.loads((ROOT / "pyproject.toml").read_text())["build-system"]["requires"]
RELEASE = f"""
/opt/ottla/bin/pip wheel -q --wheel-dir /opt/offline {shlex.join(_TO_BUILD)}
/opt/ottla/bin/pip wheel -q --wheel-dir /opt/offline './clone[buckets,schemas]'
rm /opt/offline/ottla-*
/opt/ottla/bin/pip install -q '/var/release[buckets,schemas]'
printf '[global]\\nno-index = true\\nfind-links = /opt/offline\\n' > /etc/pip.conf
"""


def installation():
    """Return the commands that install Ottla on a server."""
    return pages.blocks("servers.md", "Install")[0]


def build_image(directory):
    """Return a stopped machine with Ottla, whose files the others start with."""
    with closing(Machine(directory, "localhost", isolated=False)) as image:
        clone = image.home / "clone"
        for name in ("ottla", "systemd"):
            built = shutil.ignore_patterns("*.pyc", "*.so")
            shutil.copytree(ROOT / name, clone / name, ignore=built)
        for name in ("pyproject.toml", "setup.py", "README.md", "LICENSE"):
            shutil.copy(ROOT / name, clone)
        download(image.enter, PACKAGES, DEBIAN_FRONTEND="noninteractive")
        systemd.remove_units(image)
        image.run(LOGIN)
        (python,) = pages.blocks("servers.md", "Get Python")
        download([*image.enter, *AS_ADMIN], python + installation())
    return image


def build_image_of_release(directory, image, release):
    """Return an image that has the release installed, and the present code only in its clone."""
    files = "ottla systemd pyproject.toml README.md LICENSE"
    archive = directory / "release.tar"
    if run(f"git archive -o {archive} {release.commit} {files}", cwd=ROOT, check=False).returncode:
        pytest.skip(f"Ottla {release} is commit {release.commit}, which is not in this clone")
    with closing(Machine(directory, "localhost", image=image, isolated=False)) as older:
        older.run(f"mkdir /var/release; tar xf {archive} -C /var/release; cp -r {HOME} clone")
        download(older.enter, RELEASE)
    return older


def download(within, script, **variables):
    done = run(script, within=within, check=False, PATH=SYSTEM_PATH, **variables)
    if done.returncode:
        error = download_error("the installation", done.stdout + done.stderr)
        if isinstance(error, NotAvailableError):
            pytest.skip(str(error))
        raise error


class Server:
    """A machine with a data disk at /var/lib/ottla."""

    def __init__(self, machine):
        self.machine = machine
        self.run = machine.run
        self.disk = machine.directory / "disk"
        self.disk.mkdir()
        machine.mount(self.disk, "/var/lib/ottla")
        self.run("hostname > /etc/hostname")
        self.is_on = False
        self._power = ExitStack()

    def boot(self):
        self.run("ip link set eth0 up")
        self._power.enter_context(systemd.booted(self.machine))
        self._power.callback(self._keep_journal)
        self.is_on = True

    def kill(self):
        """End all processes at once, and send no more packets."""
        self.run("ip link set eth0 down")
        self._power.close()
        self.is_on = False

    def empty_disk(self):
        run(f"find {self.disk} -mindepth 1 -delete")

    def property(self, unit, name):
        return self.run(f"systemctl show {unit} --value --property={name}").stdout.strip()

    def journal(self, unit):
        return self.run(f"journalctl --output=cat --unit={unit}").stdout

    def _keep_journal(self):
        self.run(f"journalctl >> {self.machine.directory}/journal", check=False)


class Site:
    """The administrator's workstation, and the servers by name."""

    def __init__(self, directory, image):
        self.directory = directory
        self.servers = {}
        self._image = image
        self._stack = ExitStack()
        self._network = self._stack.enter_context(closing(Network(directory, image=image)))
        self.workstation = self._network.workstation

    def add(self, *names):
        for name in names:
            machine = self._stack.enter_context(closing(self._network.add(name, image=self._image)))
            server = self.servers[name] = Server(machine)
            self._stack.callback(server.kill)
            self._network.set_names({at: each.machine.address for at, each in self.servers.items()})
            server.boot()

    def type_in(self, script, *, check=True, **variables):
        """Run a script as ``admin`` on the workstation; ``stdout`` has both outputs."""
        began_s = time.monotonic()
        done = run(f"exec 2>&1\n{script}", within=self._shell(variables), check=False)
        self.transcribe(
            script, done.stdout, f"{done.returncode}, {time.monotonic() - began_s:.0f} s"
        )
        assert not (check and done.returncode), f"{script}\n{done.stdout}"
        return done

    def type_on(self, name, script, **variables):
        """Run a script as ``admin`` on a server."""
        words = [
            "env",
            *(f"{key}={each}" for key, each in variables.items()),
            "bash",
            "-ec",
            script,
        ]
        return self.type_in(shlex.join(["ssh", name, shlex.join(words)]))

    def read(self, path):
        """Return a file of ``admin`` on the workstation."""
        return run(f"cat {path}", within=self._shell({})).stdout

    def interrupt(self, script, *, when):
        """Kill a script and its SSH sessions as soon as ``when(output)`` is true."""
        path = self.directory / "interrupted"
        with path.open("w") as output, self.running(script, output) as process:
            wait_until(
                lambda: when(path.read_text()) or process.poll() is not None,
                path.read_text,
                interval_s=0.02,
            )
            assert process.poll() is None, f"it ended too early:\n{script}\n{path.read_text()}"
        for server in self.servers.values():  # fails on those that are dead
            server.run("systemctl restart sshd", check=False)
        self.transcribe(script, path.read_text(), "interrupted")

    @contextmanager
    def running(self, script, output, **variables):
        """Start a script like ``type_in``, and kill it at the end."""
        with subprocess.Popen(
            [*self._shell(variables), "bash", "-ec", script],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        ) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def close(self):
        self._stack.close()

    def _shell(self, variables):
        variables = {"HOME": HOME, "PATH": SYSTEM_PATH, **variables}
        given = [f"{key}={each}" for key, each in variables.items()]
        return [*self.workstation.enter, *AS_ADMIN, "env", "-i", *given]

    def transcribe(self, script, output, result):
        with (self.directory / "transcript").open("a") as file:
            file.write(f"{time.strftime('%T')} $ {script.strip()}\n{output}[{result}]\n\n")
