"""A library that lacks a private name is reported with its version, at its first use."""

import subprocess
import sys
from importlib.metadata import version
from importlib.util import find_spec

import pytest

from ottla.common.runtime.private_names import (
    PRIVATE_NAMES,
    UnsupportedVersionError,
    check_names,
    require_private_names,
)
from tests.support.outcomes import error_of

OWN_ENVIRONMENTS = ("eventsourcing", "quixstreams")


@pytest.mark.parametrize(
    "use",
    [
        use
        for use in PRIVATE_NAMES
        if not use.startswith(OWN_ENVIRONMENTS) or find_spec(use.split()[0])
    ],
)
def test_installed_versions_have_all_names(use):
    assert error_of(require_private_names, use) is None


@pytest.mark.parametrize(
    "owner", ["h2.gone", "h2.connection", "h2.connection:Gone", "h2.connection:H2Connection"]
)
def test_error_names_the_library_its_version_and_the_missing_name(owner):
    with pytest.raises(UnsupportedVersionError) as raised:
        check_names("h2 for a test", {owner: "__name__ _gone"})

    assert str(raised.value).startswith(f"h2 {version('h2')} is not supported: it lacks h2.")
    assert "needs for a test; use an earlier version of h2, or upgrade Ottla" in str(raised.value)


def test_missing_library_is_not_called_an_unsupported_version():
    with pytest.raises(ModuleNotFoundError):
        check_names("absent for a test", {"absent_library.module": "_name"})


CONNECT = """
from ottla.client.blocking import Admin
from ottla.testing.ports import HeldPort
held = HeldPort()
Admin(f"127.0.0.1:{held.port}").list_topics()
"""
WITHOUT_GRPCIO = "from ottla.client.host_process import state; state.has_lost_grpc = True"
WORKER = """
import celery, ottla.celery
app = celery.Celery(broker="memory://")
app.Worker(pool="solo")
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("library", "removal", "use"),
    [
        ("celery", "import celery._state as it; del it._get_active_apps", "import ottla.celery"),
        (
            "celery",
            "from celery.worker import request; request.Request = object",
            WORKER,
        ),
        ("kombu", "from kombu.transport import virtual as it; del it.QoS", "import ottla.celery"),
        ("grpcio", "from grpc._cython import cygrpc as it; del it.reset_grpc_config_vars", CONNECT),
        ("h2", "import h2.connection as it; it.H2Connection = object", WITHOUT_GRPCIO + CONNECT),
        (
            "Python",
            "import asyncio; del asyncio._enter_task",
            "from ottla.client.sockets.caller_loop import CallerLoop; CallerLoop()",
        ),
    ],
    ids=["celery", "worker", "kombu", "grpcio", "h2", "asyncio"],
)
def test_first_use_fails_with_the_unsupported_version(library, removal, use):
    command = [sys.executable, "-c", f"{removal}\n{use}"]

    done = subprocess.run(command, capture_output=True, text=True, timeout=50, check=False)

    number = sys.version.split()[0] if library == "Python" else version(library)
    assert done.returncode == 1
    assert f"{library} {number} is not supported" in done.stderr.splitlines()[-1]
