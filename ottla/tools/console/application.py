"""The console as an ASGI application: its routes, authentication and error pages."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from jinja2 import DictLoader, Environment, StrictUndefined
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from ottla import __version__
from ottla.broker.http.port.asgi import Application
from ottla.client.errors import AccessDeniedError, NoBrokersAvailableError
from ottla.client.schemas.errors import (
    SchemaNotFoundError,
    SchemaRegistryUnavailableError,
)
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.errors import SchemaCheckerUnavailableError
from ottla.model import wording
from ottla.model.errors import (
    AuthenticationError,
    GroupIdNotFoundError,
    OffsetOutOfRangeError,
    OttlaError,
    ThrottlingQuotaExceededError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.tools.console import markup, text
from ottla.tools.console.clients import (
    DOWNLOAD_BYTES_MAX,
    CannotConnectError,
    Clients,
    NotStartedError,
    Reach,
)
from ottla.tools.console.cluster_pages import CLUSTER_PAGES, View, asking
from ottla.tools.console.cluster_view import has_controller
from ottla.tools.console.download import download_records
from ottla.tools.console.forms import UnconfirmedError, fingerprint
from ottla.tools.console.group_resets import reset_group, skip_record
from ottla.tools.console.group_rows import STATUSES
from ottla.tools.console.groups import group_page, groups_page, topic_groups_page
from ottla.tools.console.guard import FORM_TYPE, HEADERS, Transport, is_form, why_refused
from ottla.tools.console.job_changes import change_jobs, resolve_letters
from ottla.tools.console.jobs import job_page, jobs_page
from ottla.tools.console.login import UNAUTHORIZED, log_in, log_out, login_page, user_of
from ottla.tools.console.overview import overview_page
from ottla.tools.console.pace import PAUSE_HEADER, page_pause_ms
from ottla.tools.console.page import Page, address, sentence_of
from ottla.tools.console.prefix import PrefixedRedirects
from ottla.tools.console.queues import queue_page, queues_page
from ottla.tools.console.record import ask_to_send_again, record_page, record_value, send_again
from ottla.tools.console.records import records_page, send_record
from ottla.tools.console.schemas import schema_page, subject_page, subjects_page
from ottla.tools.console.topic_changes import (
    create_topic,
    delete_topic,
    empty_topic,
    enlarge_topic,
)
from ottla.tools.console.topics import change_topic, partitions_page, topic_page, topics_page

HERE: Final = Path(__file__).parent
STATIC: Final = {
    "console.css": "text/css",
    "console.js": "text/javascript",
    "records.js": "text/javascript",
}

Handler = Callable[[Page], Awaitable[Response]]

PAGES: Final[Sequence[View]] = (
    View("/topics", topics_page),
    View("/topics/{topic}", topic_page),
    View("/topics/{topic}", change_topic, changes=True),
    View("/topics/{topic}/partitions", partitions_page),
    View("/topics/{topic}/groups", topic_groups_page),
    *asking("/new-topic", create_topic),
    *asking("/topics/{topic}/enlarge", enlarge_topic),
    *asking("/topics/{topic}/empty", empty_topic),
    *asking("/topics/{topic}/delete", delete_topic),
    View("/topics/{topic}/records", records_page),
    View("/topics/{topic}/records", send_record, changes=True),
    View("/topics/{topic}/records.{suffix}", download_records),
    View("/topics/{topic}/records/{partition}/{offset}", record_page),
    View("/topics/{topic}/records/{partition}/{offset}/value", record_value),
    View("/topics/{topic}/records/{partition}/{offset}/again", ask_to_send_again),
    View("/topics/{topic}/records/{partition}/{offset}/again", send_again, changes=True),
    View("/groups", groups_page),
    *asking("/reset-group", reset_group),
    *asking("/skip-record", skip_record),
    View("/groups/{group:path}", group_page),
    View("/queues", queues_page),
    View("/queues/{queue:path}", queue_page),
    View("/jobs", jobs_page),
    View("/jobs", change_jobs, changes=True),
    View("/job", job_page),
    View("/dead-letters", resolve_letters, changes=True),
    View("/subjects", subjects_page),
    View("/subjects/{subject:path}", subject_page),
    View("/schemas/{schema}", schema_page),
    *CLUSTER_PAGES,
)


class NoPageError(OttlaError):
    """No route has this path and method."""


_STATUSES: Final[Sequence[tuple[type[OttlaError], int]]] = (
    (AccessDeniedError, UNAUTHORIZED),
    (AuthenticationError, UNAUTHORIZED),
    (UnknownTopicOrPartitionError, 404),
    (NoPageError, 404),
    (GroupIdNotFoundError, 404),
    (OffsetOutOfRangeError, 404),
    (SchemaNotFoundError, 404),
    (ThrottlingQuotaExceededError, 429),
    (SchemaRegistryUnavailableError, 503),
    (SchemaCheckerUnavailableError, 503),
    (NotStartedError, 503),
    (CannotConnectError, 503),
    (NoBrokersAvailableError, 503),
)
"""All other errors are 400."""

_CONTROLLER_CHECK_S: Final = 2.0
_NO_CONTROLLER: Final = (
    "The cluster has no controller, so the change could not be confirmed. Start the stopped "
    "brokers, and check whether it was made."
)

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
    cluster_name: str = "",
    other_registry: SchemaRegistry | None = None,
    download_bytes_max: int = DOWNLOAD_BYTES_MAX,
) -> Application:
    """Return the application.

    ``reach`` says how a client connects to this broker; ``names`` are those by which browsers may
    open the console, besides addresses and ``localhost``; ``has_users`` whether there is a login,
    ``needs_user`` whether nothing is shown without, and ``closed`` why a connection is not
    served; ``proxies`` are the configured names;
    ``connect_worker`` is the address of a worker of Kafka Connect, and ``cluster_name`` is shown
    in the header; ``other_registry`` is used instead of the cluster's schema registry.

    All templates and static files are read here, so that the console keeps working if the package
    is reinstalled while the broker runs. Raises :exc:`OSError` if they are already gone.
    """
    clients = Clients(
        reach,
        connect_worker=connect_worker,
        other_registry=other_registry,
        download_bytes_max=download_bytes_max,
    )
    templates = _templates(has_users=has_users, cluster_name=cluster_name)
    files = {name: (HERE / "static" / name).read_bytes() for name in STATIC}

    def route(path: str, handler: Handler, *, changes: bool = False) -> Route:
        async def answer(request: Request) -> Response:
            refused = closed(_transport_of(request)) or why_refused(
                request.method, request.headers, names, proxies
            )
            if refused is not None:
                return PlainTextResponse(f"{refused}\n", 403, headers=dict(HEADERS))
            if changes and not is_form(request.headers, await request.body()):
                return PlainTextResponse(_NO_FORM, 415, headers=dict(HEADERS))
            page = Page(request, clients=clients, user=user_of(request), templates=templates)
            needs_login = needs_user and not page.user.username and handler is not log_out
            return await _served(page, log_in if needs_login else handler, changes=changes)

        return Route(path, answer, methods=["POST"] if changes else ["GET"])

    async def no_page(request: Request, _error: Exception) -> Response:
        response: Response = await route("/", _no_page).endpoint(request)
        return response

    return Starlette(
        exception_handlers=dict.fromkeys((404, 405), no_page),
        routes=[
            route("/", overview_page),
            route("/login", log_in),
            route("/logout", log_out, changes=True),
            *(route(each.path, each.handler, changes=each.changes) for each in PAGES),
            Route("/static/{name}", partial(_static, files)),
        ],
        middleware=[Middleware(PrefixedRedirects)],
    )


def _templates(*, has_users: bool, cluster_name: str) -> Environment:
    sources = {each.name: each.read_text("utf-8") for each in (HERE / "templates").iterdir()}
    templates = Environment(
        loader=DictLoader(sources),
        autoescape=True,
        auto_reload=False,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    templates.globals.update(
        address=address,
        fingerprint=fingerprint,
        version=__version__,
        has_users=has_users,
        cluster_name=cluster_name,
        group_levels=STATUSES,
    )
    templates.filters.update(
        size=wording.as_size,
        counted=wording.counted,
        named=wording.named,
        number=text.number,
        moment=text.moment,
        duration=text.age,
        readable=text.readable,
        excerpt=text.excerpt,
        inline=markup.inline,
        block=markup.block,
        sentence=sentence_of,
    )
    return templates


def _transport_of(request: Request) -> Transport:
    tls = request.scope.get("extensions", {}).get("tls", {})
    return Transport(
        is_encrypted=request.scope["scheme"] == "https",
        has_certificate=bool(tls.get("client_cert_chain")),
    )


async def _served(page: Page, handler: Handler, *, changes: bool) -> Response:
    began_s, respond = time.process_time(), partial(_answered, page, handler)
    key = await page.form_key() if changes else None
    response = await (page.clients.forms.once(key, respond) if key else respond())
    response.headers.update(HEADERS)
    response.headers[PAUSE_HEADER] = str(page_pause_ms(time.process_time() - began_s))
    return response


async def _answered(page: Page, handler: Handler) -> Response:
    try:
        return await handler(page)
    except UnconfirmedError as unconfirmed:
        return await page.show(unconfirmed.question)
    except OttlaError as error:
        status = next((status for kind, status in _STATUSES if isinstance(error, kind)), 400)
        if status == UNAUTHORIZED or await page.needs_registry_login(error):
            return await login_page(page, error)
        sentence = await _explained(page, error)
        # A user who may not read a topic's records may still use its other tabs.
        is_topic = isinstance(error, TopicAuthorizationError)
        return await page.render(
            "error.html",
            status=status,
            sentence=sentence,
            topic=page.request.path_params.get("topic") if is_topic else None,
            is_denied=error.status == "PERMISSION_DENIED",
        )


async def _explained(page: Page, error: OttlaError) -> str:
    """Return the sentence of an error. A name at its start keeps its case."""
    if page.request.method == "POST" and error.retriable:
        with suppress(OttlaError, TimeoutError):
            async with asyncio.timeout(_CONTROLLER_CHECK_S):
                if not await has_controller(await page.admin()):
                    return _NO_CONTROLLER
    names = {*page.request.path_params.values(), *(await page.form()).values()}
    text = str(error)
    return f"{text.removesuffix('.')}." if text.partition(" ")[0] in names else sentence_of(text)


async def _no_page(_page: Page) -> Response:
    raise NoPageError("there is no page at this address; choose one from the menu")


async def _static(files: Mapping[str, bytes], request: Request) -> Response:
    name = request.path_params["name"]
    if name not in STATIC:
        return PlainTextResponse("There is no such file.\n", 404)
    return Response(files[name], media_type=STATIC[name], headers={"Cache-Control": "max-age=3600"})
