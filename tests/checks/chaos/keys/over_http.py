"""The methods of ``Keys`` that a ``KeyUser`` calls, on the HTTP API of one broker."""

import asyncio
import json
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from http.client import HTTPConnection, HTTPException
from itertools import count
from typing import NamedTuple
from urllib.parse import urlencode

from ottla.client import ABSENT, Appended
from ottla.common.record.records import Record
from ottla.model.errors import BrokerNotAvailableError, ConflictError, OutcomeUnknownError

SOCKET_TIMEOUT_S = 15
"""Longer than a pause, so that a broker wakes up to requests that are still awaited."""
REPEATS = 1 / 10
"""How often a successful write is sent again, as if its response had been lost."""

_CURRENT = re.compile(rb" is (?:absent|at offset (\d+))")


class _Response(NamedTuple):
    status: int
    offset: str | None
    body: bytes


class HttpKeys:
    """Appends and waits have one key. One request at a time."""

    def __init__(self, port, topic, incarnation, random, timeout_ms):
        self._timeout_ms = timeout_ms
        self._port = port
        self._path = f"/v1/topics/{topic}/keys"
        self._thread = ThreadPoolExecutor(1)
        self._incarnation = incarnation
        self._random = random
        self._publisher, self._sequences = f"http{random.getrandbits(64)}", count(1)

    async def get_many(self, keys):
        if len(keys) == 1:
            return [_value(keys[0], await self._request("GET", f"/{keys[0]}"))]
        return _listed(await self._request("GET", "", key=keys))

    async def history(self, key, *, limit, **bounds):
        records = []
        while left := limit - len(records):  # A page is shorter if time runs out.
            given = {name: json.dumps(value) for name, value in bounds.items() if value is not None}
            response = await self._request("GET", f"/{key}/history", max_records=left, **given)
            records += _listed(response)
            if not json.loads(response.body)["has_more"]:
                break
            bounds["before" if bounds["newest_first"] else "after"] = records[-1].offset
        return records

    async def wait_any(self, after, *, timeout):  # noqa: ASYNC109 -- the broker waits
        ((key, offset),) = after.items()
        headers = {} if offset == ABSENT else {"If-None-Match": self._tag(offset)}
        response = await self._request("GET", f"/{key}", headers, wait_ms=int(1000 * timeout))
        if response.status == (404 if offset == ABSENT else 304):
            raise TimeoutError
        return {key: _value(key, response)}

    async def append_many(self, records, *, if_offsets):
        ((key, value, record_headers),) = records
        key, headers = key.decode(), {}
        if (offset := if_offsets.get(key)) is not None:
            headers = (
                {"If-None-Match": "*"} if offset == ABSENT else {"If-Match": self._tag(offset)}
            )
        request = ("DELETE" if value is None else "PUT", f"/{key}", headers, value)
        query = {"publisher": self._publisher, "sequence": next(self._sequences)}
        query["header"] = [f"{name}:{text.decode()}" for name, text in record_headers]
        response = await self._request(*request, **query)
        if response.status < 300 and self._random.random() < REPEATS:
            try:
                response = await self._request(*request, **query)
            except BrokerNotAvailableError as error:
                raise OutcomeUnknownError(str(error)) from error
        if response.status == 412:
            raise ConflictError(key=key, offset=int(_CURRENT.search(response.body)[1] or ABSENT))
        body = json.loads(response.body)
        return Appended(
            partition=body["partition"],
            first_offset=body["offset"],
            offset=body["offset"],
            incarnation=self._incarnation,
        )

    def _tag(self, offset):
        return f'"{self._incarnation}-{offset}"'

    def _exchange(self, method, target, content, headers):
        with closing(HTTPConnection("127.0.0.1", self._port, timeout=SOCKET_TIMEOUT_S)) as http:
            http.request(method, target, content, headers)
            response = http.getresponse()
            return _Response(response.status, response.getheader("Ottla-Offset"), response.read())

    async def _request(self, method, path, headers=(), content=None, **query):
        query["timeout_ms"] = self._timeout_ms
        target = f"{self._path}{path}?{urlencode(query, doseq=True)}"
        exchange = partial(self._exchange, method, target, content, dict(headers))
        try:
            response = await asyncio.get_running_loop().run_in_executor(self._thread, exchange)
        except ConnectionRefusedError as error:
            raise BrokerNotAvailableError(repr(error)) from error
        except (OSError, HTTPException) as error:
            raise OutcomeUnknownError(repr(error)) from error
        if response.status >= 400:
            error = json.loads(response.body)["error"]
            if error["code"] == OutcomeUnknownError.name:
                raise OutcomeUnknownError(error["message"])
            if error["retriable"]:
                raise BrokerNotAvailableError(error["message"])
            assert error["code"] in ("KEY_NOT_FOUND", ConflictError.name), error
        return response


def _value(key, response):
    if response.status == 404:
        return None
    return Record(int(response.offset), 0, key.encode(), response.body, ())


def _listed(response):
    return [each and _record(each) for each in json.loads(response.body)["records"]]


def _record(fields):
    value = fields["value_text"].encode() if "value_text" in fields else None
    headers = tuple((each["name"], each["value"].encode()) for each in fields["headers"])
    return Record(fields["offset"], 0, fields["key"].encode(), value, headers)
