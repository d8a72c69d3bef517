"""Two producers and a consumer group that keep running while the administrator changes a cluster.

They use the users' passwords and their own copy of ``ca.pem``, as docs/servers.md says.
"""

import json
import re
import subprocess
import sys
import time
from contextlib import ExitStack

from tests.checks.deploy import pages
from tests.checks.deploy.machines import environment, wait_until
from tests.checks.deploy.site import HOME
from tests.checks.deploy.writer import PARTITIONS
from tests.support.repository import ROOT

PASSWORD = "correct horse"
AS_LINES = "--from-beginning --format '%p %o %v'"


class Applications:
    def __init__(self, site):
        self._site = site
        self._outputs = []
        self._writers = {}
        self._stack = ExitStack()
        self._consumed = site.directory / "consumed"

    def start(self, bootstrap):
        self._site.type_in(
            "ottla user add billing; ottla acl add billing read --topic orders;"
            "ottla acl add billing read --group billing",
            OTTLA_PROFILE="prod",
            OTTLA_NEW_PASSWORD=PASSWORD,
        )
        self.copy_ca()
        self._start_writer(
            "ottla",
            {
                "bootstrap_servers": bootstrap,
                "ssl_ca_location": f"{HOME}/ca.pem",
                "username": "shop",
                "password": PASSWORD,
            },
        )
        self.restart_librdkafka()
        consuming = self._site.running(
            f"ottla consume orders --group billing {AS_LINES} --user billing",
            self._stack.enter_context(self._consumed.open("w")),
            OTTLA_BOOTSTRAP=bootstrap,
            OTTLA_SSL_CA_LOCATION="ca.pem",
            OTTLA_PASSWORD=PASSWORD,
        )
        self._consumer = self._stack.enter_context(consuming)

    def copy_ca(self):
        self._site.type_in("cp .config/ottla/prod/ca.pem new.pem; mv new.pem ca.pem")

    def restart_librdkafka(self):
        """It reads its CAs only once."""
        self._stop_writer("librdkafka")
        (block,) = pages.blocks("servers.md", "Connect applications", "properties")
        settings = dict(line.split("=") for line in block.replace("...", PASSWORD).splitlines())
        self._start_writer("librdkafka", {**settings, "ssl.ca.location": f"{HOME}/ca.pem"})

    def check_progress(self):
        """Each producer gets a new record into every partition, and the group reads them all."""
        began_s = time.monotonic()
        for kind, (process, output) in self._writers.items():
            before = len(lines_of(output))

            def has_written(process=process, output=output, before=before):
                lines = lines_of(output)
                assert process.poll() is None, output.with_suffix(".log").read_text()
                assert not [each for each in lines if each.startswith("failed")]
                return len({each.split()[0] for each in lines[before:]}) == PARTITIONS

            wait_until(has_written, f"{kind} does not write")
            self._site.transcribe(
                f"# {kind} has written", "", f"{time.monotonic() - began_s:.0f} s"
            )
        acknowledged = self.acknowledged()

        def has_read():
            assert self._consumer.poll() is None, self._consumed.read_text()[-1000:]
            read = lines_of(self._consumed)
            return with_offsets(acknowledged, read) <= set(read)

        wait_until(has_read, "the group does not read all records")
        self._site.transcribe("# the group has read", "", f"{time.monotonic() - began_s:.0f} s")

    def finish(self):
        """Return the acknowledged records and the stored ones, each with partition and offset."""
        self.check_progress()
        for kind in list(self._writers):
            self._stop_writer(kind)
        self._site.type_in(f"ottla --profile prod consume orders {AS_LINES} > stored")
        stored = self._site.read("stored").splitlines()
        return sorted(with_offsets(self.acknowledged(), stored)), sorted(stored)

    def close(self):
        self._stack.close()

    def acknowledged(self):
        return {line for output in self._outputs for line in lines_of(output)}

    def _start_writer(self, kind, settings):
        name = f"{kind}{len(self._outputs)}"
        output = self._site.directory / name
        command = [
            sys.executable,
            "-m",
            "tests.checks.deploy.writer",
            kind,
            name,
            json.dumps(settings),
        ]
        with output.open("w") as outcomes, output.with_suffix(".log").open("w") as log:
            process = subprocess.Popen(
                [*self._site.workstation.enter, *command],
                env=environment(PYTHONPATH=ROOT),
                stdin=subprocess.PIPE,
                stdout=outcomes,
                stderr=log,
            )
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        self._outputs.append(output)
        self._writers[kind] = process, output

    def _stop_writer(self, kind):
        if kind in self._writers:
            process, output = self._writers.pop(kind)
            process.communicate()
            assert process.returncode == 0, output.with_suffix(".log").read_text()


def with_offsets(acknowledged, read):
    """Fill in offsets that librdkafka omits when it infers a success from a later response."""
    complete = {re.sub(r" \d+ ", " None ", line, count=1): line for line in read}
    return {complete.get(line, line) for line in acknowledged}


def lines_of(path):
    """Return the complete lines of a file that is being written."""
    return path.read_text().split("\n")[:-1]
