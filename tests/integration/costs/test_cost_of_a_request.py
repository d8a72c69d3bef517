"""A request costs a broker no more beside a hundred times as much of what it does not name.

Every row of ``tests/integration/access`` is sent, so a new request cannot be forgotten. Each
attempt follows a change of every kind of metadata, on a new connection, because caches would hide
the cost. The broker is also the controller, so the cost of a change includes deciding and applying
it.
"""

from functools import partial

import pytest

from tests.integration.access.console_rows import CONSOLE_ROWS
from tests.integration.access.grpc_rows import GRPC_ROWS
from tests.integration.access.http_key_rows import HTTP_KEY_ROWS
from tests.integration.access.http_rows import HTTP_ROWS
from tests.integration.access.kafka_rows import KAFKA_ROWS
from tests.integration.access.key_rows import KEY_ROWS
from tests.integration.access.record_rows import RECORD_ROWS
from tests.integration.access.registry_rows import REGISTRY_ROWS
from tests.integration.access.rights import EVERYTHING, Holding
from tests.integration.access.secured_broker import SecuredBroker
from tests.integration.costs.meter import Meter, growing_costs
from tests.integration.costs.others import SETTINGS, add_others, change_everything
from tests.integration.costs.uses import USES

USUAL, MANY = 10, 1000

PAGES = {row.request for row in CONSOLE_ROWS}
"""The console is a client of the broker."""
ENTRANCES = [row for row in RECORD_ROWS if row.request not in PAGES]
ROWS = {
    "kafka": KAFKA_ROWS,
    "grpc": [*GRPC_ROWS, *KEY_ROWS],
    "http": [*HTTP_ROWS, *HTTP_KEY_ROWS, *REGISTRY_ROWS],
    "reads": [row for row in ENTRANCES if row.variant == "reads"],
    "writes": [row for row in ENTRANCES if row.variant != "reads"],
}
PARTS = {part: {row.name: row.is_served for row in rows} for part, rows in ROWS.items()}
PARTS["changes"] = USES

TOPICS, GROUPS = "lists all topics", "lists all groups"
NAME_EVERYTHING = {
    "METADATA of all topics": TOPICS,
    "DESCRIBE_TOPIC_PARTITIONS of all topics": TOPICS,
    "LIST_CONFIG_RESOURCES names": TOPICS,
    "Topics.DescribeTopics all": TOPICS,
    "Cluster.GetMetadata of all topics": TOPICS,
    "Cluster.WatchMetadata of all topics": TOPICS,
    "LIST_GROUPS": GROUPS,
    "Groups.ListGroups": GROUPS,
    "LIST_TRANSACTIONS": "lists all transactions",
    "Transactions.List": "lists all transactions",
    "DESCRIBE_CLIENT_QUOTAS": "lists all quotas",
    "AccessControl.ListQuotas": "lists all quotas",
    "AccessControl.ListUsers": "lists all users",
    "GET /schemas": "lists all schemas",
    "GET /subjects": "lists all subjects",
    "Cluster.DescribeCluster": "counts all topics and partitions, unless it is asked not to",
    "Cluster.DescribeCluster counts topics": "counts all topics and partitions",
    "Cluster.DescribeBroker": "lists all partitions of the broker",
    "Cluster.ListRecentChanges": "lists the changes of all topics",
    "Cluster.PlanRebalancing": "plans for all partitions",
    "LIST_CONFIG_RESOURCES": "lists all topics and groups with settings",
    "DESCRIBE_ACLS": "lists the rules of all topics",
    "GET /settings": "lists the settings of all subjects",
    "Cluster.ListReportedLogs": "lists all partitions without a leader",
    "Cluster.DescribeMoves": "lists all partitions that are being reassigned",
    "Backups.SettleTransactions": "waits for all transactions",
    "Backups.ExportMetadata": "exports all metadata",
}


QUICK = ("life of a topic", "life of a rule", "life of quotas", "transaction")


async def growth_in_one_broker(uses, usual_count, large_count):
    async def on_new_connection(use):
        broker.kafka.writer.close()
        broker.kafka = await broker.connect()
        await broker.log_in(broker.kafka)
        await use(broker)

    with Meter().installed() as meter:
        broker = SecuredBroker(SETTINGS)
        await broker.start()
        try:
            await broker.grant(Holding(EVERYTHING))
            return await growing_costs(
                meter,
                {name: partial(on_new_connection, use) for name, use in uses.items()},
                add=partial(add_others, broker.broker, broker.admin_kafka),
                before_each=partial(change_everything, broker.broker),
                counts=(usual_count, large_count),
            )
        finally:
            await broker.stop()


def test_every_exemption_is_for_a_row():
    assert set(NAME_EVERYTHING) <= {name for uses in PARTS.values() for name in uses}


@pytest.mark.extended
@pytest.mark.timeout(180)  # It computes for up to half a minute, beside three other workers.
async def test_cost_of_common_changes_does_not_grow_but_that_of_a_listing_does():
    listing = "METADATA of all topics"
    uses = {name: USES[name] for name in QUICK} | {listing: PARTS["kafka"][listing]}

    found = await growth_in_one_broker(uses, 2, 200)

    assert found.pop(listing)
    assert not found


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("part", PARTS)
async def test_cost_does_not_grow_with_what_a_request_does_not_name(part):
    uses = {name: use for name, use in PARTS[part].items() if name not in NAME_EVERYTHING}

    assert not await growth_in_one_broker(uses, USUAL, MANY)
