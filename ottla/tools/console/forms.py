"""Makes a form do what its page showed, once, or nothing.

**Once.** ``Page.render`` gives every ``<form method="post">`` a token. A form that is sent again
with the same token and fields, as by a double click, gets the response of the first one. A change
is finished even if the browser stops waiting for it. Handlers do nothing for this.

**What the page showed.** A handler describes its change as a :class:`Question`, from the current
state, and makes the change after ``page.confirm``::

    async def delete_topic(page):  # serves both GET and POST
        (topic,) = await admin.describe_topics([name])
        await page.confirm(Question(title, says, facts=[topic.topic_id], back=address("topics")))
        ...  # act on the id, not on the name
        return page.go_to("topics", done=f"Deleted the topic {name}.")

``confirm`` returns only for a form that carries the fingerprint of these ``facts``. Otherwise it
raises :exc:`UnconfirmedError`, and the user sees the question, with a warning if the facts have
changed. Facts are what must not differ from the preview: an id, an epoch, offsets. Leave out what
changes all the time, such as the size of a topic. A button that needs no question of its own, as
in a row of a list, sends ``{"confirmed": fingerprint(*facts)}``; templates have that function.

**The message.** ``page.go_to(..., done=text)`` keeps the text here, and puts only a random id into
the address, so a link cannot make a page say anything. ``base.html`` shows the message above any
page. Name the object in it.

``static/console.js`` does the rest. It shows an error beside the field that caused it, in a form
that is posted or has ``data-asks``. It keeps forms out of the browser's history, so that Back and
a reload send nothing. It refreshes the element with ``data-refresh``, unless that would erase
input or put another row under the pointer, and then says that it has paused. It recognizes a row
by its links and hidden fields.
"""

import asyncio
import hashlib
import re
import secrets
from collections.abc import Callable, Coroutine, Mapping, Sequence
from copy import deepcopy
from typing import Final, NamedTuple

from msgspec import Struct
from starlette.responses import Response

from ottla.common.runtime.cache import Cache, entry_bytes
from ottla.common.runtime.futures import shield
from ottla.model.limits import MIB

TOKEN: Final = "once"  # noqa: S105 -- the name of a field
CONFIRMED: Final = "confirmed"

REMEMBERED_BYTES_MAX: Final = 2 * MIB
"""Of responses, and of messages: thousands of each, and only the last seconds matter."""

_FORM: Final = re.compile(r'<form\b[^>]* method="post"[^>]*>')
"""Matches no text of users, because templates escape their angle brackets."""


class Question(Struct):
    """A change that the user has to confirm."""

    title: str
    """Also the label of the button."""
    says: Sequence[str]
    facts: Sequence[object]
    """The change is confirmed only while the ``repr`` of each is what it was in the preview."""
    back: str
    """Where Cancel leads."""
    fields: Mapping[str, str] = {}
    """Sent with the confirmation, besides the fields of the request."""
    name: str = ""
    """The topic's name, if the user must type it."""
    leave: str = "Cancel"
    is_dangerous: bool = False
    template: str = "ask.html"
    """Another one extends ``ask.html``, and fills the block ``preview`` from ``values``."""
    values: Mapping[str, object] = {}


class UnconfirmedError(Exception):
    """The user has not confirmed this question, and gets it as the response."""

    def __init__(self, question: Question) -> None:
        super().__init__(question.title)
        self.question = question


class Message(NamedTuple):
    """The outcome of a change."""

    text: str
    link: str = ""
    """The address of what was made, if that is not the page with the message."""


def fingerprint(*facts: object) -> str:
    """Return a short text that differs whenever the facts do."""
    return hashlib.sha256(repr(facts).encode()).hexdigest()[:32]


def with_tokens(html: str) -> str:
    """Return a page whose forms are carried out at most once."""
    field = f'<input type="hidden" name="{TOKEN}" value="{secrets.token_hex(16)}">'
    return _FORM.sub(rf"\g<0>{field}", html)


class Forms:
    """The forms that one console has received recently, and their messages."""

    def __init__(self) -> None:
        self._running: dict[str, asyncio.Task[Response]] = {}
        self._redirects: Cache[str, Response] = Cache(
            REMEMBERED_BYTES_MAX, weigh=lambda key, it: entry_bytes(key, it.raw_headers)
        )
        self._messages: Cache[str, Message] = Cache(REMEMBERED_BYTES_MAX, weigh=entry_bytes)

    async def once(
        self, key: str, change: Callable[[], Coroutine[None, None, Response]]
    ) -> Response:
        """Make the change with this key, unless it is being made, or has succeeded."""
        response = self._redirects.get(key)
        if response is None:
            if key not in self._running:
                self._running[key] = asyncio.create_task(self._run(key, change))
            response = await shield(self._running[key])
        return deepcopy(response)  # its headers are changed while it is sent

    async def _run(
        self, key: str, change: Callable[[], Coroutine[None, None, Response]]
    ) -> Response:
        try:
            response = await change()
        finally:
            del self._running[key]
        if "location" in response.headers:
            self._redirects.put(key, response)
        return response

    def keep(self, user: str, message: Message) -> str:
        """Return the id by which the next page finds a message."""
        message_id = secrets.token_hex(8)
        self._messages.put(fingerprint(user, message_id), message)
        return message_id

    def message(self, user: str, message_id: str) -> Message | None:
        """Return a message that was kept for this user."""
        return self._messages.get(fingerprint(user, message_id))
