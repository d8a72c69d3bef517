"""The console shows every broker under its server, and its commands reach such a cluster."""

import re
from types import SimpleNamespace

import pytest
from starlette.requests import Request

from ottla.cli.server.console import tls_arguments
from ottla.client.addresses import Address
from ottla.client.admin.servers import servers_of
from ottla.common.config import addresses
from ottla.common.config.brokers.broker_config import broker_config
from ottla.model.administration import ChangeKind, RecentChange
from ottla.model.errors import BrokerNotAvailableError
from ottla.model.load import CONSOLE_CLIENT_ID, BrokerLoad
from ottla.model.replacing import replace
from ottla.tools.console.application import _templates
from ottla.tools.console.brokers import brokers_page
from ottla.tools.console.clients import Credentials
from ottla.tools.console.commands import program_for
from ottla.tools.console.happenings import TOGETHER_MS, happenings
from ottla.tools.console.page import Page
from tests.tools.console.test_application import CLIENT_CERTIFICATES
from tests.tools.health.servers import cluster_of, without
from tests.tools.health.test_load_checks import SHOP

SERVERS = servers_of(cluster_of((2, 2, 2)).cluster.brokers)


class Described:
    """The console's clients for a cluster with these facts."""

    def __init__(self, facts):
        self.facts = facts

    async def viewer(self, _user):
        return SimpleNamespace(admin=self)

    def cluster_id(self, _user):
        return self.facts.cluster.cluster_id

    async def describe_cluster(self):
        return self.facts.cluster

    async def describe_quorum(self):
        return self.facts.quorum

    async def describe_broker(self, broker_id, **_options):
        if broker_id not in self.facts.answers:
            raise BrokerNotAvailableError("it is down")
        return replace(self.facts.answers[broker_id].broker, load=self.facts.loads.get(broker_id))


async def rows_of(facts):
    page = Page(
        Request({"type": "http", "path": "/brokers", "headers": [], "query_string": b""}),
        clients=Described(facts),
        user=Credentials(),
        templates=_templates(has_users=False, cluster_name=""),
    )
    rows = re.findall(r"<tr[ >].*?</tr>", (await brokers_page(page)).body.decode(), re.DOTALL)
    return [" ".join(re.sub("<[^>]*>", " ", row).split()) for row in rows if "<td" in row]


async def test_page_lists_every_broker_under_its_server():
    assert (await rows_of(cluster_of((2, 2, 2), dead=(2, 4, 5))))[:9] == [
        "s0 2 brokers",
        "broker 0 serving leader s0:7092 settings",
        "broker 3 serving observer s0:7093 settings",
        "s1 2 brokers 1 down",
        "broker 1 serving voter s1:7092 settings",
        "broker 4 not serving observer s1:7093 settings",
        "s2 2 brokers down",
        "broker 2 not serving voter disconnected s2:7092 settings",
        "broker 5 not serving observer s2:7093 settings",
    ]


@pytest.mark.extended
async def test_page_has_no_headings_if_each_broker_has_its_own_server():
    assert [row[:8] for row in await rows_of(without("s2", (1, 1, 1)))] == [
        f"broker {number}" for number in range(3)
    ]


@pytest.mark.extended
async def test_page_lists_a_voter_that_has_never_registered():
    assert "broker 2 not registered voter" in await rows_of(cluster_of((1, 1)))


@pytest.mark.extended
async def test_console_is_not_among_the_costliest_clients():
    load = BrokerLoad(clients=(replace(SHOP, client_id=CONSOLE_CLIENT_ID), SHOP))

    rows = await rows_of(replace(cluster_of((1, 1, 1)), loads={0: load}))

    assert [row.split()[0] for row in rows if "ann" in row] == ["shop"]


@pytest.mark.extended
async def test_client_is_listed_once_with_the_broker_where_it_costs_most():
    loads = {at: BrokerLoad(clients=(replace(SHOP, share=at / 10),)) for at in (1, 3, 2)}

    rows = await rows_of(replace(cluster_of((2, 2, 2)), loads=loads))

    assert [row.partition(" broker ")[2] for row in rows if "ann" in row] == ["3 and 2 more 30.0%"]


def test_simultaneous_changes_of_a_server_are_one_sentence():
    changes = [
        RecentChange(TOGETHER_MS + 1, ChangeKind.BROKER_WENT, 2),
        RecentChange(3, ChangeKind.LEADERS_ELECTED, 0, (("web", 2),)),
        RecentChange(3, ChangeKind.LEADERS_ELECTED, 1, (("web", 1),)),
        RecentChange(2, ChangeKind.LEADERS_ELECTED, 3, (("web", 1), ("app", 4))),
        RecentChange(0, ChangeKind.BROKER_WENT, 5),
        RecentChange(0, ChangeKind.BROKER_WENT, 2),
    ]

    assert [(each.sentence, each.topics) for each in happenings(changes, SERVERS)] == [
        ("Broker 2 stopped serving", []),
        ("2 brokers on s0 lead 7 more partitions of", ["web", "app"]),
        ("Broker 1 leads 1 more partition of", ["web"]),
        ("2 brokers on s2 stopped serving", []),
    ]


def test_command_names_brokers_of_different_servers():
    known = [Address(host, port) for host in "abc" for port in (7092, 7093, 7094)]

    assert program_for(known, "ann", ["--ssl"]) == (
        ["ottla", "--bootstrap", "a:7092,b:7092,c:7092", "--ssl", "--user", "ann"]
    )


@pytest.mark.parametrize(
    ("host", "client_auth", "expected"),
    [
        ("localhost", "none", "--ssl-ca-location /ca.pem"),
        ("localhost", "required", "--certs /"),
        ("a.example", "none", "--ssl-ca-location ca.pem"),
        ("a.example", "required", "--certs certs"),
    ],
)
def test_command_has_the_tls_options_that_the_cluster_needs(host, client_auth, expected):
    config = broker_config({"log.dir": "/d", **CLIENT_CERTIFICATES, "ssl.client.auth": client_auth})

    assert tls_arguments(config, addresses.Address(host, 7092)) == expected.split()
