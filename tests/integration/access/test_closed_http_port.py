"""The HTTP port of a closed cluster: TLS, a login for metrics and console, and open probes."""

import asyncio
import http.client
import json
import ssl

import pytest

from ottla.client import Admin, NewTopic
from ottla.common.security.tls import client_context
from ottla.model.acls import CLUSTER, Operation
from tests.common.security.test_access_rules import rule
from tests.integration.access.test_certificate_or_login import PASSWORD, RULES, closed
from tests.tools.console.browser import basic

ANN, BOB = basic("ann", PASSWORD), basic("bob", PASSWORD)
LOGIN = {**RULES, "http.metrics.authentication.required": "true"}


async def status(*arguments, **options):
    return (await fetch(*arguments, **options))[0]


async def fetch(made, path, authorization=None, *, subject=None, tls=True):
    def get():
        port = made.broker.http_address.port
        if not tls:
            connection = http.client.HTTPConnection("localhost", port, timeout=20)
        elif subject is None:
            context = ssl.create_default_context(cafile=made.ca)
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            connection = http.client.HTTPSConnection("localhost", port, context=context)
        else:
            context = client_context(**made.files(subject))
            connection = http.client.HTTPSConnection("localhost", port, context=context)
        try:
            headers = {"Authorization": authorization} if authorization else {}
            connection.request("GET", path, headers=headers)
            with connection.getresponse() as response:
                return response.status, response.read().decode()
        finally:
            connection.close()

    return await asyncio.to_thread(get)


async def test_metrics_need_a_user_who_may_describe_the_cluster(tmp_path):
    async def allow_bob(operation):
        async with made.client(Admin, made.files("CN=admin")) as admin:
            await admin.create_acls(
                [
                    rule(
                        CLUSTER.name,
                        kind=CLUSTER.type,
                        principal="User:bob",
                        operation=operation,
                    )
                ]
            )

    async with closed(tmp_path, LOGIN) as made:
        assert await status(made, "/metrics") == 401
        assert await status(made, "/metrics?a", basic("ann", "wrong")) == 401
        assert await status(made, "/metrics", ANN) == 200
        assert await status(made, "/metrics", subject="CN=admin") == 200
        assert await status(made, "/metrics", subject="CN=other") == 403
        await allow_bob(Operation.DESCRIBE_CONFIGS)
        assert await status(made, "/metrics", BOB) == 403
        await allow_bob(Operation.DESCRIBE)
        assert await status(made, "/metrics", BOB) == 200


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "of_strangers"),
    [(RULES | {"http.metrics.authentication.required": "false"}, 200), (RULES, 401)],
)
async def test_only_the_listed_principals_see_names_in_metrics(tmp_path, settings, of_strangers):
    async def scrape(*arguments, **options):
        code, page = await fetch(made, "/metrics", *arguments, **options)
        return code, 'topic="secret"' in page

    listed = {"authorizer.metrics.names.principals": "User:bob;User:CN=scraper"}
    async with closed(tmp_path, settings | listed) as made:
        async with made.client(Admin, made.files("CN=admin")) as admin:
            await admin.create_topics([NewTopic("secret", 1)])

        assert await scrape(BOB) == await scrape(subject="CN=scraper") == (200, True)
        assert await scrape(ANN) == (200, False)
        assert await scrape() == await scrape(basic("bob", "wrong")) == (of_strangers, False)


@pytest.mark.slow
async def test_targets_are_listed_for_those_who_may_read_metrics(tmp_path):
    async with closed(tmp_path, {**LOGIN, "http.metrics.targets": "a:8092,[::1]:8093"}) as made:
        _, listed = await fetch(made, "/metrics/targets", ANN)

        assert json.loads(listed) == [{"targets": ["a:8092", "[::1]:8093"]}]
        assert await status(made, "/metrics/targets") == 401


@pytest.mark.slow
async def test_only_probes_are_served_in_plaintext_if_tls_is_required(tmp_path):
    async with closed(tmp_path, {**LOGIN, "http.tls.required": "true"}) as made:
        for path in ("/healthz", "/readyz", "/syncedz"):
            assert [await status(made, path, tls=tls) for tls in (False, True)] == [200, 200]
        for path in ("/metrics", "/topics"):
            assert [await status(made, path, ANN, tls=tls) for tls in (False, True)] == [403, 200]


@pytest.mark.parametrize("client_auth", ["unless-login", "none"])
@pytest.mark.slow
async def test_console_at_every_address_takes_a_login_over_tls_only(tmp_path, client_auth):
    settings = {**RULES, "http.listen": "0.0.0.0:0", "ssl.client.auth": client_auth}
    if client_auth == "none":
        settings |= {"super.users": "User:ANONYMOUS", "ssl.ca.location": ""}
    async with closed(tmp_path, settings) as made:
        assert await status(made, "/topics", ANN, tls=False) == 403
        assert await status(made, "/topics") == 401
        assert await status(made, "/topics", basic("ann", "wrong")) == 401
        assert await status(made, "/topics", ANN) == 200


@pytest.mark.slow
async def test_console_of_a_cluster_with_mutual_tls_takes_a_certificate(tmp_path):
    async with closed(tmp_path, {"http.listen": "0.0.0.0:0", "listeners": ""}) as made:
        assert await status(made, "/topics") == 403
        assert await status(made, "/topics", subject="CN=anyone") == 200
