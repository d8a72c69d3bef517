"""A browser that works with the console of real brokers.

``page`` is a tab of headless Chromium at the first broker of the shared cluster; its methods wait
for what they name, so no test has to. A test fails if a script of the page failed, or was refused.
"""

import os
import shutil
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from ottla.testing.sandbox import OttlaCluster
from tests.tools.connect.fake_worker import FakeWorker

if TYPE_CHECKING:
    from playwright.sync_api import Browser, ConsoleMessage, Page

PROGRAMS = (
    os.environ.get("CHROMIUM") or "chromium-headless-shell",
    "chromium",
    "chromium-browser",
    "google-chrome",
    "google-chrome-stable",
)
WAIT_MS = 40_000
"""Longer than the longest pause between two loads of a page."""

FLAGS = (
    "--disable-gpu",
    "--disable-quic",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)
"""Chromium talks to the brokers of the tests, and to nobody else."""


def find_chromium() -> str | None:
    return next(filter(None, map(shutil.which, PROGRAMS)), None)


@pytest.fixture(scope="session")
def chromium() -> Iterator[Browser]:
    """The browser of this machine; tests are skipped where there is none."""
    playwright = pytest.importorskip("playwright.sync_api", reason="`make browser` installs it")
    program = find_chromium()
    if program is None:
        pytest.skip("Chromium is not installed")
    with playwright.sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=program, args=FLAGS)
        yield browser
        browser.close()


@pytest.fixture(scope="session")
def worker() -> Iterator[FakeWorker]:
    with FakeWorker() as running:
        yield running


@pytest.fixture(scope="session")
def session_cluster(worker: FakeWorker) -> Iterator[OttlaCluster]:
    settings = {
        "authorizer.enable": "true",
        "super.users": "User:ANONYMOUS",
        "http.console.connect.worker": worker.url,
    }
    with OttlaCluster(3, settings) as running:
        yield running


@pytest.fixture
def cluster(session_cluster: OttlaCluster) -> OttlaCluster:
    """Three brokers with rules. Tests kill the last one, which the next test has back."""
    session_cluster.heal()
    return session_cluster


@pytest.fixture
def page(chromium: Browser, cluster: OttlaCluster) -> Iterator[Page]:
    """A tab with nothing in it; addresses begin at the console: ``page.goto("/topics")``."""
    complaints: list[str] = []

    def note(message: ConsoleMessage) -> None:
        # Chromium also notes answers such as 404, which tests look at themselves.
        if message.type == "error" and "Failed to load resource" not in message.text:
            complaints.append(message.text)

    context = chromium.new_context(base_url=cluster.brokers[0].http)
    context.set_default_timeout(WAIT_MS)
    tab = context.new_page()
    tab.on("console", note)
    tab.on("pageerror", lambda error: complaints.append(str(error)))
    yield tab
    context.close()
    assert not complaints, "\n".join(complaints)
