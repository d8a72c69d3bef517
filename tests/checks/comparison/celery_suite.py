"""Runs Celery's own integration tests with Ottla as broker and result backend.

    make celery-suite ONLY=test_chord

They come from the source distribution of the installed Celery, and run in a temporary directory.
Many skip unless the backend is Redis, which they need only for notes or for native chords. They get
a Redis for their notes, and their checks are changed to accept Ottla. Keep the machine idle: some
allow two seconds for fifty tasks.
"""

import os
import re
import subprocess
import sys
import tarfile
import tempfile
from importlib.metadata import version
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.comparison import brokers
from tests.support.repository import ROOT

LIBRARIES = ("pytest-rerunfailures", "django", "asgiref", "sqlparse", "psutil", "tblib")

_CHANNELS = "counts the channels that the backend has subscribed to in Redis"
SKIPPED = {
    "test_run_worker": "connects to a fixed RabbitMQ address, and never to Ottla",
    "test_request_backend_down.py": "connects to a fixed Redis address, and never to Ottla",
    "test_ignoring_result_no_subscriptions": _CHANNELS,
    "test_asyncresult_forget_cancels_subscription": _CHANNELS,
    "test_asyncresult_get_cancels_subscription": _CHANNELS,
    "test_redis_subscribed_channels_leak": _CHANNELS,
    "test_chord_header_id_duplicated_on_rabbitmq_msg_duplication": (
        "its duplicate has a property that is not JSON, which only RabbitMQ's transport ignores"
    ),
}
AZURE_ONLY = "t/integration/test_backend.py"
"""It tests another backend, and cannot be imported without Azure's libraries."""
FAILING = {
    "test_chord_on_error": "its last step reads the chord's sorted set from Redis",
    "test_scheduled": "a documented difference: tasks with an ETA wait in the brokers",
}

_REDIS_CHECK = re.compile(r"(if not [\w.]+result_backend\.startswith\(\(?['\"])redis")
_LATE_RESET = re.compile(r"^(.*\.delay\(\)\n)( +assertion_result = False\n)", re.MULTILINE)
"""Some tests reset a flag after they send the task that sets it. These lines are swapped."""


def pytest_collection_modifyitems(items):
    """This module is also a plugin of that run. A test in `FAILING` that passes is an error."""
    # These create a worker in the tests' own process, after which Celery forbids `get` there.
    items.sort(key=lambda item: item.name.startswith("test_django_fixup"))
    for item in items:
        for name in (item.originalname, item.path.name):
            if name in SKIPPED:
                item.add_marker(pytest.mark.skip(reason=SKIPPED[name]))
            if name in FAILING:
                item.add_marker(pytest.mark.xfail(reason=FAILING[name], strict=True))


def pip(*arguments):
    command = [sys.executable, "-m", "pip", "-q", "--disable-pip-version-check", *arguments]
    if status := subprocess.call([sys.executable, "-P", ROOT / "compat/verdict.py", *command]):
        sys.exit(status)


def download(directory):
    """Return the directory of the tests, from which Python also imports what they need."""
    release = version("celery")
    pip("download", "--no-deps", "--no-binary", "celery", "-d", directory, f"celery=={release}")
    with tarfile.open(directory / f"celery-{release}.tar.gz") as archive:
        for member in archive:
            name = member.name.partition("/")[2]
            if re.fullmatch(r"pyproject\.toml|t/(integration/)?\w+\.py", name):
                text = _LATE_RESET.sub(r"\2\1", archive.extractfile(member).read().decode())
                if "redis_backend" not in name:
                    text = _REDIS_CHECK.sub(r"\1ottla", text)
                (directory / name).parent.mkdir(parents=True, exist_ok=True)
                (directory / name).write_text(text)
    pip("install", "--no-deps", "-c", ROOT / "constraints.txt", "--target", directory, *LIBRARIES)
    (directory / "sitecustomize.py").write_text("import ottla.celery\n")
    return directory


def main(arguments):
    with (
        tempfile.TemporaryDirectory() as directory,
        brokers.redis(download(Path(directory))) as redis,
        ClusterProcesses(size=1) as cluster,
    ):
        url = f"ottla://{cluster.brokers[0].grpc_address}"
        environment = {
            "TEST_BROKER": url,
            "TEST_BACKEND": url,
            "REDIS_HOST": "127.0.0.1",
            "REDIS_PORT": str(urlsplit(redis.url).port),
            "OTTLA_PROFILE": "",
            "WORKER_LOGLEVEL": "INFO",  # some tests read the log
            "C_FORCE_ROOT": "1",
            "PYTHONPATH": f"{directory}:{ROOT}",
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        }
        plugins = ("-p", "celery.contrib.pytest", "-p", __spec__.name)
        options = ("-v", "-rfEsxR", "--tb=short", "--timeout=300", "--ignore", AZURE_ONLY)
        command = [sys.executable, "-m", "pytest", "t/integration", *plugins, *options, *arguments]
        return subprocess.call(command, cwd=directory, env=os.environ | environment)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
