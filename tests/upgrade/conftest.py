"""Runs a test once per release, which is installed when it is first needed."""

from __future__ import annotations

import re
import subprocess

import pytest

from tests.upgrade.release import RELEASES, Release, UnavailableError


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--quick", action="store_true", help="upgrade the brokers without a step back")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "from_level(level): only for releases of that metadata level"
    )


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Drop the tests of state that a release did not have; a skip would mean "not run"."""
    items[:] = [
        item
        for item in items
        if (mark := item.get_closest_marker("from_level")) is None
        or item.callspec.params["release"].metadata_level >= mark.args[0]
    ]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Show who has a port that a broker found in use, while that may still be true."""
    report = yield
    if found := re.search(r"(\d+)\D{0,20}(already|address) in use", report.longreprtext):
        report.sections.append(("sockets", subprocess.getoutput(f"ss -tanp sport = :{found[1]}")))
    return report


@pytest.fixture(scope="session")
def is_quick(request: pytest.FixtureRequest) -> bool:
    """Whether a part is enough; the option is there if this directory is named to pytest."""
    return request.config.getoption("--quick", default=False)


@pytest.fixture(scope="module", params=RELEASES, ids=str)
def release(request: pytest.FixtureRequest) -> Release:
    """Return a release that is ready to run, or skip with the reason why it is unavailable."""
    try:
        request.param.install()
    except UnavailableError as error:
        pytest.skip(str(error))
    return request.param
