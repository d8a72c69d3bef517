"""Sends the commands of remote control, such as ``revoke``, for a bounded time.

kombu retries their publication without a limit, and Celery offers no policy for it. So the channel
retries for as long as a task's default policy does, and then raises an error that kombu passes on.
"""

import math
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import count
from typing import Any, Final

from celery._state import get_current_worker_task
from kombu.exceptions import ConnectionError as BrokerConnectionError
from kombu.exceptions import OperationalError

from ottla.celery._internal import requests, worker_hooks
from ottla.celery.publisher import Publisher

_CONNECT_TIMEOUTS: Final = 2.5
"""No attempt starts after this many. The last one then ends about when ``delay`` would give up."""

_RETRY_DELAY_S: Final = 0.2


class _UnavailableError(OperationalError, BrokerConnectionError):
    """Applications catch the first, and workers reconnect after the second."""


@contextmanager
def declaring_replies() -> Iterator[None]:
    """Fail as a command does. kombu neither retries nor translates errors of this declaration."""
    try:
        yield
    except BrokerConnectionError as error:
        raise _UnavailableError(str(error)) from error


def send(publisher: Publisher, command: requests.ToStream, options: Mapping[str, Any]) -> None:
    """Return when a command is replicated. ``options`` may have kombu's limits for connecting."""
    if worker_hooks.is_worker() and get_current_worker_task() is None:
        publisher.perform(requests.Publish([command]))  # a worker itself outlasts every outage
        return
    limit_s = options.get("connect_retries_timeout") or (
        _CONNECT_TIMEOUTS * publisher.settings.connect_timeout_ms / 1000
    )
    retries_max = math.inf if options.get("max_retries") is None else options["max_retries"]
    deadline_s = time.monotonic() + limit_s
    for retries in count():
        try:
            publisher.perform(requests.Publish([command]))
        except BrokerConnectionError as error:
            if retries >= retries_max or time.monotonic() + _RETRY_DELAY_S >= deadline_s:
                raise OperationalError(str(error)) from error
            time.sleep(_RETRY_DELAY_S)
        else:
            return
