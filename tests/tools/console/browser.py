"""Sends requests to the console's ASGI application, without a socket."""

import asyncio
import base64
import html
import re
from typing import Any, NamedTuple
from urllib.parse import urlencode


class Reply(NamedTuple):
    status: int
    headers: dict[str, str]
    text: str


def basic(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def hidden_fields(page: str, containing: str = "") -> dict[str, str]:
    """Return the hidden fields of the first form to post that has this text in its HTML."""
    forms = re.findall(r'<form\b[^>]* method="post".*?</form>', page, re.DOTALL)
    form = next(each for each in forms if containing in each)
    fields = re.findall(r'<input type="hidden" name="([^"]*)" value="([^"]*)"', form)
    return {html.unescape(name): html.unescape(value) for name, value in fields}


def routes_of(application: Any) -> set[str]:
    """Return every route as ``"GET /topics/{topic}"``."""
    return {
        f"{method} {route.path}"
        for route in application.routes
        for method in route.methods - {"HEAD"}
    }


async def visit(
    application: Any,
    method: str,
    path: str,
    fields: dict[str, str] | None = None,
    *,
    server: str = "127.0.0.1",
    raw: bytes | None = None,
    **headers: str,
) -> Reply:
    """Send ``fields`` as the form of a POST, or as the query of another method."""
    encoded = raw or urlencode(fields or {}).encode()
    body, query = (encoded, b"") if method == "POST" else (b"", encoded)
    scope = {
        "type": "http",
        "method": method,
        "scheme": "http",
        "path": path,
        "query_string": query,
        "server": (server, 8092),
        "headers": [
            (name.replace("_", "-").encode(), value.encode())
            for name, value in {"host": "localhost:8092", **headers}.items()
        ],
    }
    sent, requests = [], asyncio.Queue()
    requests.put_nowait({"type": "http.request", "body": body})

    async def send(message):
        sent.append(message)

    await application(scope, requests.get, send)
    start, *parts = sent
    return Reply(
        start["status"],
        {name.decode(): value.decode() for name, value in start["headers"]},
        b"".join(part["body"] for part in parts).decode(),
    )
