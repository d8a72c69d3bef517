"""Performs the requests of a process's channels, such as publishing a task.

kombu pools many connections, so those with equal settings share one publisher for the life of the
process. It sends on the process's own sockets, in the thread or greenlet that waits. The relay only
keeps replies, and sends a worker's events, for which its event loop must not wait.
"""

import logging
import time
from collections.abc import Iterator, Mapping
from functools import cached_property, partial
from pathlib import Path
from typing import Any, Final

import msgspec
from kombu import Connection
from kombu.exceptions import ConnectionError as BrokerConnectionError
from kombu.exceptions import OperationalError

from ottla.celery import frames
from ottla.celery._internal import patience, requests, worker_hooks
from ottla.celery._internal.envelopes import to_queue
from ottla.celery._internal.names import Layout
from ottla.celery._internal.operations import Operations, UnconfirmedError, is_transient
from ottla.celery._internal.options import DEFAULT_PORT as DEFAULT_PORT  # noqa: PLC0414
from ottla.celery._internal.options import PUBLISH_TIMEOUT_MS as PUBLISH_TIMEOUT_MS  # noqa: PLC0414
from ottla.celery._internal.options import layout_of, producer_options
from ottla.celery.relay_process import RelayProcess
from ottla.client.clock import monotonic_ms
from ottla.client.errors import DeliveryTimeoutError, NoBrokersAvailableError
from ottla.client.settings import (
    BOOTSTRAP_DEFAULT,
    DAY_MS,
    ProducerSettings,
    connection_options,
    read_settings,
)
from ottla.client.sockets.local_client import LocalClient
from ottla.model.errors import InvalidConfigError, OttlaError
from ottla.model.limits import REQUEST_BYTES_MAX

_log = logging.getLogger("ottla.celery")

_PLAIN: Final = str | int | float | list | tuple | Path | None

_REPEAT_MS: Final = 1_000
"""A request that has timed out fails at once for this long, because kombu nests its retries."""

_publishers: Final[dict[str, Publisher]] = {}


class Publisher:
    """Thread-safe. Transient failures are raised as kombu's ``ConnectionError``."""

    def __init__(self, options: Mapping[str, Any], layout: Layout | None = None) -> None:
        self.settings = read_settings(ProducerSettings, BOOTSTRAP_DEFAULT, options)
        self.layout = layout or Layout()
        self.is_reply_queue: dict[str, bool] = {}
        """What is known about the queues with generated names."""
        self._options = options
        self._timed_out: list[tuple[requests.Request, float, str]] = []
        self._functions = [name for name, value in options.items() if not isinstance(value, _PLAIN)]
        self._local = LocalClient(partial(Operations, options, self.layout))
        patient = {"buffer_memory": REQUEST_BYTES_MAX, **options, "delivery_timeout_ms": DAY_MS}
        disk_timeout_ms = self.settings.delivery_timeout_ms
        self._patient = LocalClient(partial(Operations, patient, self.layout, disk_timeout_ms))
        """For a worker. Only a producer that never gives up can retry without a duplicate."""

    @classmethod
    def of(cls, connection: Connection) -> Publisher:
        """Return the process's publisher for the connection's settings."""
        options, layout = producer_options(connection), layout_of(connection)
        key = repr((sorted(options.items()), layout))
        return _publishers.get(key) or _publishers.setdefault(key, cls(options, layout))

    def connect(self) -> None:
        """Connect, or check that a broker still responds."""
        self.perform(requests.Ping())

    def close(self) -> None:
        """Disconnect until the next request."""
        self._local.stop()
        self._patient.stop()

    def publish(self, queue: str, message: Mapping[str, Any]) -> None:
        """Return when the task is replicated. A task with a future ETA is scheduled."""
        self.perform(requests.Publish([to_queue(self.layout, queue, message)]))

    def perform(self, request: requests.Request) -> Any:  # noqa: ANN401 -- depends on the request
        """Return the result that the request's class describes."""
        began_ms, is_patient = monotonic_ms(), patience.waits_to_send()
        for earlier, ended_ms, text in self._timed_out:
            if began_ms - ended_ms < _REPEAT_MS and earlier == request and not is_patient:
                raise BrokerConnectionError(text)
        try:
            if is_patient:
                return self._perform_patiently(request)
            return self._perform_once(request, self._local)
        except UnconfirmedError as error:
            raise OperationalError(str(error)) from error  # which kombu does not retry
        except OttlaError as error:
            if not is_transient(error):
                raise
            raise self._for_kombu(request, error, monotonic_ms() - began_ms) from error

    def relay_options(self) -> dict[str, Any]:
        """Return the settings as plain values, for another process."""
        if callable(self.settings.token):
            raise InvalidConfigError(
                "Celery consumes in a child process, which cannot call the token function; "
                "specify token_location instead"
            )
        options = {
            **{name: value for name, value in self._options.items() if name not in self._functions},
            **connection_options(self.settings),
            "bootstrap_servers": self.settings.bootstrap_servers,
            "allow_auto_create_topics": self.settings.allow_auto_create_topics,
            "profile": "",  # it is applied already
            "layout": msgspec.to_builtins(self.layout),
        }
        return {
            name: str(value) if isinstance(value, Path | str) else value
            for name, value in options.items()
        }

    @cached_property
    def encoded_options(self) -> bytes:
        """:meth:`relay_options` as MessagePack."""
        return msgspec.msgpack.encode(self.relay_options())

    def _perform_once(self, request: requests.Request, client: LocalClient[Operations]) -> object:
        if self._needs_relay(request):
            return self._perform_in_relay(request)
        return client.call(Operations.perform, request)

    def _perform_patiently(self, request: requests.Request) -> object:
        """Repeat a request through an outage, as long as it has certainly stored nothing."""
        client = self._local
        if isinstance(request, requests.Publish):
            if not all(isinstance(each, requests.ToQueue) for each in request.messages):
                return self._perform_once(request, client)
            client = self._patient
        while True:
            try:
                return self._perform_once(request, client)
            except OttlaError as error:
                is_unknown = client is self._patient and getattr(error, "may_be_stored", False)
                is_outage = is_transient(error) and not patience.lacks_space(error)
                if is_unknown or not is_outage or patience.gives_up(error):
                    raise
                _log.warning("a task waits until it can send the next one: %s", error)
            time.sleep(_REPEAT_MS / 1000)

    def _for_kombu(self, request: requests.Request, error: OttlaError, took_ms: float) -> Any:  # noqa: ANN401 -- kombu has no types
        """If brokers responded, the client has retried, and reconnecting only adds to the wait."""
        is_slow = took_ms > self.settings.request_timeout_ms / 2
        has_retried = is_slow and not isinstance(error, NoBrokersAvailableError)
        if not isinstance(request, requests.Publish):
            if has_retried:
                self._timed_out = [(request, monotonic_ms(), str(error))]
            return BrokerConnectionError(str(error))
        if isinstance(error, DeliveryTimeoutError) and error.may_be_stored:
            return OperationalError(str(error))
        kind = OperationalError if has_retried else BrokerConnectionError
        return kind(f"the message was not sent: {error}")

    def _needs_relay(self, request: requests.Request) -> bool:
        if isinstance(request, requests.Post | requests.Ping):  # a worker's ping starts its relay
            return worker_hooks.is_worker() and not self._functions
        return isinstance(request, requests.ReplyRequest)

    def _perform_in_relay(self, request: requests.Request) -> object:
        call = frames.Call(self.encoded_options, request)
        if isinstance(request, requests.Post):
            RelayProcess.shared().send(call)
            return None
        result = RelayProcess.shared().call(call)
        if result.error is None:
            return result.value
        name, text = result.error
        kind = next((each for each in _kinds(OttlaError) if each.__name__ == name), OttlaError)
        raise (kind if kind.__init__ is OttlaError.__init__ else OttlaError)(text)


def close_publishers() -> None:
    """Disconnect this process, and end its relay. Otherwise that happens when it exits."""
    from ottla.client.results import close_stores  # noqa: PLC0415 -- senders do not need it

    for publisher in list(_publishers.values()):
        publisher.close()
    close_stores()
    RelayProcess.close_shared()


def _kinds(base: type[OttlaError]) -> Iterator[type[OttlaError]]:
    yield base
    for each in base.__subclasses__():
        yield from _kinds(each)
