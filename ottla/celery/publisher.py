"""Translates a kombu connection into client settings, and publishes tasks.

kombu pools many connections, so those with equal settings share one producer for the life of the
process. It is idle between tasks, and therefore survives a fork (:mod:`ottla.client.forks`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import fields
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from kombu import Connection
from kombu.exceptions import ConnectionError as BrokerConnectionError
from kombu.utils.json import dumps
from kombu.utils.url import url_to_parts

from ottla.client.addresses import Address
from ottla.client.blocking.producer import Producer
from ottla.client.errors import BufferFullError, DeliveryTimeoutError
from ottla.client.loop_thread import LoopThread
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    ProducerSettings,
    connection_options,
    read_settings,
)
from ottla.client.worker.creation import ensure_queue
from ottla.model.errors import InvalidConfigError, OttlaError

DEFAULT_PORT: Final = int(BOOTSTRAP_DEFAULT.rpartition(":")[2])

PUBLISH_TIMEOUT_MS: Final = 15_000
"""Long enough for a leader election. Celery retries a failed publication three times."""

_TLS_FILES: Final = {
    "ca_certs": "ssl_ca_location",
    "certfile": "ssl_certificate_location",
    "keyfile": "ssl_key_location",
}
"""The keys of Celery's ``broker_use_ssl``."""

_publishers: Final[dict[str, Publisher]] = {}


class Publisher:
    """Thread-safe. Transient failures are raised as kombu's ``ConnectionError``."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self.settings = read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, options)
        self._producer = Producer(**options)
        self._known_queues: set[str] = set()

    @classmethod
    def of(cls, connection: Connection) -> Publisher:
        """Return the process's publisher for the connection's settings."""
        options = _options(connection)
        key = repr(sorted(options.items()))
        return _publishers.get(key) or _publishers.setdefault(key, cls(options))

    def connect(self) -> None:
        """Connect, unless the producer is connected already."""
        with _as_connection_errors():
            self._producer.start()

    def close(self) -> None:
        """Disconnect."""
        self._producer.stop()

    def publish(self, queue: str, message: Mapping[str, Any]) -> None:
        """Return when the task is replicated. A task with a future ETA is scheduled."""
        with _as_connection_errors():
            if self.settings.allow_auto_create_topics and queue not in self._known_queues:
                thread = LoopThread.acquire()
                try:
                    thread.call(ensure_queue(queue, self.settings))
                finally:
                    thread.release()
                self._known_queues.add(queue)
            self._producer.send_and_wait(queue, dumps(message), not_before=_future_eta(message))

    def relay_options(self) -> dict[str, Any]:
        """Return the connection settings as plain values, for another process."""
        if callable(self.settings.token):
            raise InvalidConfigError(
                "a Celery worker consumes in a child process, which cannot call the token "
                "function; specify token_location instead"
            )
        options = {
            **connection_options(self.settings),
            "bootstrap_servers": self.settings.bootstrap_servers,
            "profile": "",  # it is applied already
        }
        return {
            name: str(value) if isinstance(value, Path | str) else value
            for name, value in options.items()
        }


def close_publishers() -> None:
    """Disconnect this process's publishers, which otherwise happens when the interpreter exits."""
    while _publishers:
        _publishers.popitem()[1].close()


@contextmanager
def _as_connection_errors() -> Iterator[None]:
    try:
        yield
    except OttlaError as error:
        if error.retriable or isinstance(error, DeliveryTimeoutError | BufferFullError):
            raise BrokerConnectionError(str(error)) from error
        raise


def _future_eta(message: Mapping[str, Any]) -> datetime | None:
    """An ETA that is not understood here stays in the task, and the worker waits for it."""
    with suppress(KeyError, TypeError, ValueError):
        eta = datetime.fromisoformat(message["headers"]["eta"])
        if eta > datetime.now(UTC):
            return eta
    return None


def _options(connection: Connection) -> dict[str, Any]:
    """Return a producer's options. Transport options with other names are kombu's own."""
    options: dict[str, Any] = {}
    places = [url_to_parts(url)[1:3] for url in connection.alt]
    places = places or [(connection.hostname, connection.port)]
    if addresses := [str(Address(host, port or DEFAULT_PORT)) for host, port in places if host]:
        options["bootstrap_servers"] = ",".join(addresses)
    if connection.userid:
        options |= {"username": connection.userid, "password": connection.password}
    if connection.connect_timeout:
        options["connect_timeout_ms"] = int(connection.connect_timeout * 1000)
    if connection.ssl:
        options["security_protocol"] = "SSL"
        files = connection.ssl if isinstance(connection.ssl, Mapping) else {}
        options |= {ours: files[theirs] for theirs, ours in _TLS_FILES.items() if theirs in files}
    known = {field.name for field in fields(ProducerSettings)}
    given = {name: value for name, value in connection.transport_options.items() if name in known}
    if given.keys().isdisjoint(("request_timeout_ms", "delivery_timeout_ms")):
        options["request_timeout_ms"] = PUBLISH_TIMEOUT_MS * 2 // 3
        options["delivery_timeout_ms"] = PUBLISH_TIMEOUT_MS
    return options | {"max_block_ms": PUBLISH_TIMEOUT_MS} | given
