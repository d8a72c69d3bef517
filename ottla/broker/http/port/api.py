"""The frame of every JSON API on the HTTP port: guards, routes, authentication and errors.

An API is a list of routes. Each request passes the cross-site guard, is matched with a route, and
is authenticated before its handler runs or its body is read. A handler raises :exc:`OttlaError` for
any failure, which becomes a JSON response.
"""

import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Protocol
from urllib.parse import unquote_to_bytes

from msgspec import Struct

from ottla.broker.http.port import events
from ottla.broker.http.port.client import Client
from ottla.broker.http.port.connection import Connection
from ottla.broker.http.port.cross_site import CLIENT_ID_HEADER, CrossSiteGuard
from ottla.broker.http.port.errors import (
    HttpRequestError,
    body_of,
    headers_of,
    is_transient,
    status_of,
)
from ottla.broker.http.port.parsing import Head
from ottla.broker.http.port.preconditions import reject_unevaluated
from ottla.broker.http.port.request import Request
from ottla.common.runtime.futures import drop_tracebacks
from ottla.common.runtime.request_memory import RequestMemory
from ottla.common.runtime.scheduler import Work, scheduled
from ottla.model.errors import OttlaError


class Session(Protocol):
    """Says when and why a request that stays open has to end."""

    def refusal(self) -> OttlaError:
        """Return the error for the client, which then repeats its request."""

    async def wait_closing(self) -> None:
        """Wait until the broker stops, or the client's authentication expires."""


class Login(Protocol):
    """Authenticates requests, with the users and limits of the broker's other ports."""

    def check_enabled(self) -> None:
        """Raise :exc:`OttlaError` if this broker serves no API."""

    def admit(
        self, name: str, client: Client, *, authorization: str, client_id: str, stays_open: bool
    ) -> AbstractAsyncContextManager[Session]:
        """Run a block as the client's user, and count it in the metrics under ``name``.

        Raises :exc:`OttlaError` if the client is not served.
        """


class Route(Struct, frozen=True):
    """One operation. Its handler gets the request, the session, and the path's parameters."""

    method: str
    path: str
    """As in OpenAPI: ``/v1/topics/{topic}/records``. Only ``{key}`` is passed as bytes."""
    name: str
    handler: Callable[..., Awaitable[None]]
    stays_open: bool = False
    """Whether it waits as long as the client asks, so that its duration means nothing."""
    is_public: bool = False
    """Whether it needs no authentication; its handler then gets only the request."""
    work: Work = Work.REQUEST
    has_tag: bool = False
    """Whether its handler evaluates ``If-Match`` and ``If-None-Match``; others reject them."""


class Api:
    """Serves the requests for its routes."""

    def __init__(
        self, routes: Sequence[Route], *, guard: CrossSiteGuard, login: Login, memory: RequestMemory
    ) -> None:
        self.routes = routes
        self._guard = guard
        self._login = login
        self._memory = memory
        self._paths = [
            (
                re.compile(re.sub(r"\\{(\w+)\\}", r"(?P<\1>[^/]+)", re.escape(path)).encode()),
                _by_method([route for route in routes if route.path == path]),
            )
            for path in dict.fromkeys(route.path for route in routes)
        ]

    async def __call__(self, connection: Connection, head: Head) -> None:
        request = Request(connection, head, memory=self._memory)
        request.response_headers = self._guard.response_headers(request.headers)
        try:
            await self._serve(request)
        except OttlaError as error:
            request.release_body()
            if not request.has_responded:
                await self.report(request, error)
            drop_tracebacks(error)
        finally:
            request.release_body()

    async def report(self, request: Request, error: OttlaError) -> None:
        """Respond with an error."""
        if is_transient(error) and "last-event-id" in request.headers:
            # After any status but 200, an EventSource never reconnects.
            await request.start_stream(events.HEADERS)
            await request.write(events.RETRY + events.failure_event(error), is_last=True)
        else:
            await request.respond(status_of(error), body_of(error), headers_of(error))

    def path_of(self, request: Request) -> bytes:
        """Return the path that selects the route."""
        return request.raw_path

    async def _serve(self, request: Request) -> None:
        self._login.check_enabled()
        self._guard.check(request.headers)
        routes, parameters = self._match(self.path_of(request))
        methods = [*routes, "OPTIONS"]
        if request.method == "OPTIONS":
            await request.respond(204, b"", self._guard.preflight_headers(request.headers, methods))
            return
        if (route := routes.get(request.method)) is None:
            raise HttpRequestError(
                405,
                f"method {request.method} is not allowed here; use {' or '.join(routes)}",
                ("Allow", ", ".join(methods)),
            )
        reject_unevaluated(request.method, request.headers, has_tag=route.has_tag)
        if route.is_public:
            await scheduled(route.handler(request), route.work)
            return
        async with self._login.admit(
            route.name,
            request.client,
            authorization=request.headers.get("authorization", ""),
            client_id=request.headers.get(CLIENT_ID_HEADER.lower(), ""),
            stays_open=route.stays_open,
        ) as session:
            request.logged_in()
            await scheduled(route.handler(request, session, *parameters), route.work)

    def _match(self, path: bytes) -> tuple[dict[str, Route], list[str | bytes]]:
        for pattern, routes in self._paths:
            if match := pattern.fullmatch(path):
                parts = [(name, unquote_to_bytes(part)) for name, part in match.groupdict().items()]
                try:
                    return routes, [x if name == "key" else x.decode() for name, x in parts]
                except UnicodeDecodeError:
                    raise HttpRequestError(400, "the path is not valid UTF-8") from None
        known = ", ".join(dict.fromkeys(route.path for route in self.routes))
        raise HttpRequestError(
            404,
            f"there is no such path; write a slash in a name or key as %2F, and use one of {known}",
        )


def _by_method(routes: Sequence[Route]) -> dict[str, Route]:
    """HEAD is a GET without its body, unless that would take records and discard them."""
    found = {route.method: route for route in routes}
    if "GET" in found and not found["GET"].stays_open:
        found["HEAD"] = found["GET"]
    return found
