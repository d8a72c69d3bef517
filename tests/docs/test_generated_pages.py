"""Pages with tables that are made from the code have them as the code says."""

import subprocess
import sys

import pytest

from tests.support.repository import ROOT

SCRIPTS = ROOT / "scripts"


@pytest.mark.parametrize("page", ["client_page", "configuration_page", "kafka_page", "monitoring"])
def test_page_is_fresh(page: str) -> None:
    script = SCRIPTS / f"generate_{page}.py"

    done = subprocess.run(
        [sys.executable, script, "--check"], check=False, capture_output=True, text=True
    )

    assert (done.returncode, done.stderr) == (0, "")
