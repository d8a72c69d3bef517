"""A real worker of Kafka Connect with its broker, for the tests of copies."""

import json
import os
import signal
import subprocess
import sys

import pytest

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError
from ottla.testing.broker_process import BrokerProcess, free_port
from tests.support.commands import run_ottla


class Connect:
    """Runs ``ottla connect`` against the worker."""

    def __init__(self, broker, home):
        self.broker, self.home, self.port = broker, home, free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.environment = {
            **os.environ,
            "XDG_DATA_HOME": str(home),
            "OTTLA_CONNECT_WORKER": self.url,
        }

    def __call__(self, *words, status=0):
        """Return all that the command prints."""
        done = run_ottla("connect", *words, status=status, env=self.environment)
        return done.stdout + done.stderr

    def warnings(self, name):
        return " ".join(json.loads(self("describe", name, "--json"))["warnings"])


@pytest.fixture(scope="session")
def connect(tmp_path_factory):
    try:
        ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))
    with BrokerProcess() as broker:
        commands = Connect(broker, tmp_path_factory.mktemp("connect"))
        up = ["up", "--kafka", broker.kafka_address, "--port", str(commands.port), "--json"]
        with (
            (commands.home / "worker.log").open("w") as log,
            subprocess.Popen(
                [sys.executable, "-m", "ottla", "connect", *up],
                env=commands.environment,
                stdout=subprocess.PIPE,
                stderr=log,
            ) as worker,
        ):
            try:
                assert worker.stdout.readline(), (commands.home / "worker.log").read_text()
                yield commands
            finally:
                worker.terminate()


@pytest.fixture
def site(ottla_broker, tmp_path):
    from tests.streams.sites import Site  # noqa: PLC0415 -- needs Quix Streams

    handlers = {each: signal.getsignal(each) for each in (signal.SIGINT, signal.SIGTERM)}
    yield Site(ottla_broker, tmp_path)
    for number, handler in handlers.items():
        signal.signal(number, handler)
