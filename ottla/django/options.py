"""Divides a backend's ``OPTIONS`` between its producer and its workers."""

import math
from collections.abc import Mapping
from dataclasses import fields
from datetime import timedelta
from difflib import get_close_matches
from typing import Any, Final

from ottla.client.settings import ProducerSettings, WorkerSettings
from ottla.model.errors import InvalidConfigError

QUEUE_PREFIX: Final = "queue_prefix"
STORE_RESULTS: Final = "store_results"
RESULT_EXPIRES: Final = "result_expires"

ENQUEUE_TIMEOUT_MS: Final = 20_000
"""Long enough for a leader election, and shorter than the 30 s that gunicorn allows a request."""

_RESERVED: Final = frozenset(
    {
        *("key_serializer", "value_serializer", "value_deserializer", "value_type"),
        *("schema_registry", "key_schema", "value_schema"),
        *("transactional_id", "transaction_timeout_ms", "group_id"),
    }
)
"""Client settings that would change the records, or take them out of their queue."""

_OF_PRODUCER: Final = {field.name for field in fields(ProducerSettings)} - _RESERVED
_OF_WORKER: Final = {field.name for field in fields(WorkerSettings)} - _RESERVED
_KNOWN: Final = _OF_PRODUCER | _OF_WORKER | {QUEUE_PREFIX, STORE_RESULTS, RESULT_EXPIRES}


def producer_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of the producer. Raises :exc:`InvalidConfigError` for unknown names."""
    defaults = {"max_block_ms": ENQUEUE_TIMEOUT_MS}
    if options.keys().isdisjoint(("request_timeout_ms", "delivery_timeout_ms")):
        defaults["request_timeout_ms"] = ENQUEUE_TIMEOUT_MS // 2
        defaults["delivery_timeout_ms"] = ENQUEUE_TIMEOUT_MS
    return defaults | _select(options, _OF_PRODUCER)


def worker_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of a worker. Raises :exc:`InvalidConfigError` for unknown names."""
    return _select(options, _OF_WORKER)


def stores_results(options: Mapping[str, Any]) -> bool:
    """Whether results are stored. Raises :exc:`InvalidConfigError` unless it is a bool."""
    if not isinstance(value := options.get(STORE_RESULTS, False), bool):
        raise InvalidConfigError(f"{STORE_RESULTS} is {value!r}; specify True or False")
    return value


def result_lifetime_s(options: Mapping[str, Any]) -> float:
    """Return how long a state is kept after it was written, or raise :exc:`InvalidConfigError`."""
    if (value := options.get(RESULT_EXPIRES, timedelta(days=7))) is None:
        return math.inf
    seconds = value.total_seconds() if isinstance(value, timedelta) else value
    if type(seconds) not in {int, float} or not seconds > 0:
        raise InvalidConfigError(
            f"{RESULT_EXPIRES} is {value!r}; specify a positive timedelta or number of seconds, or "
            "None to keep results forever"
        )
    return float(seconds)


def _select(options: Mapping[str, Any], names: set[str]) -> dict[str, Any]:
    for name in options.keys() - _KNOWN:
        nearest = [] if name in _RESERVED else get_close_matches(name.lower(), _KNOWN, n=1)
        remedy = f"did you mean {nearest[0]!r}?" if nearest else "remove it from OPTIONS"
        raise InvalidConfigError(f"{name!r} is not an option of Ottla's task backend; {remedy}")
    return {name: value for name, value in options.items() if name in names}
