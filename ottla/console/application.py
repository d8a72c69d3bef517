"""The console as an ASGI application: its addresses, who looks, and what an error looks like."""

from __future__ import annotations

import base64
import binascii
import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from functools import cache
from pathlib import Path
from typing import Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from ottla import __version__
from ottla.client.errors import AccessDeniedError, NoBrokersAvailableError
from ottla.console import text
from ottla.console.clients import CannotConnectError, Clients, Credentials, NotStartedError, Reach
from ottla.console.cluster_pages import CLUSTER_PAGES, View
from ottla.console.group_resets import ask_to_reset, reset_group
from ottla.console.groups import group_page, groups_page
from ottla.console.guard import FORM_TYPE, HEADERS, Transport, is_form, why_refused
from ottla.console.overview import overview_page
from ottla.console.pace import PAUSE_HEADER, page_pause_ms
from ottla.console.page import Page, address, sentence_of
from ottla.console.prefix import PrefixedRedirects
from ottla.console.record import ask_to_send_again, record_page, record_value, send_again
from ottla.console.records import records_page, send_record
from ottla.console.topic_changes import (
    ask_to_create,
    ask_to_delete,
    ask_to_empty,
    ask_to_enlarge,
    create_topic,
    delete_topic,
    empty_topic,
    enlarge_topic,
)
from ottla.console.topics import change_topic, topic_page, topics_page
from ottla.http.asgi import Application
from ottla.http.server import LOGIN
from ottla.model.errors import (
    AuthenticationError,
    GroupIdNotFoundError,
    OffsetOutOfRangeError,
    OttlaError,
    UnknownTopicOrPartitionError,
)

HERE: Final = Path(__file__).parent
STATIC: Final = {
    "console.css": "text/css",
    "console.js": "text/javascript",
    "records.js": "text/javascript",
}

Handler = Callable[[Page], Awaitable[Response]]

PAGES: Final[Sequence[View]] = (
    View("/topics", topics_page),
    View("/topics", create_topic, changes=True),
    View("/topics/{topic}", topic_page),
    View("/topics/{topic}", change_topic, changes=True),
    View("/new-topic", ask_to_create),
    View("/topics/{topic}/enlarge", ask_to_enlarge),
    View("/topics/{topic}/enlarge", enlarge_topic, changes=True),
    View("/topics/{topic}/empty", ask_to_empty),
    View("/topics/{topic}/empty", empty_topic, changes=True),
    View("/topics/{topic}/delete", ask_to_delete),
    View("/topics/{topic}/delete", delete_topic, changes=True),
    View("/topics/{topic}/records", records_page),
    View("/topics/{topic}/records", send_record, changes=True),
    View("/topics/{topic}/records/{partition}/{offset}", record_page),
    View("/topics/{topic}/records/{partition}/{offset}/value", record_value),
    View("/topics/{topic}/records/{partition}/{offset}/again", ask_to_send_again),
    View("/topics/{topic}/records/{partition}/{offset}/again", send_again, changes=True),
    View("/groups", groups_page),
    View("/reset-group", ask_to_reset),
    View("/reset-group", reset_group, changes=True),
    View("/groups/{group:path}", group_page),
    *CLUSTER_PAGES,
)

_UNAUTHORIZED: Final = 401
_STATUSES: Final[Sequence[tuple[type[OttlaError], int]]] = (
    (AccessDeniedError, _UNAUTHORIZED),
    (AuthenticationError, _UNAUTHORIZED),
    (UnknownTopicOrPartitionError, 404),
    (GroupIdNotFoundError, 404),
    (OffsetOutOfRangeError, 404),
    (NotStartedError, 503),
    (CannotConnectError, 503),
    (NoBrokersAvailableError, 503),
)
"""All others are 400: the sentence counts."""

_LOGIN: Final = dict([LOGIN])
_NO_FORM: Final = f"The body is not a form; send its fields as {FORM_TYPE}.\n"


def console(
    reach: Callable[[], Reach | None],
    *,
    names: Collection[str] = (),
    has_users: bool = False,
    needs_user: bool = False,
    proxies: Collection[str] = (),
    closed: Callable[[Transport], str | None] = lambda _: None,
    connect_worker: str = "",
) -> Application:
    """Return the application.

    ``reach`` says how a client connects to this broker; ``names`` are those by which browsers may
    open the console, besides addresses and ``localhost``; ``has_users`` whether there is a login,
    ``needs_user`` whether nothing is shown without, and ``closed`` why a connection is not
    served; ``proxies`` are the configured names;
    ``connect_worker`` is the address of a worker of Kafka Connect.
    """
    clients = Clients(reach, connect_worker=connect_worker)
    templates = Environment(
        loader=FileSystemLoader(HERE / "templates"),
        autoescape=True,
        auto_reload=False,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    templates.globals.update(address=address, version=__version__, has_users=has_users)
    templates.filters.update(
        size=text.size,
        number=text.number,
        moment=text.moment,
        duration=text.duration,
        readable=text.readable,
    )

    def route(path: str, handler: Handler, *, changes: bool = False) -> Route:
        async def answer(request: Request) -> Response:
            refused = closed(_transport_of(request)) or why_refused(
                request.method, request.headers, names, proxies
            )
            if refused is not None:
                return PlainTextResponse(f"{refused}\n", 403, headers=dict(HEADERS))
            if changes and not is_form(request.headers, await request.body()):
                return PlainTextResponse(_NO_FORM, 415, headers=dict(HEADERS))
            began_s = time.process_time()
            user = _user_of(request.headers.get("authorization", ""))
            page = Page(request, clients=clients, user=user, templates=templates)
            needs_login = needs_user and not user.username
            response = await _answered(page, login_page if needs_login else handler)
            response.headers.update(HEADERS)
            response.headers[PAUSE_HEADER] = str(page_pause_ms(time.process_time() - began_s))
            return response

        return Route(path, answer, methods=["POST"] if changes else ["GET"])

    return Starlette(
        routes=[
            route("/", overview_page),
            route("/login", login_page),
            *(route(each.path, each.handler, changes=each.changes) for each in PAGES),
            Route("/static/{name}", _static),
        ],
        middleware=[Middleware(PrefixedRedirects)],
    )


def _transport_of(request: Request) -> Transport:
    tls = request.scope.get("extensions", {}).get("tls", {})
    return Transport(
        is_encrypted=request.scope["scheme"] == "https",
        has_certificate=bool(tls.get("client_cert_chain")),
    )


async def _answered(page: Page, handler: Handler) -> Response:
    try:
        return await handler(page)
    except OttlaError as error:
        status = next((status for kind, status in _STATUSES if isinstance(error, kind)), 400)
        response = page.render("error.html", status=status, sentence=sentence_of(error))
        if status == _UNAUTHORIZED:
            response.headers.update(_LOGIN)
        return response


async def login_page(page: Page) -> Response:
    """Have the browser ask for a user and its password, and try them."""
    if not page.user.username:
        raise AuthenticationError("log in with a user of the cluster")
    await page.admin()
    return page.go_to()


def _user_of(authorization: str) -> Credentials:
    """Return who a browser says that its user is; nobody, if that cannot be read."""
    scheme, _, encoded = authorization.partition(" ")
    if scheme.lower() != "basic":
        return Credentials()
    try:
        name, _, password = base64.b64decode(encoded, validate=True).decode().partition(":")
    except (binascii.Error, UnicodeDecodeError):
        return Credentials()
    return Credentials(name, password)


async def _static(request: Request) -> Response:
    name = request.path_params["name"]
    if name not in STATIC:
        return PlainTextResponse("There is no such file.\n", 404)
    return Response(
        _content(name), media_type=STATIC[name], headers={"Cache-Control": "max-age=3600"}
    )


@cache
def _content(name: str) -> bytes:
    return (HERE / "static" / name).read_bytes()
