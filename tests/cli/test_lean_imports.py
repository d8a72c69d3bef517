"""A broker's process holds no library that it does not use."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

PROGRAM = """
import gc, sys
from ottla.cli.server.lean_imports import lean_imports
with lean_imports():
    import ottla.cli.server.run_broker
assert gc.isenabled()
assert "cryptography" not in sys.modules
import cryptography.x509
"""


def test_cryptography_is_loaded_only_when_it_is_asked_for():
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=50)


def test_prometheus_library_waits_for_the_first_scrape():
    program = f"{PROGRAM}assert 'prometheus_client' not in sys.modules"

    subprocess.run([sys.executable, "-c", program], check=True, timeout=50)


def test_operators_choice_of_grpc_experiments_is_kept():
    program = f"{PROGRAM}import os; print(os.environ['GRPC_EXPERIMENTS'])"
    environment = os.environ | {"GRPC_EXPERIMENTS": "event_engine_client"}

    printed = subprocess.check_output([sys.executable, "-c", program], env=environment, timeout=50)

    assert printed == b"event_engine_client\n"


def test_grpc_knows_the_experiments_that_it_is_given():
    program = f"{PROGRAM}import os; assert os.environ['GRPC_EXPERIMENTS']"

    result = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, timeout=50, check=False
    )

    assert (result.returncode, result.stderr) == (0, b"")
