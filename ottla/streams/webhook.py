"""Sends each record to a web address: alerts to a chat, an on-call service, a program of yours."""

import json
import logging
import time
from collections.abc import Iterator, Mapping, Sequence
from email.utils import mktime_tz, parsedate_tz
from http import HTTPStatus
from typing import Final

import httpx

from ottla.model.limits import SINK_REQUEST_TIMEOUT_MS
from ottla.model.wording import why_invalid
from ottla.streams.retrying_sink import OnRefused, Record, RetryingSink, SinkUnavailableError

_COMES_BACK: Final = {
    HTTPStatus.REQUEST_TIMEOUT,
    HTTPStatus.TOO_EARLY,
    HTTPStatus.TOO_MANY_REQUESTS,
}
"""Answers below 500 that may be others later."""

_secret_urls: Final[set[str]] = set()


def _names_no_webhook(entry: logging.LogRecord) -> bool:
    """Drop the lines in which httpx logs a request to a webhook with its whole address."""
    return not any(str(argument) in _secret_urls for argument in entry.args or ())


class WebhookSink(RetryingSink):
    """POSTs each record's value as JSON, one after the other.

    The header ``Idempotency-Key`` is the same if a record comes twice, which a killed application
    can cause. A record without a value is sent as ``null``.
    """

    def __init__(
        self,
        url: str,
        *,
        headers: Mapping[str, str] | None = None,
        on_refused: OnRefused | None = None,
    ) -> None:
        """``headers`` are sent with each request, for instance ``Authorization``."""
        # The path of a webhook is often its password.
        super().__init__(f"the webhook at {httpx.URL(url).host}", on_refused=on_refused)
        self._url = url
        self._client = httpx.Client(headers=headers, timeout=SINK_REQUEST_TIMEOUT_MS / 1000)
        _secret_urls.add(str(httpx.URL(url)))
        logging.getLogger("httpx").addFilter(_names_no_webhook)

    def send(self, records: Sequence[Record]) -> Iterator[Record]:
        """Send one request for each record."""
        for record in records:
            if (reason := self._post(record)) is not None:
                self.refused(record, reason)
            yield record

    def _post(self, record: Record) -> str | None:
        """Send one record; return the reason if it is rejected."""
        try:
            text = json.dumps(
                record.value, ensure_ascii=False, separators=(",", ":"), allow_nan=False
            )
            body = text.encode()
        except (TypeError, ValueError, RecursionError) as error:
            return f"its value cannot be written as JSON: {why_invalid(error)}"
        headers = {"Idempotency-Key": record.id}
        if "Content-Type" not in self._client.headers:
            headers["Content-Type"] = "application/json"
        try:
            response = self._client.post(self._url, content=body, headers=headers)
        except httpx.RequestError as error:
            raise SinkUnavailableError(str(error) or type(error).__name__) from error
        told = f"it responded with {response.status_code} {response.reason_phrase}"
        if response.is_server_error or response.status_code in _COMES_BACK:
            raise SinkUnavailableError(
                told, retry_after_s=_seconds(response.headers.get("Retry-After", ""))
            )
        return None if response.is_success else told


def _seconds(retry_after: str) -> float:
    """Read ``Retry-After``, which is a number of seconds or a date; 0 if it is neither."""
    try:
        if retry_after.isdecimal():
            return float(retry_after)
        date = parsedate_tz(retry_after)
        return 0.0 if date is None else max(0.0, mktime_tz(date) - time.time())
    except ValueError, OverflowError:
        return 0.0
