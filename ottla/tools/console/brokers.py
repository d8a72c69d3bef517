"""Pages of brokers: their load, the metadata quorum, and the settings with their descriptions."""

import asyncio
import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from starlette.responses import Response

from ottla.client.admin.listed_configs import configs_of_brokers
from ottla.model.administration import (
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    own_source,
)
from ottla.model.errors import OttlaError
from ottla.model.load import BrokerLoad, ClientCost, applications_of
from ottla.model.replacing import replace
from ottla.model.wording import named, plural
from ottla.tools.console.cluster_view import brokers_of, by_server
from ottla.tools.console.page import Page, address, number_in
from ottla.tools.console.setting_changes import change_setting, meaning_of
from ottla.tools.stakes.settings import is_inert

CLIENTS_SHOWN: Final = 15

ALL: Final = "all"
"""In an address, in place of a broker's number: the defaults of all brokers."""

SET: Final = frozenset(
    {
        ConfigSource.DYNAMIC_BROKER_CONFIG,
        ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG,
        ConfigSource.STATIC_BROKER_CONFIG,
    }
)
SOURCES: Final = {
    ConfigSource.DYNAMIC_BROKER_CONFIG: "set here",
    ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: "set for all brokers",
    ConfigSource.STATIC_BROKER_CONFIG: "in its file, environment or flags",
}


async def brokers_page(page: Page) -> Response:
    """Show all brokers by server, with their delays, load and costliest clients."""
    admin = await page.admin()
    cluster, quorum = await asyncio.gather(admin.describe_cluster(), admin.describe_quorum())
    rows = await brokers_of(admin, cluster)
    loads = {
        row.address.broker_id: row.description.load
        for row in rows
        if row.description is not None and row.description.load is not None
    }
    registered = {each.broker_id for each in cluster.brokers}
    return await page.render(
        "brokers.html",
        servers=by_server(rows),
        loads=loads,
        has_delays=any(row.description and row.description.delays for row in rows),
        costs=_costliest(loads)[:CLIENTS_SHOWN],
        quorum=quorum,
        nodes={node.broker_id: node for node in quorum.nodes},
        unregistered=[node for node in quorum.nodes if node.broker_id not in registered],
    )


def _costliest(loads: Mapping[int, BrokerLoad]) -> list[tuple[int, ClientCost, int]]:
    """Return each client once: the broker where it costs most, that cost, and how many others."""
    costs = [(at, client) for at, load in loads.items() for client in applications_of(load)]
    by_client: dict[tuple[str, str], list[tuple[int, ClientCost]]] = defaultdict(list)
    for broker_id, client in sorted(costs, key=lambda each: -each[1].share):
        by_client[client.principal, client.client_id].append((broker_id, client))
    return [(*first, len(others)) for first, *others in by_client.values()]


async def broker_page(page: Page) -> Response:
    """Show the settings of a broker, or those of all."""
    admin, resource, wanted = await page.admin(), _resource(page), page.asked("find").lower()
    found = (await admin.describe_configs([resource]))[resource]
    exceptions: Mapping[str, str] = {}
    if not resource.name:
        found, exceptions = _in_force(found, await _settings_by_broker(page))
    entries = sorted(
        (
            entry
            for entry in found
            if wanted in entry.key.lower() or wanted in entry.documentation.lower()
        ),
        key=lambda entry: (entry.source not in SET, entry.key),
    )
    return await page.render(
        "broker.html",
        broker=page.path("broker"),
        is_all=not resource.name,
        entries=entries,
        exceptions=exceptions,
        sources=SOURCES,
        own=own_source(resource),
        find=page.asked("find"),
        meaning=meaning_of,
        is_inert=is_inert,
        without_links=without_links,
    )


async def change_broker(page: Page) -> Response:
    """Change a setting, or reset it to its default."""
    name = page.path("broker")
    done = await change_setting(page, _resource(page), back=address("brokers", name))
    return page.go_to("brokers", name, done=done)


async def _settings_by_broker(page: Page) -> Mapping[int, Sequence[ConfigEntry]]:
    """Return the settings of the brokers that respond; the page names the others."""
    admin = await page.admin()
    ids, found = [each.broker_id for each in (await admin.describe_cluster()).brokers], {}
    for broker_id, result in (await configs_of_brokers(admin, ids)).items():
        if isinstance(result, OttlaError):
            page.gaps.append(OttlaError(f"the values of broker {broker_id} are unknown: {result}"))
        else:
            found[broker_id] = result
    return found


def _in_force(
    shared: Sequence[ConfigEntry], by_broker: Mapping[int, Sequence[ConfigEntry]]
) -> tuple[list[ConfigEntry], dict[str, str]]:
    """Return what can be set for all brokers, and by key, the brokers that have other values.

    A setting that is not set for all has the value of most brokers.
    """
    entries = {entry.key: entry for entry in shared}
    values: dict[str, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
    described: dict[str, ConfigEntry] = {}
    for broker_id, settings in by_broker.items():
        for entry in settings:
            if not entry.is_read_only:
                values[entry.key][entry.value].append(broker_id)
                described[entry.key] = entry
    exceptions = {}
    for key, brokers in values.items():
        usual, _ = max(brokers.items(), key=lambda each: len(each[1]))
        unset = replace(described[key], value=usual, source=ConfigSource.DEFAULT_CONFIG)
        shown = entries.setdefault(key, unset).value
        exceptions[key] = "; ".join(
            f"{value or 'empty'} on {plural(len(ids), 'broker')} {named(ids)}"
            for value, ids in brokers.items()
            if value != shown
        )
    return list(entries.values()), exceptions


def without_links(documentation: str) -> str:
    """Return a setting's description without its Markdown."""
    return re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", documentation).replace("`", "")


def _resource(page: Page) -> ConfigResource:
    name = page.path("broker")
    if name == ALL:
        return ConfigResource.all_brokers()
    return ConfigResource.broker(number_in("broker", name))
