"""The routes of the pages about the cluster itself."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple

from starlette.responses import Response

from ottla.tools.console.access import (
    access_page,
    change_rights,
    change_rule,
    change_user,
    delete_user,
)
from ottla.tools.console.brokers import broker_page, brokers_page, change_broker
from ottla.tools.console.connectors import change_connector, connector_page, connectors_page
from ottla.tools.console.page import Page
from ottla.tools.console.quotas import change_quota, quotas_page
from ottla.tools.console.transactions import abort_transaction, transactions_page


class View(NamedTuple):
    """A route and its handler."""

    path: str
    handler: Callable[[Page], Awaitable[Response]]
    changes: bool = False
    """It accepts only a POST with a form."""


def asking(path: str, handler: Callable[[Page], Awaitable[Response]]) -> Sequence[View]:
    """Return the routes of a change that begins with ``page.confirm``: question and answer."""
    return View(path, handler), View(path, handler, changes=True)


CLUSTER_PAGES: Final[Sequence[View]] = (
    View("/transactions", transactions_page),
    View("/transactions", abort_transaction, changes=True),
    View("/connectors", connectors_page),
    View("/connectors", change_connector, changes=True),
    View("/connectors/{connector:path}", connector_page),
    View("/access", access_page),
    View("/access/users", change_user, changes=True),
    *asking("/access/remove-user", delete_user),
    *asking("/access/rights", change_rights),
    View("/access/rules", change_rule, changes=True),
    View("/quotas", quotas_page),
    View("/quotas", change_quota, changes=True),
    View("/brokers", brokers_page),
    View("/brokers/{broker}", broker_page),
    View("/brokers/{broker}", change_broker, changes=True),
)
