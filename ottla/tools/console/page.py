"""One request for a page: its user, its parameters, and how to render the response."""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final
from urllib.parse import parse_qsl, quote

from jinja2 import Environment
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.values import TopicDescription
from ottla.client.schemas.errors import SchemaRegistryAccessError
from ottla.common.config.points_in_time import timestamp_of
from ottla.common.config.quantities import whole_number_of
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import replaced_topic_error
from ottla.tools.console.clients import Clients, Credentials, Viewer
from ottla.tools.console.decoding import Decoding
from ottla.tools.console.forms import (
    CONFIRMED,
    TOKEN,
    Message,
    Question,
    UnconfirmedError,
    fingerprint,
    with_tokens,
)
from ottla.tools.console.pace import REFRESH_HEADER, Pacer
from ottla.tools.console.prefix import with_prefix

DIGITS_MAX: Final = 18


class Page:
    """The argument of every handler."""

    def __init__(
        self, request: Request, *, clients: Clients, user: Credentials, templates: Environment
    ) -> None:
        """Wrap ``request`` of ``user``."""
        self.request = request
        self.clients = clients
        self.user = user
        self.gaps: list[OttlaError] = []
        """Why lists on the page are incomplete; shown above it."""
        self._templates = templates

    async def viewer(self) -> Viewer:
        """Return the connection and the caches of the user."""
        return await self.clients.viewer(self.user)

    async def admin(self) -> Admin:
        """Return a client that acts as the user."""
        return (await self.viewer()).admin

    async def decoding(self) -> Decoding:
        """Return a decoder of records that acts as the user."""
        return Decoding((await self.viewer()).decoder)

    async def needs_registry_login(self, error: OttlaError | None) -> bool:
        """Return whether the cluster's registry asks for a login, which gRPC may not require."""
        return (
            isinstance(error, SchemaRegistryAccessError)
            and not (error.is_forbidden or self.user.username)
            and not await self.clients.other_registry_url()
        )

    @property
    def is_refresh(self) -> bool:
        """Whether an open page updates itself, so that cached data is good enough."""
        return REFRESH_HEADER in self.request.headers

    def path(self, name: str) -> str:
        """Return a part of the path, such as the topic."""
        return str(self.request.path_params[name])

    def asked(self, name: str, default: str = "") -> str:
        """Return a parameter of the address."""
        return self.request.query_params.get(name, default).strip()

    def asked_key(self) -> str:
        """Return the key that the address names; spaces around it are part of it."""
        return self.request.query_params.get("key", "")

    def asked_number(self, name: str, default: int, *, most: int) -> int:
        """Return a number of the address, ``most`` at most; raises :exc:`InvalidRequestError`."""
        given = self.asked(name)
        return min(number_in(name, given), most) if given else default

    async def form(self) -> Mapping[str, str]:
        """Return the fields that were sent: in the body of a POST, otherwise in the address."""
        fields = await self._fields()
        fields.pop(TOKEN, None)
        return fields

    async def form_key(self) -> str | None:
        """Return what a repetition of this request has in common with it, if it has a token."""
        fields = await self._fields()
        return fingerprint(self.user, self.request.url, fields) if TOKEN in fields else None

    async def _fields(self) -> dict[str, str]:
        if self.request.method != "POST":
            fields = dict(self.request.query_params)
            fields.pop(CONFIRMED, None)  # a link confirms nothing
            return fields
        body = (await self.request.body()).decode("utf-8", "replace")
        return dict(parse_qsl(body, keep_blank_values=True))

    async def render(self, template: str, *, status: int = 200, **values: Any) -> Response:  # noqa: ANN401
        """Return a page made from a template, in short turns: the event loop is shared.

        A macro or a filter is one step, so a template must not put a long loop into one.
        """
        done = self.asked("done")
        pieces = self._templates.get_template(template).generate(
            cluster_id=self.clients.cluster_id(self.user),
            path=self.request.url.path,
            login=self._login_address(),
            user=self.user.username,
            now_ms=now_ms(),
            list_gaps=self.gaps,
            message=self.clients.forms.message(self.user.username, done) if done else None,
            is_posted=self.request.scope.get("method") == "POST",
            **values,
        )
        html = with_tokens("".join(await Pacer().collect(pieces)))
        return HTMLResponse(with_prefix(html, self.request.headers), status_code=status)

    def _login_address(self) -> str:
        """Return the address that logs in, and then returns to this page."""
        path, query = quote(self.request.scope["path"]), self.request.url.query
        if path == "/login":
            return address("login", next=self.asked("next"))
        is_page = self.request.scope.get("method") == "GET" and path != "/"
        return address("login", next=path + (f"?{query}" if query else "") if is_page else "")

    async def shown_topic(self) -> TopicDescription:
        """Return the topic in the path; raises if the form's ``topic_id`` is of an earlier one."""
        name = self.path("topic")
        (topic,) = await (await self.admin()).describe_topics([name])
        if (await self.form()).get("topic_id", topic.topic_id.hex) != topic.topic_id.hex:
            raise replaced_topic_error(name)
        return topic

    async def confirm(self, question: Question) -> None:
        """Raise :exc:`UnconfirmedError` unless the user has confirmed the question's facts."""
        form = await self.form()
        if form.get(CONFIRMED) != fingerprint(*question.facts):
            raise UnconfirmedError(question)
        if question.name and form.get("confirm", "").strip() != question.name:
            raise InvalidRequestError(f"to confirm, type the name {question.name}")

    async def show(self, question: Question) -> Response:
        """Return the page that asks a question, and sends the confirmation to this path."""
        form = await self.form()
        fields = {**form, **question.fields, CONFIRMED: fingerprint(*question.facts)}
        fields.pop("confirm", None)
        return await self.render(
            question.template,
            status=409 if self.request.method == "POST" else 200,
            title=question.title,
            says=question.says,
            action=quote(self.request.scope["path"]),
            fields=fields,
            back=question.back,
            name=question.name,
            leave=question.leave,
            is_dangerous=question.is_dangerous or bool(question.name),
            has_changed=CONFIRMED in form,
            **question.values,
        )

    @staticmethod
    def pages(
        parts: Sequence[str], asked: Mapping[str, str], *, skip: int, rows: int, count: int
    ) -> list[tuple[str, str]]:
        """Return the names and addresses of the previous and the next page of a list."""
        found = [("previous", max(0, skip - rows))] if skip else []
        found += [("next", skip + rows)] if skip + rows < count else []
        return [(name, address(*parts, **asked, skip=at)) for name, at in found]

    def go_to(self, *parts: str, done: str = "", link: str = "", **query: str) -> Response:
        """Redirect after a change, to a page that shows the message ``done`` and its ``link``."""
        if done:
            query["done"] = self.clients.forms.keep(self.user.username, Message(done, link))
        return RedirectResponse(address(*parts, **query), status_code=303)

    def go_to_produced(self, topic: str, partition: int, offset: int) -> Response:
        """Redirect to a topic's records, with a link to the one that was just produced."""
        return self.go_to(
            *("topics", topic, "records"),
            done=f"Produced to {topic}, partition {partition}, offset {offset}.",
            link=address("topics", topic, "records", str(partition), str(offset)),
        )


@contextmanager
def typed_by_user() -> Iterator[None]:
    """Turn the :exc:`ValueError` of a parser into an :exc:`InvalidRequestError`."""
    try:
        yield
    except ValueError as error:
        raise InvalidRequestError(str(error)) from None


def number_in(name: str, given: str) -> int:
    """Parse a number that a user typed; raises :exc:`InvalidRequestError`."""
    with suppress(ValueError):
        if 0 <= (number := whole_number_of(given)) < 10**DIGITS_MAX:
            return number
    raise InvalidRequestError(f"{name} is {given!r}; it must be a whole number")


def time_in(given: str, from_ms: int | None = None) -> int:
    """Parse a time into milliseconds since 1970; raises :exc:`InvalidRequestError`.

    A duration counts from ``from_ms``, by default from the local clock.
    """
    with typed_by_user():
        return timestamp_of(given, now_ms=now_ms() if from_ms is None else from_ms)


def places_in(text: str, topic: str) -> dict[TopicPartition, int]:
    """Read offsets by partition, ``0:17,2:5``; raises :exc:`InvalidRequestError`."""
    pairs = (part.partition(":") for part in text.split(",") if part)
    return {
        TopicPartition(topic, number_in("partition", number)): number_in("offset", offset)
        for number, _, offset in pairs
    }


def places_text(places: Mapping[int, int]) -> str:
    """Return what :func:`places_in` reads."""
    return ",".join(f"{number}:{offset}" for number, offset in sorted(places.items()))


def address(*parts: str, **query: object) -> str:
    """Return the address of a page; parts and values may be any text."""
    if (
        parts[1:]
        and parts[0] in ("groups", "queues", "subjects", "connectors")
        and not _fits_path(parts[1])
    ):
        parts, query = parts[:1], {"name": parts[1], **query}
    path = "/" + "/".join(quote(part, safe="") for part in parts)
    asked = "&".join(
        f"{name}={quote(str(value), safe='')}" for name, value in query.items() if value != ""
    )
    return f"{path}?{asked}" if asked else path


def _fits_path(name: str) -> bool:
    """Return whether a name survives in a path: browsers and proxies remove dot segments."""
    return name.isprintable() and not {"", ".", ".."} & set(name.split("/"))


def sentence_of(error: OttlaError | str) -> str:
    """Return a message as a sentence, capitalized unless it starts with a name."""
    text = str(error)
    if text.partition(" ")[0].isalpha():
        text = text[0].upper() + text[1:]
    return text if text.endswith(".") else f"{text}."


def now_ms() -> int:
    """Return the time of day in milliseconds since 1970."""
    return time.time_ns() // 1_000_000
