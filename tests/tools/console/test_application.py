"""Every route of the console applies the guards before it contacts the broker."""

import re

import pytest

from ottla.cli.server.console import console_of
from ottla.common.config.brokers.broker_config import broker_config
from ottla.tools.console.application import console
from ottla.tools.console.login import LOGGED_OUT
from tests.tools.console.browser import basic, routes_of, visit

PASSED = 503
"""The broker of these consoles has not started; a request that passes the guards is told so."""

CONSOLE = console(lambda: None, names={"kafka.example"})
PAGES = sorted(routes_of(CONSOLE) - {"GET /static/{name}"})
CHANGES = [route for route in PAGES if route.startswith("POST")]
CLIENT_CERTIFICATES = {
    "ssl.certificate.location": "/broker.pem",
    "ssl.key.location": "/broker-key.pem",
    "ssl.ca.location": "/ca.pem",
}


class UnstartedBroker:
    is_started = False


def configured(settings):
    return console_of(broker_config({"log.dir": "/data", **settings}), UnstartedBroker())


async def statuses(application, routes, **headers):
    found = set()
    for route in routes:
        method, pattern = route.split()
        found.add(
            (await visit(application, method, re.sub("{.*?}", "0", pattern), **headers)).status
        )
    return found


async def test_no_route_serves_an_unknown_host_even_after_a_known_one():
    assert 403 not in await statuses(CONSOLE, PAGES, host="kafka.example:8092")
    assert await statuses(CONSOLE, PAGES, host="other.example:8092") == {403}
    assert await statuses(CONSOLE, ["HEAD /"], host="other.example:8092") == {403}


@pytest.mark.parametrize(
    "headers",
    [
        {"origin": "http://other.example"},
        {"origin": "http://localhost:8092.other.example"},
        {"origin": "http://kafka.example:8092"},
        {"sec_fetch_site": "cross-site"},
        {"origin": "http://localhost:8092", "sec_fetch_site": "cross-site"},
        {"origin": "http://other.example", "sec_fetch_site": "same-origin"},
        {"origin": "http://other.example", "authorization": basic("ann", "secret")},
        {"origin": "http://other.example", "host": "other.example"},
    ],
)
async def test_no_change_is_accepted_from_another_site(headers):
    assert await statuses(CONSOLE, CHANGES, **headers) == {403}


async def test_links_from_another_site_and_changes_from_the_console_pass():
    assert await statuses(CONSOLE, ["GET /topics"], sec_fetch_site="cross-site") == {PASSED}
    assert 403 not in await statuses(CONSOLE, CHANGES, origin="http://localhost:8092")


@pytest.mark.parametrize("host", ["notlocalhost", "kafka.example.other", "my-kafka.example"])
async def test_name_that_only_resembles_a_known_one_is_rejected(host):
    assert await statuses(CONSOLE, ["GET /"], host=host) == {403}


@pytest.mark.parametrize("host", ["localhost", "other.example"])
async def test_pages_and_rejections_forbid_framing_and_caching(host):
    headers = (await visit(CONSOLE, "GET", "/", host=host)).headers

    assert "frame-ancestors 'none'" in headers["content-security-policy"]
    assert (headers["cache-control"], headers["x-content-type-options"]) == ("no-store", "nosniff")


async def test_static_route_serves_only_the_listed_files():
    assert await statuses(CONSOLE, ["GET /static/..", "GET /static/guard.py"]) == {404}


@pytest.mark.parametrize(
    "settings",
    [
        {"http.console.enable": "false"},
        {"http.listen": "0.0.0.0:8092", "authorizer.enable": "true"},
    ],
)
async def test_console_that_its_settings_disable_serves_no_route(settings):
    assert await statuses(configured(settings), PAGES, authorization=basic("ann", "x")) == {403}


async def test_configured_host_names_reach_the_guard():
    application = configured({"http.console.hosts": "Proxy.example"})

    assert await statuses(application, ["GET /"], host="proxy.example") == {PASSED}


@pytest.mark.extended
async def test_console_that_holds_the_brokers_certificate_requires_a_login_on_every_route():
    application = configured({**CLIENT_CERTIFICATES, "authorizer.enable": "true"})

    assert await statuses(application, ["GET /"], authorization=basic("ann", "x")) == {PASSED}
    for authorization in (
        "",
        basic("", "x"),
        "Basic ?",
        basic("ann", "x").replace("Basic", "Other"),
    ):
        assert await statuses(application, PAGES, authorization=authorization) == {401}
    assert "Basic" in (await visit(application, "GET", "/")).headers["www-authenticate"]


@pytest.mark.parametrize(
    ("kind", "body"),
    [
        ("application/json", b'{"name": "web"}'),
        ("text/plain", b"name=web"),
        ("multipart/form-data; boundary=x", b"--x--"),
        ("application/x-www-form-urlencoded", b'{"name": "a=b"}'),
    ],
)
async def test_body_that_is_not_a_form_is_rejected_by_every_route(kind, body):
    assert await statuses(CONSOLE, CHANGES, raw=body, content_type=kind) == {415}


async def test_form_may_name_its_character_set():
    kind = "Application/X-WWW-Form-Urlencoded; charset=UTF-8"

    assert 415 not in await statuses(CONSOLE, CHANGES, raw=b"name=web", content_type=kind)


@pytest.mark.parametrize(
    ("headers", "is_served"),
    [
        ({"origin": "https://proxy.example"}, True),
        ({"origin": "http://other.example:8080"}, True),
        ({"origin": "https://proxy.example:8443", "sec_fetch_site": "same-origin"}, True),
        ({"origin": "http://proxy.example:81", "x_forwarded_host": "proxy.example:81, b"}, True),
        ({"origin": "http://proxy.example:81"}, False),
        ({"origin": "https://proxy.example", "sec_fetch_site": "same-site"}, False),
        ({"origin": "http://unknown.example", "x_forwarded_host": "unknown.example"}, False),
    ],
)
async def test_form_through_a_proxy_that_hides_the_host_needs_a_known_origin(headers, is_served):
    application = configured({"http.console.hosts": "Proxy.example,other.example:8080"})

    assert (await statuses(application, ["POST /new-topic"], **headers) != {403}) == is_served


@pytest.mark.parametrize(
    ("given", "prefix"),
    [("/a/ottla/", "/a/ottla"), ("//other.example", ""), ('/"><b>', ""), ("/\\x", "")],
)
async def test_links_and_redirects_have_the_prefix_of_the_proxy(given, prefix):
    page = await visit(CONSOLE, "GET", "/topics", x_forwarded_prefix=given)
    redirect = await visit(CONSOLE, "GET", "/topics/", {"a": "b"}, x_forwarded_prefix=given)

    links = re.findall(r'(?:href|src|action)="(/[^"]*)"', page.text)
    assert f"{prefix}/groups" in links
    assert all(link.startswith(f"{prefix}/") for link in links)
    assert redirect.headers["location"] == f"{prefix}/topics?a=b"


@pytest.mark.extended
async def test_header_has_the_configured_name_of_the_cluster():
    page = await visit(configured({"http.console.cluster.name": "eu <1>"}), "GET", "/")

    assert "<b>eu &lt;1&gt;</b>" in page.text


@pytest.mark.parametrize("path", ["/nowhere", "/access/rules"])
async def test_unknown_address_has_the_navigation_and_the_guards(path):
    page = await visit(CONSOLE, "GET", path)

    assert (page.status, 'href="/topics"' in page.text) == (404, True)
    assert (await visit(CONSOLE, "GET", path, host="other.example")).status == 403


async def test_page_that_asks_for_a_login_says_where_the_first_password_is():
    page = await visit(console(lambda: None, has_users=True, needs_user=True), "GET", "/")

    assert "certs/admin.toml" in page.text


async def test_browser_that_has_logged_out_is_asked_for_a_password_only_on_request():
    application = console(lambda: None, has_users=True, needs_user=True)
    logged_out = basic(*LOGGED_OUT)

    pages = [
        await visit(application, "GET", at, authorization=logged_out) for at in ("/", "/login")
    ]

    assert [(page.status, "www-authenticate" in page.headers) for page in pages] == [
        (401, False),
        (401, True),
    ]
