"""The kombu transport. This module consumes; its channel's base class declares and publishes.

| kombu                       | Ottla                                                    |
| --------------------------- | -------------------------------------------------------- |
| publish                     | a record with kombu's JSON envelope; scheduled if an ETA |
| ack                         | accept; without ``acks_late``, when the task has ended   |
| reject with requeue         | release: retried after the back-off, as a failed attempt |
| reject without requeue      | a dead letter                                            |
| close or recover            | unacked messages are returned without using an attempt   |

A channel reads all that its relay has sent before each delivery, so that a task whose lock was lost
while earlier tasks ran is not started.
"""

import itertools
import logging
import selectors
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from queue import Empty
from typing import Any, Final, Literal, NamedTuple

from kombu.exceptions import ConnectionError as BrokerConnectionError
from kombu.transport import virtual
from kombu.utils.json import loads

from ottla import __version__
from ottla.celery import frames
from ottla.celery._internal import envelopes, origins, requests
from ottla.celery._internal.routing import RoutingChannel
from ottla.celery.publisher import DEFAULT_PORT, Publisher
from ottla.celery.relay_process import RelayLink, RelayProcess
from ottla.client.worker.prefetch import JOBS_MAX
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.wording import why_invalid

_log = logging.getLogger(__name__)

_UNLIMITED_PREFETCH: Final = JOBS_MAX
"""What a prefetch count of 0 means, so that one worker does not lock a whole queue."""

_PENDING_MAX: Final = 10_000
"""A channel reads no further ahead than this many messages."""

_SELECT_MAX_S: Final = 1
"""Another greenlet may give the connection its first consumer while one waits for messages."""

_Outcome = Literal["accept", "release", "reject", "return"]


class _Subscriber(NamedTuple):
    consumer_tag: str
    callback: Callable[[virtual.Message], None]
    no_ack: bool


class _QoS(virtual.QoS):
    """kombu's view of a channel's unsettled messages. The relay enforces the prefetch count."""

    restore_at_shutdown = False  # the channel returns them when it closes

    def ack(self, delivery_tag: int) -> None:
        self.channel.basic_ack(delivery_tag)

    def reject(self, delivery_tag: int, requeue: bool = False) -> None:  # noqa: FBT001, FBT002
        self.channel.basic_reject(delivery_tag, requeue)

    def restore_visible(self, *_: Any, **__: Any) -> None:
        """No message is ever overdue: the brokers restore those of a dead consumer at once."""

    def forget(self, delivery_tag: int) -> None:
        self._delivered.pop(delivery_tag, None)


class OttlaChannel(RoutingChannel):
    """Its first consumer opens a socket to the process's relay."""

    QoS = _QoS

    def __init__(self, connection: Transport, **options: Any) -> None:
        super().__init__(connection, **options)
        self.relay: RelayLink | None = None
        self._subscribers: dict[str, list[_Subscriber]] = {}
        self._prefetch = _UNLIMITED_PREFETCH
        self._sent_prefetch: int | None = None
        self.count_idle: Callable[[], int] | None = None
        """With ``worker_disable_prefetch``: how many more tasks can start."""
        self._pending: deque[frames.Task | frames.Broadcast | frames.Notice] = deque()
        self._got: frames.Got | None = None
        self._failures: dict[int, tuple[str, str]] = {}
        self._tasks: dict[int, Callable[[], bool] | None] = {}
        """Unsettled tasks by tag, each with the function that withdraws it from Celery."""
        self._replies: dict[int, requests.ToStream] = {}
        """Unsettled replies by tag. The tags of replies and broadcasts are negative."""
        self._own_tags = itertools.count(-1, -1)

    # --- Consumers ------------------------------------------------------------------------------

    def basic_qos(
        self,
        prefetch_size: int = 0,
        prefetch_count: int = 0,
        apply_global: bool = False,  # noqa: FBT001, FBT002 -- kombu's signature
    ) -> None:
        if prefetch_size:
            raise InvalidRequestError(
                f"prefetch_size is {prefetch_size}, but the Ottla transport limits only the number "
                "of messages; specify prefetch_count"
            )
        super().basic_qos(prefetch_size, prefetch_count, apply_global)
        self._prefetch = prefetch_count or _UNLIMITED_PREFETCH
        self.update_prefetch()

    def update_prefetch(self) -> None:
        """Tell the relay how many unsettled tasks the channel takes, if that has changed."""
        count = self._prefetch
        if self.count_idle is not None:
            count = max(0, min(count, len(self._tasks) + self.count_idle()))
        if self.relay is not None and count != self._sent_prefetch:
            self._sent_prefetch = count
            self.relay.send(frames.Prefetch(count))

    def basic_consume(
        self,
        queue: str,
        no_ack: bool,  # noqa: FBT001 -- kombu's signature
        callback: Callable[[virtual.Message], None],
        consumer_tag: str,
        **_: Any,
    ) -> None:
        publisher, link = self.publisher, self._link()
        options = publisher.encoded_options
        if address := self.reply_address(queue):
            with self.optional_for_workers(address[0]):
                publisher.perform(requests.OpenReplies(*address))
                link.send(frames.Listen(options, queue, *address))
        elif subscription := self.subscription(queue):
            stream, pattern = subscription
            with self.optional_for_workers(stream):
                offset = publisher.perform(requests.FindEnd(stream))
                link.send(frames.Subscribe(options, queue, stream, offset, pattern))
        else:
            creates_queue = publisher.settings.allow_auto_create_topics
            link.send(frames.Consume(queue, publisher.relay_options(), creates_queue))
        others = [it for it in self._subscribers.get(queue, ()) if it.consumer_tag != consumer_tag]
        self._subscribers[queue] = [*others, _Subscriber(consumer_tag, callback, no_ack)]

    def basic_cancel(self, consumer_tag: str) -> None:
        for queue, subscribers in list(self._subscribers.items()):
            subscribers[:] = [each for each in subscribers if each.consumer_tag != consumer_tag]
            if not subscribers:
                del self._subscribers[queue]
                self._send(frames.Cancel(queue))

    def basic_get(self, queue: str, no_ack: bool = False, **_: Any) -> virtual.Message | None:  # noqa: FBT001, FBT002
        if self.subscription(queue):
            raise InvalidRequestError(
                f"queue {queue!r} is bound to a fanout exchange, so it has messages only while it "
                "is consumed; use a consumer"
            )
        message = None
        while message is None:
            if address := self.reply_address(queue):
                if (value := self.publisher.perform(requests.TakeReply(*address))) is None:
                    return None
                message = self._reply(queue, requests.ToStream(*address, value))
            elif (task := self._get_task(queue)) is None:
                return None
            else:
                message = self._message(queue, task.value, task.tag, task.attempt, task.origin)
        if no_ack:
            self.basic_ack(message.delivery_tag)
        return message

    def _get(self, queue: str, timeout: float | None = None) -> Any:  # noqa: ARG002
        if (message := self.basic_get(queue, no_ack=True)) is None:
            raise Empty
        return message.serializable()

    def drain_events(self, timeout: float | None = None, callback: Any = None) -> None:  # noqa: ARG002
        self.connection.drain_events(self.connection, timeout)

    def close(self) -> None:
        try:
            if self.relay is not None:
                self.connection.unwatch(self)
                relay, self.relay = self.relay, None
                relay.close()
            self._subscribers.clear()
            self._pending.clear()
            while self._tasks:
                self.qos.forget(self._tasks.popitem()[0])
            if RelayProcess.is_shared():  # and not a child that has inherited the channel
                self.basic_recover(requeue=True)
        finally:
            super().close()

    # --- Acknowledgements -----------------------------------------------------------------------

    def basic_ack(self, delivery_tag: int, multiple: bool = False) -> None:  # noqa: FBT001, FBT002
        if multiple:
            held = list(self._tasks if delivery_tag > 0 else self._replies)
            for tag in (tag for tag in held if abs(tag) < abs(delivery_tag)):
                self._settle(tag, "accept")
        self._settle(delivery_tag, "accept")

    def basic_reject(self, delivery_tag: int, requeue: bool = False) -> None:  # noqa: FBT001, FBT002
        if requeue:
            self._settle(delivery_tag, "release", "Celery requeued the task")
        else:
            self._settle(delivery_tag, "reject", "Celery rejected the task")

    def basic_recover(self, requeue: bool = False) -> None:  # noqa: FBT001, FBT002
        if not requeue:
            super().basic_recover(requeue)  # raises, as on Redis
        for tag in [*self._tasks, *reversed(self._replies)]:
            self._settle(tag, "return")

    def allow_withdrawal(self, delivery_tag: int, withdraw: Callable[[], bool]) -> None:
        """Call a function if a task loses its lock. It returns whether it kept the task back."""
        if delivery_tag in self._tasks:
            self._tasks[delivery_tag] = withdraw

    def note_failure(self, delivery_tag: int, reason: str, traceback: str) -> None:
        """Keep a task's exception, in case Celery rejects or requeues the task because of it."""
        if delivery_tag in self._tasks:
            self._failures[delivery_tag] = reason, traceback

    def reject_with(self, delivery_tag: int, reason: str) -> None:
        """Make a task a dead letter. Celery's own acknowledgement then has no effect."""
        self._settle(delivery_tag, "reject", reason.encode(errors="backslashreplace").decode())

    def start_run(self, delivery_tag: int, run_id: int) -> None:
        """Keep a task's job beyond its acknowledgement. Any thread may call this."""
        with suppress(BrokerConnectionError):
            self._send(frames.RunStarted(delivery_tag, run_id))

    def end_run(self, run_id: int, *, is_lost: bool) -> None:
        """Tell the relay that such a task has ended. It may have outlasted the channel."""
        with suppress(BrokerConnectionError):
            if link := self.relay or (RelayProcess.is_shared() and RelayProcess.shared()):
                link.send(frames.RunEnded(run_id, is_lost))

    def _restore(self, message: virtual.Message) -> None:
        self._settle(message.delivery_tag, "return")

    def _settle(self, tag: int, outcome: _Outcome, reason: str = "") -> None:
        self.qos.forget(tag)
        if tag > 0:
            self._tasks.pop(tag, None)
            self.update_prefetch()
            self._send(frames.Settle(tag, outcome, *self._failures.pop(tag, (reason, ""))))
        elif (reply := self._replies.pop(tag, None)) and outcome in {"release", "return"}:
            self.publisher.perform(requests.ReturnReply(reply))

    # --- Receiving ------------------------------------------------------------------------------

    def deliver(self) -> bool:
        """Pass the messages that have arrived to their consumers; return whether there were any."""
        has_delivered = self.deliver_one()
        for _ in range(len(self._pending)):  # and no more, so that the event loop gets its turn
            has_delivered |= self.deliver_one()
        if not self.closed:
            self.connection.wake(self)
        return has_delivered

    def deliver_one(self) -> bool:
        """Pass one message to its consumer, if one has arrived."""
        self._resume_after_fork()
        if self.relay is not None and len(self._pending) < _PENDING_MAX:
            self._read(self.relay)
        while self._pending:
            frame = self._pending.popleft()
            if not (subscribers := self._subscribers.get(frame.queue)):
                if isinstance(frame, frames.Task):
                    self._settle(frame.tag, "return")
            elif (message := self._message_of(frame)) is not None:
                subscribers.append(subscriber := subscribers.pop(0))
                if subscriber.no_ack:
                    self.basic_ack(message.delivery_tag)
                subscriber.callback(message)
                return True
        return False

    @property
    def has_pending(self) -> bool:
        """Whether messages were read from the relay, and are not yet delivered."""
        return bool(self._pending)

    def _read(self, link: RelayLink, *, waits: bool = False) -> None:
        for frame in link.receive(waits=waits):
            match frame:
                case frames.Task() | frames.Broadcast() | frames.Notice():
                    self._pending.append(frame)
                case frames.Got():
                    self._got = frame
                case frames.Lost(tag):
                    self._withdraw(tag)
                case frames.Log(level, text):
                    _log.log(level, "%s", text)
                case frames.Failed(text, is_transient):
                    raise BrokerConnectionError(text) if is_transient else OttlaError(text)

    def _withdraw(self, tag: int) -> None:
        unseen = (each for each in self._pending if isinstance(each, frames.Task))
        if task := next((each for each in unseen if each.tag == tag), None):
            self._pending.remove(task)
        elif not ((withdraw := self._tasks.get(tag)) and withdraw()):
            return
        _log.info("a prefetched task lost its lock, so it is left to the next delivery")
        self._settle(tag, "return")

    def _get_task(self, queue: str) -> frames.Task | None:
        link = self._link()
        link.send(frames.Get(self.publisher.encoded_options, queue))
        while self._got is None:
            self._read(link, waits=True)
        task, self._got = self._got.task, None
        self.connection.wake(self)
        return task

    def _message_of(self, frame: frames.Task | frames.Broadcast | frames.Notice) -> Any:
        if isinstance(frame, frames.Task):
            return self._message(frame.queue, frame.value, frame.tag, frame.attempt, frame.origin)
        if isinstance(frame, frames.Broadcast):
            return self._message(frame.queue, frame.value, next(self._own_tags))
        if (address := self.reply_address(frame.queue)) is None:
            return None
        value = self.publisher.perform(requests.TakeReply(*address))
        self._send(frames.Listen(self.publisher.encoded_options, frame.queue, *address))
        return value and self._reply(frame.queue, requests.ToStream(*address, value))

    def _reply(self, queue: str, reply: requests.ToStream) -> Any:
        tag = next(self._own_tags)
        self._replies[tag] = reply
        return self._message(queue, reply.value, tag)

    def _message(
        self, queue: str, value: bytes, tag: int, attempt: int = 1, origin: bytes = b""
    ) -> Any:
        """Return kombu's message, or ``None`` after rejecting a record that is not one."""
        try:
            envelope = loads(value)
            envelopes.end_wait(envelope)
            envelope["properties"]["delivery_tag"] = tag
            envelope["properties"]["delivery_info"]["redelivered"] = attempt > 1
            if origin:
                origins.attach(envelope, origin)
            message = self.Message(envelope, channel=self)
        except (ValueError, TypeError, LookupError, AttributeError, RecursionError) as error:
            cause = f"it has no {error}" if isinstance(error, KeyError) else why_invalid(error)
            reason = f"the record is not a kombu message: {cause}"
            fate = "has a new dead letter" if tag > 0 else "skipped a record"
            _log.warning("queue %s %s: %s", queue, fate, reason)
            self._settle(tag, "reject", reason)
            return None
        self.qos.append(message, tag)
        if tag > 0:
            self._tasks[tag] = None
        return message

    def _resume_after_fork(self) -> None:
        """A web server's child may inherit the consumer of ``rpc://``, but not its relay."""
        if self.relay is None or self.relay.fileno() >= 0:
            return
        inherited, self._subscribers, self.relay = self._subscribers, {}, None
        for held in (self._pending, self._tasks, self._replies):
            held.clear()
        self._link()
        for queue, subscribers in inherited.items():
            for each in subscribers:
                self.basic_consume(queue, each.no_ack, each.callback, each.consumer_tag)

    def _link(self) -> RelayLink:
        """Return the socket. An idle channel, as in a pool, survives the end of a relay."""
        self._resume_after_fork()
        process, is_idle = RelayProcess.shared(), not self._subscribers and not self._tasks
        if self.relay is not None and is_idle and not process.serves(self.relay):
            self.connection.unwatch(self)
            self.relay.abandon()
            self.relay = None
            self._pending.clear()
        if self.relay is None:
            self.relay = process.link()
            self.connection.watch(self)
            self._sent_prefetch = None
            self.update_prefetch()
        return self.relay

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
    implements = virtual.Transport.implements.extend(
        asynchronous=True,
        batch_publish=True,
        exchange_type=frozenset({"direct", "topic", "fanout"}),
    )

    def __init__(self, client: Any, **options: Any) -> None:
        super().__init__(client, **options)
        self.declared_queues: set[str] = set()
        self.lacks_stored_bindings = False
        """Whether this connection was not allowed to write a binding to the cluster."""
        self._hub: Any = None
        self._turn = 0

    @cached_property
    def publisher(self) -> Publisher:
        """The process's publisher for this connection's settings."""
        return Publisher.of(self.client)

    @property
    def default_connection_params(self) -> dict[str, Any]:
        return {"port": self.default_port}  # and no host, which would override the profile's

    def driver_version(self) -> str:
        return __version__

    def establish_connection(self) -> Any:
        self.publisher.connect()
        return super().establish_connection()

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:  # noqa: ARG002
        """Deliver one message, or raise :exc:`TimeoutError` after ``timeout`` seconds."""
        deadline_s = None if timeout is None else time.monotonic() + timeout
        while True:
            channels = [channel for channel in self.channels if channel.relay is not None]
            for _ in channels:
                self._turn += 1
                if channels[self._turn % len(channels)].deliver_one():
                    return
            left_s = _SELECT_MAX_S if deadline_s is None else deadline_s - time.monotonic()
            if left_s <= 0:
                raise TimeoutError
            with selectors.DefaultSelector() as selector:
                for channel in channels:
                    selector.register(channel.relay, selectors.EVENT_READ)
                selector.select(min(left_s, _SELECT_MAX_S))

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:  # noqa: ARG002
        self._hub = loop
        for channel in self.channels:
            self.watch(channel)

    def unregister_from_event_loop(self, connection: Any, loop: Any) -> None:  # noqa: ARG002
        for channel in self.channels:
            self.unwatch(channel)
        self._hub = None

    def watch(self, channel: OttlaChannel) -> None:
        """Have Celery's event loop, if there is one, deliver the channel's messages."""
        if self._hub is not None and channel.relay is not None:
            self._hub.add_reader(channel.relay.fileno(), channel.deliver)
            self.wake(channel)

    def wake(self, channel: OttlaChannel) -> None:
        """Make the channel's socket readable if the event loop has messages to deliver."""
        if self._hub is not None and channel.relay is not None and channel.has_pending:
            channel.relay.send(frames.Wake())

    def unwatch(self, channel: OttlaChannel) -> None:
        """End what :meth:`watch` began."""
        if self._hub is not None and channel.relay is not None and channel.relay.fileno() >= 0:
            self._hub.remove(channel.relay.fileno())
