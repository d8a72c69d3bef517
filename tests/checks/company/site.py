"""Three secured brokers, their users, and the commands and programs that those users run."""

import io
import os
import signal
import subprocess
from contextlib import ExitStack, redirect_stderr, redirect_stdout, suppress
from pathlib import Path

from ottla.cli.main import run
from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer
from ottla.model.acls import CLUSTER_NAME, Acl, Operation, PatternType, Permission, ResourceType
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch
from tests.checks.company.model import FaultError
from tests.checks.soak.deployment import PASSWORD, SHORTENED, prepare
from tests.support.polling import wait_until
from tests.support.repository import ROOT

PATIENCE_S = 120
"""For anything that takes seconds on an idle machine."""

SUPER_USER = "root"
_SETTINGS = {
    "archive.delete.delay.ms": "1000",
    "log.retention.check.interval.ms": "1000",
    "log.segment.delete.delay.ms": "3000",
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "2",
    "group.initial.rebalance.delay.ms": "0",
    "num.partitions": "2",
}
"""Nothing expires or is compacted in a run, so only an erasure can remove a marker."""


class Site(ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.folder, self.archive = folder, folder / "archive"
        self.authority = folder / "certs" / "ca.pem"
        self.outages = 0
        """How often a broker was killed."""
        self.programs = []
        self._users = {SUPER_USER}

    def start(self):
        secured = {name: x for name, x in prepare(self.folder).items() if name not in SHORTENED}
        self.cluster = ClusterProcesses(
            data_directory=self.folder / "brokers",
            settings=secured | _SETTINGS,
            certificates=self.authority.parent,
            launcher=launch,
            start_timeout_s=PATIENCE_S,
        )
        self.enter_context(self.cluster)
        self.callback(self._save_logs)
        self._write_profile(
            SUPER_USER,
            ssl_certificate_location="certs/client.pem",
            ssl_key_location="certs/client-key.pem",
        )
        self.admin = self.enter_context(Admin(profile=self.profile(SUPER_USER)))

    def supervise(self):
        for each in self.programs:
            each.supervise()

    def profile(self, user):
        return str(self.folder / f"{user}.toml")

    def allow(self, user, *rights):
        """Grant rights such as ``read,write topic dlq.*`` and ``alter cluster``; add a new user."""
        self._add_user(user)
        self.admin.create_acls([rule for each in rights for rule in _rules(user, *each.split())])

    def grant(self, user, options):
        """Run ``ottla acl grant``; add a new user."""
        self._add_user(user)
        self.ottla(SUPER_USER, "acl", "grant", user, *options.split())

    def _add_user(self, user):
        if user not in self._users:
            self._users.add(user)
            self.admin.set_password(user, PASSWORD)
            self._write_profile(user, username=user, password=PASSWORD)

    def create_topic(self, name, configs=None):
        self.admin.create_topics([NewTopic(name, configs=configs or {})])

    def ottla(self, user, *words, status=0):
        """Run a command in this process, and return its exit status and all that it prints."""
        path, errors = self.folder / "output", io.StringIO()
        with path.open("w") as output, redirect_stdout(output), redirect_stderr(errors):
            ended = run(["--profile", self.profile(user), *map(str, words)])
        printed = path.read_text() + errors.getvalue()
        if status not in {None, ended}:
            command = " ".join(map(str, words))
            raise FaultError(f"`ottla {command}` of {user} exited with {ended}:\n{printed}")
        return ended, printed

    def read(self, topic):
        """Return the committed records of a topic, each partition in order."""
        records = []
        with Consumer(profile=self.profile(SUPER_USER), isolation_level="read_committed") as reader:
            partitions = [TopicPartition(topic, x) for x in reader.partitions_for_topic(topic)]
            reader.assign(partitions)
            reader.seek_to_beginning()
            ends = reader.end_offsets(partitions)

            def is_read():
                if all(reader.position(each) >= end for each, end in ends.items()):
                    return True
                for batch in reader.getmany(timeout_ms=200).values():
                    records.extend(batch)
                return False

            wait_until(is_read, f"reading {topic}", timeout_s=PATIENCE_S, interval_s=0)
        return records

    def _write_profile(self, user, **login):
        settings = {
            "bootstrap_servers": self.cluster.bootstrap,
            "kafka_bootstrap_servers": self.cluster.kafka_bootstrap,
            "ssl_ca_location": self.authority,
            **login,
        }
        path = Path(self.profile(user))
        path.touch(0o600)
        path.write_text("".join(f'{name} = "{value}"\n' for name, value in settings.items()))

    def _save_logs(self):
        for number, broker in enumerate(self.cluster.brokers):
            with suppress(AssertionError):  # It did not start, and its error has the log.
                (self.folder / f"broker-{number}.log").write_text(broker.stderr())


def _rules(user, operations, kind, name=CLUSTER_NAME):
    is_prefix = name.endswith("*") and name != "*"
    pattern = (name[:-1], PatternType.PREFIXED) if is_prefix else (name, PatternType.LITERAL)
    for each in operations.split(","):
        operation = _member(Operation, each)
        yield Acl(
            _member(ResourceType, kind), *pattern, f"User:{user}", "*", operation, Permission.ALLOW
        )


def _member(enumeration, word):
    return enumeration[word.upper().replace("-", "_")]


class Program:
    """A process of a user, with its children. It may exit by itself only after a broker's death."""

    def __init__(self, site, user, *command, **environment):
        self._site, self._command, self._process = site, list(map(str, command)), None
        self.log = site.folder / f"{user}.log"
        self.environment = {
            **{name: x for name, x in os.environ.items() if not name.startswith("OTTLA_")},
            "OTTLA_PROFILE": site.profile(user),
            "XDG_DATA_HOME": str(site.folder / user),
            **environment,
        }
        site.programs.append(self)
        site.callback(self.kill)

    def start(self):
        self._outages = self._site.outages - (len(self._site.cluster.running) < 3)
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                self._command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=ROOT,
                env=self.environment,
                start_new_session=True,
            )

    def supervise(self):
        """Restart it, as the manual asks of a supervisor."""
        if self._process is not None and self._process.poll() is not None:
            if self._outages == self._site.outages:
                raise FaultError(f"{self.log.stem} has exited:\n{self.log.read_text()[-3000:]}")
            self.kill()
            self.start()

    def stop(self):
        self._process.terminate()
        self._process.wait(PATIENCE_S)
        self.kill()

    def kill(self):
        if self._process is not None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
            self._process = None
