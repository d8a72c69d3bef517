"""The console works over https and under a path, behind nginx with the manual's settings."""

import re
import shutil
import ssl
import subprocess
from urllib.error import URLError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

import pytest

from ottla.testing.broker_process import free_port
from ottla.testing.sandbox import OttlaCluster
from tests.checks.proxies.test_proxies import NGINX_FRAME
from tests.common.security.test_tls import Authority
from tests.support.polling import wait_until
from tests.support.repository import ROOT
from tests.tools.console.browser import hidden_fields

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]


@pytest.fixture
def visit(tmp_path):
    """Return a function that opens a path at the proxy, and returns the last address and page."""
    if shutil.which("nginx") is None:
        pytest.skip("nginx is not installed")
    authority, port = Authority(tmp_path, "authority"), free_port()
    certificate, key = authority.issue("proxy")
    origin, tls = f"https://127.0.0.1:{port}", ssl.create_default_context(cafile=authority.ca)

    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT  # The test's authority names no key usage.

    def visit(path, form=None):
        body = None if form is None else urlencode(form).encode()
        with urlopen(Request(origin + path, body, {"Origin": origin}), context=tls) as response:
            return response.url.removeprefix(origin), response.read().decode()

    def is_up():
        try:
            return visit("/ottla/topics")
        except URLError:
            return False

    with OttlaCluster(1, {"http.console.hosts": f"127.0.0.1:{port}"}) as cluster:
        shown = re.search(r"```nginx\n(.*?)```", (ROOT / "docs/console.md").read_text(), re.DOTALL)[
            1
        ]
        location = shown.replace("https://b.example:8092", cluster.brokers[0].http)
        location = location.replace("/etc/ottla/ca.pem", str(authority.ca))
        (tmp_path / "nginx.conf").write_text(
            f"server {{ listen 127.0.0.1:{port} ssl; ssl_certificate {certificate}; "
            f"ssl_certificate_key {key}; {location} }}"
        )
        (tmp_path / "main.conf").write_text(NGINX_FRAME.format(tmp_path))
        with subprocess.Popen(["nginx", "-c", tmp_path / "main.conf"]) as process:
            try:
                wait_until(is_up)
                yield visit
            finally:
                process.terminate()


def test_change_is_confirmed_and_every_link_stays_under_the_path(visit):
    _, question = visit("/ottla/new-topic?name=behind")

    address, page = visit("/ottla/new-topic", hidden_fields(question))

    assert address.startswith("/ottla/topics/behind?")
    assert "Created the topic behind." in page
    assert not re.findall(r'(?:href|action|src)="/(?!ottla/)[^"]*', question + page)
