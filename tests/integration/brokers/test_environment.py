"""What a company's laptop or a container platform puts into the environment does no harm."""

import os
import subprocess

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(60)]

PROXY = {"http_proxy": "http://127.0.0.1:9", "https_proxy": "http://127.0.0.1:9"}
"""No proxy listens there: a client that uses it fails."""


def run(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return run_ottla(
        *arguments,
        status=None,
        stdin=subprocess.DEVNULL,
        timeout_s=30,
        env={
            **{name: text for name, text in os.environ.items() if "proxy" not in name.lower()},
            **environment,
        },
    )


def test_broker_of_this_machine_is_not_looked_for_behind_a_proxy(
    shared_broker: BrokerProcess,
) -> None:
    done = run("topic", "list", "--bootstrap", shared_broker.grpc_address, **PROXY)

    assert done.returncode == 0, done.stderr


def test_proxy_in_between_is_named_when_no_broker_answers() -> None:
    # A name that is looked up by the proxy, if there were one.
    done = run("topic", "list", "--bootstrap", "broker.invalid:7092", **PROXY)

    assert "https_proxy routes broker.invalid:7092 through a proxy" in done.stderr
    assert "NO_PROXY" in done.stderr
