"""The broker that all journeys share, and the ``ottla`` command, which runs in this process."""

import io
import json
import re
from contextlib import ExitStack, redirect_stderr, redirect_stdout
from decimal import Decimal
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from ottla.cli.main import cli, run
from ottla.cli.records.sql import sql
from ottla.client import NewTopic
from ottla.client.blocking import Admin
from ottla.tables import TableError
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch

HAS_TYPES = any("--typed" in each.opts for each in sql.params)
"""False for 0.4.0, which makes the same journeys without the options and formats that it lacks."""

HAS_KEYS = "key" in cli.list_commands(None)

_REAL_DOUBT = re.compile(r"column '?(?:(zip)'? .*because '007'|(room)'? .*because '12b')")
"""The originals have these values among digits."""


class RefusedError(Exception):
    """Ottla has reported that it cannot do something."""


class Site(ExitStack):
    has_declared_text = False
    """Whether the current journey's topics declare their text, so that nothing is in doubt."""

    def __enter__(self):
        with ExitStack() as stack:
            self.folder = Path(stack.enter_context(TemporaryDirectory(prefix="ottla-journeys-")))
            settings = {"num.partitions": "1", "group.initial.rebalance.delay.ms": "0"}
            self.cluster = stack.enter_context(
                ClusterProcesses(size=1, settings=settings, launcher=launch)
            )
            self.options = {"bootstrap_servers": self.cluster.bootstrap}
            self._admin = stack.enter_context(Admin(**self.options))
            self.push(stack.pop_all())
        return self

    def create(self, topic, *, partitions, is_compacted, is_indexed=False):
        configs = {"cleanup.policy": "compact" if is_compacted else "delete"}
        configs |= {"key.index": "true"} if is_indexed else {}
        self._admin.create_topics([NewTopic(topic, partitions, 1, configs)])

    def ottla(self, *words, success=0):
        """Run a command, and return its output."""
        path, errors = self.folder / "output", io.StringIO()
        with (
            path.open("w", encoding="utf-8") as output,
            redirect_stdout(output),
            redirect_stderr(errors),
        ):
            status = run(["--bootstrap", self.cluster.bootstrap, *map(str, words)])
        assert status in {success, 1}, errors.getvalue()
        if status == 1:
            raise RefusedError(errors.getvalue())
        return path.read_bytes()

    def settled(self, call):
        """Repeat a call with the columns that its error names as text, if its doubts are real."""
        try:
            return call(())
        except (RefusedError, TableError) as error:
            lines = [each for each in str(error).splitlines() if "Nothing was sent" not in each]
            doubts = [_REAL_DOUBT.search(each) for each in lines]
            if self.has_declared_text or not all(doubts):
                raise
        return call([each[1] or each[2] for each in doubts])

    def produce(self, *words):
        self.settled(
            lambda texts: self.ottla("produce", *words, *(f"--text-column={x}" for x in texts))
        )

    def http(self, path, body=None):
        url = f"http://{self.cluster.brokers[0].ready_line['http']}{path}"
        try:
            with urlopen(Request(url, body, {"content-type": "application/json"}), timeout=60) as r:
                return r.read()
        except HTTPError as error:
            assert error.code < 500, error.read()  # noqa: PT017
            raise RefusedError(error.read().decode()) from None


def json_rows(lines):
    return [json.loads(line, parse_float=Decimal) for line in lines.splitlines()]
