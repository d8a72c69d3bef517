"""A broker's process holds no library that it does not use."""

import subprocess
import sys

PROGRAM = """
import sys
from ottla.cli.server.lean_imports import import_raft_alone
import_raft_alone()
import ottla.cli.server.run_broker
assert "cryptography" not in sys.modules
import cryptography.x509
"""


def test_cryptography_is_loaded_only_when_it_is_asked_for():
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=50)
