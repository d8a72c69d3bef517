"""The kombu transport. A Celery queue is the Ottla queue of the same name.

| kombu                       | Ottla                                                    |
| --------------------------- | -------------------------------------------------------- |
| publish                     | a record with kombu's JSON envelope; scheduled if an ETA |
| ack                         | accept                                                   |
| reject with requeue         | release: retried after the back-off, as a failed attempt |
| reject without requeue      | a dead letter                                            |
| close with unacked messages | returned without using an attempt                        |

Exchanges and bindings exist only in the process that declared them. Whatever would need more, and
would otherwise lose messages silently, raises an error.
"""

from __future__ import annotations

import logging
import selectors
import time
from collections.abc import Callable
from typing import Any, Final, NamedTuple

from kombu.exceptions import ConnectionError as BrokerConnectionError
from kombu.transport import virtual
from kombu.utils.compat import detect_environment
from kombu.utils.json import loads

from ottla import __version__
from ottla.celery import frames
from ottla.celery.publisher import DEFAULT_PORT, Publisher
from ottla.celery.relay_process import RelayProcess
from ottla.client.worker.prefetch import JOBS_MAX
from ottla.model.errors import InvalidConfigError, InvalidRequestError, OttlaError
from ottla.model.topic_names import check_topic_name

_log = logging.getLogger(__name__)

_UNLIMITED_PREFETCH: Final = JOBS_MAX
"""What a prefetch count of 0 means, so that one worker does not lock a whole queue."""


class _Subscriber(NamedTuple):
    consumer_tag: str
    callback: Callable[[virtual.Message], None]
    no_ack: bool


class OttlaChannel(virtual.Channel):
    """Publishes in this process. Its first consumer starts a relay."""

    def __init__(self, connection: Transport, **options: Any) -> None:
        super().__init__(connection, **options)
        self.relay: RelayProcess | None = None
        self._subscribers: dict[str, _Subscriber] = {}
        self._prefetch = _UNLIMITED_PREFETCH

    # --- Declaring and publishing ---------------------------------------------------------------

    def exchange_declare(
        self,
        exchange: str | None = None,
        type: str = "direct",  # noqa: A002 -- kombu's signature
        *flags: Any,
        **options: Any,
    ) -> None:
        if type in {"fanout", "headers"}:
            raise InvalidRequestError(
                f"exchange {exchange!r} is of type {type}, which the Ottla transport "
                "does not support; remote control (inspect, revoke) and broadcast need it"
            )
        super().exchange_declare(exchange, type, *flags, **options)

    def _new_queue(self, queue: str, **options: Any) -> None:
        """Check the queue. It is created when it is first used."""
        if options.get("auto_delete") or options.get("exclusive"):
            raise InvalidRequestError(
                f"queue {queue!r} is temporary, which the Ottla transport does not support; event "
                "monitors and the rpc:// result backend need that"
            )
        check_topic_name(queue)

    def basic_publish(
        self, message: dict[str, Any], exchange: str, routing_key: str, **options: Any
    ) -> None:
        if "task" in message["headers"] and not self._lookup(exchange, routing_key):
            raise InvalidRequestError(
                f"this process has bound no queue to exchange {exchange!r} with routing key "
                f"{routing_key!r}, so the task would be lost; specify the task's queue"
            )
        super().basic_publish(message, exchange, routing_key, **options)

    def _put(self, queue: str, message: dict[str, Any], **_: Any) -> None:
        self.connection.publisher.publish(queue, message)

    def _purge(self, queue: str) -> int:
        raise InvalidRequestError(
            f"the Ottla transport cannot purge queue {queue!r}; delete its topic's records instead"
        )

    # --- Consuming ------------------------------------------------------------------------------

    def basic_qos(
        self,
        prefetch_size: int = 0,  # noqa: ARG002 -- kombu's signature
        prefetch_count: int = 0,
        apply_global: bool = False,  # noqa: ARG002, FBT001, FBT002
    ) -> None:
        self._prefetch = prefetch_count or _UNLIMITED_PREFETCH
        if self.relay is not None:
            self.relay.send(frames.Prefetch(self._prefetch))

    def basic_consume(
        self,
        queue: str,
        no_ack: bool,  # noqa: FBT001 -- kombu's signature
        callback: Callable[[virtual.Message], None],
        consumer_tag: str,
        **_: Any,
    ) -> None:
        options = self.connection.publisher.relay_options()
        if self.relay is None:
            self.relay = RelayProcess()
            self.connection.watch(self)
            self.relay.send(frames.Prefetch(self._prefetch))
        self._subscribers[queue] = _Subscriber(consumer_tag, callback, no_ack)
        creates_queue = self.connection.publisher.settings.allow_auto_create_topics
        self.relay.send(frames.Consume(queue, options, creates_queue))

    def basic_cancel(self, consumer_tag: str) -> None:
        for queue, subscriber in list(self._subscribers.items()):
            if subscriber.consumer_tag == consumer_tag:
                del self._subscribers[queue]
                self._send(frames.Cancel(queue))

    def basic_ack(self, delivery_tag: int, multiple: bool = False) -> None:  # noqa: FBT001, FBT002
        if multiple:
            raise InvalidRequestError("the Ottla transport acknowledges one message at a time")
        self._send(frames.Settle(delivery_tag, "accept"))

    def basic_reject(self, delivery_tag: int, requeue: bool = False) -> None:  # noqa: FBT001, FBT002
        if requeue:
            self._send(frames.Settle(delivery_tag, "release", "Celery requeued the task"))
        else:
            self._send(frames.Settle(delivery_tag, "reject", "Celery rejected the task"))

    def deliver(self) -> bool:
        """Pass the messages that have arrived to their consumers; return whether there were any."""
        assert self.relay is not None
        has_delivered = False
        for frame in self.relay.receive():
            match frame:
                case frames.Task():
                    has_delivered |= self._deliver(frame)
                case frames.Log(level, text):
                    _log.log(level, "%s", text)
                case frames.Failed(text, is_transient):
                    raise BrokerConnectionError(text) if is_transient else OttlaError(text)
        return has_delivered

    def close(self) -> None:
        if self.relay is not None:
            self.connection.unwatch(self)
            relay, self.relay = self.relay, None
            self._subscribers.clear()
            relay.close()
        super().close()

    def _deliver(self, task: frames.Task) -> bool:
        if self.relay is None:
            return False  # an earlier message's callback has closed the channel
        subscriber = self._subscribers.get(task.queue)
        if subscriber is None:
            self._send(frames.Settle(task.tag, "return"))
            return False
        try:
            envelope = loads(task.value)
            envelope["properties"]["delivery_tag"] = task.tag
            envelope["properties"]["delivery_info"]["redelivered"] = task.attempt > 1
            message = self.Message(envelope, channel=self)
        except (ValueError, TypeError, LookupError, AttributeError, RecursionError) as error:
            reason = f"the record is not a kombu message: {error!r}"
            _log.warning("queue %s has a new dead letter: %s", task.queue, reason)
            self._send(frames.Settle(task.tag, "reject", reason))
            return False
        if subscriber.no_ack:
            self.basic_ack(task.tag)
        subscriber.callback(message)
        return True

    def _send(self, frame: frames.Frame) -> None:
        if self.relay is None:
            raise BrokerConnectionError("the channel is closed; its tasks are delivered again")
        self.relay.send(frame)


class Transport(virtual.Transport):
    """See above."""

    Channel = OttlaChannel
    driver_type = "ottla"
    driver_name = "ottla"
    default_port = DEFAULT_PORT
    implements = virtual.Transport.implements.extend(asynchronous=True)

    def __init__(self, client: Any, **options: Any) -> None:
        super().__init__(client, **options)
        self._hub: Any = None

    @property
    def publisher(self) -> Publisher:
        """The process's publisher for this connection's settings."""
        return Publisher.of(self.client)

    def driver_version(self) -> str:
        return __version__

    def establish_connection(self) -> Any:
        if (environment := detect_environment()) != "default":
            raise InvalidConfigError(
                f"the Ottla transport does not work with {environment}, because gRPC needs real "
                "threads; use the prefork, threads or solo pool"
            )
        self.publisher.connect()
        return super().establish_connection()

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:  # noqa: ARG002
        """Deliver at least one message, or raise :exc:`TimeoutError` after ``timeout`` seconds."""
        deadline_s = None if timeout is None else time.monotonic() + timeout
        while True:
            left_s = None if deadline_s is None else max(0, deadline_s - time.monotonic())
            with selectors.DefaultSelector() as selector:
                for channel in self.channels:
                    if channel.relay is not None:
                        selector.register(channel.relay, selectors.EVENT_READ, channel)
                delivered = [key.data.deliver() for key, _ in selector.select(left_s)]
            if any(delivered):
                return
            if left_s == 0:
                raise TimeoutError

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:  # noqa: ARG002
        self._hub = loop
        for channel in self.channels:
            self.watch(channel)

    def watch(self, channel: OttlaChannel) -> None:
        """Have Celery's event loop, if there is one, deliver the channel's messages."""
        if self._hub is not None and channel.relay is not None:
            self._hub.add_reader(channel.relay.fileno(), channel.deliver)

    def unwatch(self, channel: OttlaChannel) -> None:
        """End what :meth:`watch` began."""
        if self._hub is not None and channel.relay is not None and channel.relay.fileno() >= 0:
            self._hub.remove(channel.relay.fileno())
