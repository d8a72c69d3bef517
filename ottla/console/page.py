"""One request for a page: who looks, what the address asks for, and how the answer is made."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import parse_qsl, quote

from jinja2 import Environment
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from ottla.console.clients import Clients, Credentials
from ottla.console.log_reader import LogReader
from ottla.console.prefix import with_prefix
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import TopicPartition

DIGITS_MAX: Final = 18


class Page:
    """What a handler gets."""

    def __init__(
        self, request: Request, *, clients: Clients, user: Credentials, templates: Environment
    ) -> None:
        """Wrap ``request`` of ``user``."""
        self.request = request
        self.clients = clients
        self.user = user
        self._templates = templates

    async def admin(self) -> LogReader:
        """Return a client that acts as the user who looks."""
        return await self.clients.admin(self.user)

    def path(self, name: str) -> str:
        """Return a part of the path, such as the topic."""
        return str(self.request.path_params[name])

    def asked(self, name: str, default: str = "") -> str:
        """Return a parameter of the address."""
        return self.request.query_params.get(name, default).strip()

    def asked_number(self, name: str, default: int, *, most: int) -> int:
        """Return a number of the address, ``most`` at most; raises :exc:`InvalidRequestError`."""
        given = self.asked(name)
        return min(number_in(name, given), most) if given else default

    async def form(self) -> Mapping[str, str]:
        """Return the fields that were sent."""
        body = (await self.request.body()).decode("utf-8", "replace")
        return dict(parse_qsl(body, keep_blank_values=True))

    def render(self, template: str, *, status: int = 200, **values: Any) -> Response:  # noqa: ANN401
        """Return a page made from a template."""
        html = self._templates.get_template(template).render(
            path=self.request.url.path, user=self.user.username, now_ms=now_ms(), **values
        )
        return HTMLResponse(with_prefix(html, self.request.headers), status_code=status)

    def go_to(self, *parts: str, **query: str) -> Response:
        """Send the browser to a page, after a change: loading that again changes nothing."""
        return RedirectResponse(address(*parts, **query), status_code=303)


def number_in(name: str, given: str) -> int:
    """Return the number that somebody typed; raises :exc:`InvalidRequestError`."""
    digits = given.replace(",", "").replace("_", "").strip()
    if not digits.isascii() or not digits.isdecimal() or len(digits) > DIGITS_MAX:
        raise InvalidRequestError(f"{name} is {given!r}; it takes a whole number")
    return int(digits)


def places_in(text: str, topic: str) -> dict[TopicPartition, int]:
    """Read offsets by partition, ``0:17,2:5``; raises :exc:`InvalidRequestError`."""
    pairs = (part.partition(":") for part in text.split(",") if part)
    return {
        TopicPartition(topic, number_in("a partition", number)): number_in("an offset", offset)
        for number, _, offset in pairs
    }


def places_text(places: Mapping[int, int]) -> str:
    """Return what :func:`places_in` reads."""
    return ",".join(f"{number}:{offset}" for number, offset in sorted(places.items()))


def address(*parts: str, **query: object) -> str:
    """Return the address of a page; parts and values may be any text."""
    path = "/" + "/".join(quote(part, safe="") for part in parts)
    asked = "&".join(
        f"{name}={quote(str(value), safe='')}" for name, value in query.items() if value != ""
    )
    return f"{path}?{asked}" if asked else path


def sentence_of(error: OttlaError) -> str:
    """Return what an error says, with a capital letter unless it begins with a name."""
    text = str(error)
    if text.partition(" ")[0].isalpha():
        text = text[0].upper() + text[1:]
    return text if text.endswith(".") else f"{text}."


def now_ms() -> int:
    """Return the time of day in milliseconds since 1970."""
    return time.time_ns() // 1_000_000
