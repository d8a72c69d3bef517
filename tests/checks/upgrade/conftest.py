"""Installs the latest release when a test first needs it."""

import re
import subprocess

import pytest

from tests.checks.upgrade.release import LATEST, UnavailableError
from tests.checks.upgrade.versions import Version


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "not_for(release): not with the samples of that release")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Drop the tests of state that a release did not have; a skip would mean "not run"."""
    items[:] = [
        item
        for item in items
        if (mark := item.get_closest_marker("not_for")) is None
        or item.callspec.params["opened"][0] not in mark.args
    ]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Show who has a port that a broker found in use, while that may still be true."""
    report = yield
    if found := re.search(r"(\d+)\D{0,20}(already|address) in use", report.longreprtext):
        report.sections.append(("sockets", subprocess.getoutput(f"ss -tanp sport = :{found[1]}")))
    return report


@pytest.fixture(scope="session")
def old() -> Version:
    """Return the latest release ready to run, or skip with the reason why it is unavailable."""
    try:
        LATEST.install()
    except UnavailableError as error:
        pytest.skip(str(error))
    return Version.of(LATEST)
