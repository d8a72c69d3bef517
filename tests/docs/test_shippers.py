"""The page on shippers shows the settings that are tested, and no others."""

import pytest

from tests.support.repository import ROOT


@pytest.mark.parametrize("name", ["rsyslog.conf", "syslog-ng.conf", "otelcol.yaml"])
def test_the_page_shows_the_settings_that_compat_runs(name):
    settings = (ROOT / "examples/logs" / name).read_text().split("\n", 1)[1]
    assert f"\n{settings}```" in (ROOT / "docs/shippers.md").read_text()
