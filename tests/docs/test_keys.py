"""The commands of the page on keys work as typed, at a broker of three."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from ottla.testing.sandbox import OttlaCluster
from tests.support.repository import ROOT

PAGE = ROOT / "docs" / "keys.md"


@pytest.mark.slow
@pytest.mark.integration
def test_commands_and_curl_write_on_conditions():
    if not (shutil.which("curl") and shutil.which("jq")):
        pytest.skip("needs curl and jq")
    script = "".join(re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.DOTALL))
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    with OttlaCluster(3) as cluster:
        printed = subprocess.check_output(
            ["bash", "-ec", script.replace("localhost:8092", cluster.brokers[1].http)],
            env={"OTTLA_BOOTSTRAP": cluster.grpc, "PATH": path},
            text=True,
        )

    assert re.search(r'(?s)"value": "ann".*0\tfree\n1\tann\n.*ETag: ".*\n\nbob', printed), printed
    assert printed.splitlines()[-1].startswith("copied 4 records"), printed
