"""A bucket on the workstation, which all servers reach. As a program, this module serves it."""

import json
import re
import shlex
import subprocess
import sys
from contextlib import contextmanager

from tests.checks.deploy.machines import environment, wait_until
from tests.common.runtime.stores.mock_bucket import MockBucket
from tests.support.repository import ROOT

ADDRESS = ("10.0.0.1", 9000)
UNIT = "ottla-backup"
KEYS = {"AWS_ACCESS_KEY_ID": "backups", "AWS_SECRET_ACCESS_KEY": 'a "key" with $ and \\'}


class Bucket:
    def __init__(self, site):
        self._site = site

    def url(self, path="prod"):
        return f"s3://ottla/{path}?endpoint=http://{ADDRESS[0]}:{ADDRESS[1]}"

    def in_place_of_the_example(self, command, path="prod"):
        return re.sub(r"s3://\S+|/backup/shop", shlex.quote(self.url(path)), command)

    def newest(self, path="prod"):
        """Return the number of the newest backup."""
        listing = f"ottla backup list {shlex.quote(self.url(path))} --json"
        return json.loads(self._site.type_in(listing, **KEYS).stdout)[-1]["backup"]

    def created_by(self, server):
        """Return the numbers of the backups that a server has created since it booted."""
        return [int(each) for each in re.findall(r"Created backup (\d+)", server.journal(UNIT))]

    def have_created_by(self, server):
        """Return the number of a new backup by this server, whose service begins with one."""
        servers = self._site.servers.values()
        others = [each for each in servers if each.is_on and each is not server]
        for each in (*others, server):
            each.run(f"systemctl stop {UNIT}")
        before = len(self.created_by(server))
        server.run(f"systemctl start {UNIT}")
        created = wait_until(lambda: self.created_by(server)[before:], lambda: server.journal(UNIT))
        for each in others:
            each.run(f"systemctl start {UNIT}")
        return created[0]


@contextmanager
def serving(site):
    command = [*site.workstation.enter, sys.executable, "-m", "tests.checks.deploy.bucket"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=environment(PYTHONPATH=ROOT), **pipes) as process:
        assert process.stdout.readline(), "the bucket did not start"
        yield Bucket(site)


if __name__ == "__main__":
    with MockBucket(ADDRESS, page=1000):
        sys.stdout.write("serving\n")
        sys.stdout.flush()
        sys.stdin.read()
