"""Quotas: the limits per broker for users, clients, addresses and topics."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from starlette.responses import Response

from ottla.client.admin.checked_access import known_users, remove_quotas, set_quotas
from ottla.common.config.quantities import quota_of
from ottla.model import quotas
from ottla.model.errors import InvalidRequestError
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity
from ottla.model.unmatchable import quota_mark
from ottla.tools.console.forms import CONFIRMED, Question, fingerprint
from ottla.tools.console.page import Page, typed_by_user

EVERY: Final = "*"

MEANINGS: Final = {
    quotas.PRODUCER_BYTE_RATE: "bytes per second produced, per broker",
    quotas.CONSUMER_BYTE_RATE: "bytes per second fetched, per broker",
    quotas.REQUEST_PERCENTAGE: "percent of each broker's request time",
    quotas.CONTROLLER_MUTATION_RATE: "partitions created and deleted per second",
    quotas.MAX_CONNECTIONS: "open connections per user",
    quotas.CONNECTION_CREATION_RATE: "new connections per second per address",
}

KINDS: Final = {
    "user": "user",
    "client_id": "client id",
    "ip": "address",
    "topic_prefix": "topics that begin with",
}


class QuotaRow(NamedTuple):
    """A quota in the list."""

    whose: str
    key: str
    value: float
    fields: Mapping[str, str]
    """Of the form that removes it."""
    problem: str | None
    """Why it applies to no client."""


async def quotas_page(page: Page) -> Response:
    """List quotas."""
    admin = await page.admin()
    found = await admin.list_quotas()
    users = await known_users(admin) or ()
    rows = [
        QuotaRow(
            whose(entity),
            key,
            value,
            _fields(entity, key, value),
            quota_mark(entity, key, found, users),
        )
        for entity, values in found.items()
        for key, value in values.items()
    ]
    return await page.render(
        "quotas.html",
        rows=sorted(rows, key=lambda row: row[:2]),
        meanings=MEANINGS,
        kinds=KINDS,
    )


async def change_quota(page: Page) -> Response:
    """Set or remove a quota."""
    form, admin = await page.form(), await page.admin()
    key = form.get("key", "")
    if form.get("remove"):
        return await _remove_quota(page, _entity(form), key)
    entity = _entity({name: text.strip() for name, text in form.items()})
    with typed_by_user():
        value = quota_of(key, form.get("value", ""))
    note = await set_quotas(admin, entity, {key: value})
    done = f"{key} of {whose(entity)} is now {value:,.15g}." + (f" Note: {note}." if note else "")
    return page.go_to("quotas", done=done)


async def _remove_quota(page: Page, entity: QuotaEntity, key: str) -> Response:
    admin, quota = await page.admin(), f"{key} of {whose(entity)}"
    if (value := (await admin.list_quotas()).get(entity, {}).get(key)) is not None:
        says = [f"{quota} is {value:,.15g}. The default applies instead, if there is one."]
        await page.confirm(
            Question("Remove the quota", says, [entity, key, value], "/quotas", is_dangerous=True)
        )
    if not await remove_quotas(admin, entity, [key]):
        raise InvalidRequestError(f"there is no quota {quota}; it may have been removed already")
    return page.go_to("quotas", done=f"Removed the quota {quota}.")


def _entity(form: Mapping[str, str]) -> QuotaEntity:
    names = {kind: form[kind] for kind in QuotaEntity._fields if form.get(kind)}
    if not names:
        raise InvalidRequestError("specify a user, a client id, an address or a topic prefix")
    return QuotaEntity(
        **{kind: DEFAULT_ENTITY if name == EVERY else name for kind, name in names.items()}
    )


def whose(entity: QuotaEntity) -> str:
    """Return whose quotas these are, in words."""
    named = ((kind, name) for kind, name in entity._asdict().items() if name is not None)
    return ", ".join(
        f"every other {KINDS[kind]}" if name == DEFAULT_ENTITY else f"{KINDS[kind]} {name}"
        for kind, name in named
    )


def _fields(entity: QuotaEntity, key: str, value: float) -> dict[str, str]:
    names = {kind: name or EVERY for kind, name in entity._asdict().items() if name is not None}
    return {**names, "key": key, "remove": "1", CONFIRMED: fingerprint(entity, key, value)}
