"""The half of a channel that declares queues and exchanges, and publishes.

There are three kinds of queue. A *reply queue*, of remote control or of ``rpc://``, is a buffer in
the relay of the process that declared it. A queue that is bound to a fanout exchange or to Celery's
events is a *subscription*, which exists only while it is consumed, as on Redis. Every other queue
is an Ottla queue, whatever its flags are.
"""

import fnmatch
import re
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import Any, Final
from uuid import uuid4

from kombu.exceptions import ChannelError
from kombu.exceptions import ConnectionError as BrokerConnectionError
from kombu.transport import virtual
from kombu.transport.base import to_rabbitmq_queue_arguments
from kombu.transport.virtual.base import UNDELIVERABLE_FMT, UndeliverableWarning

from ottla.celery._internal import control, envelopes, names, origins, requests, rpc, worker_hooks
from ottla.celery._internal.names import Stream
from ottla.celery._internal.options import warn_once
from ottla.celery.publisher import Publisher
from ottla.client.admin.queue_creation import DENIED
from ottla.client.admin.topic_creation import MissingTopicError
from ottla.model.errors import InvalidRequestError
from ottla.model.replacing import replace

_KNOWN_NAMES_MAX: Final = 10_000
"""Of generated queue names. A worker sees one for each thread that sends it ``rpc://`` tasks."""

_FORBIDDEN: Final = (*DENIED, MissingTopicError)

Message = dict[str, Any]


class Declared:
    """kombu's result of a declaration. It counts when asked, because senders may not be allowed."""

    def __init__(self, channel: RoutingChannel, queue: str, *, is_passive: bool) -> None:
        self.queue = queue
        self._publisher = channel.publisher
        self._is_ordinary = not channel.reply_address(queue) and not channel.subscription(queue)
        if is_passive:
            self.message_count = channel._size(queue)  # noqa: SLF001

    @cached_property
    def message_count(self) -> int:
        """The messages that wait."""
        return int(
            self._is_ordinary and self._publisher.perform(requests.CountMessages(self.queue))
        )

    @cached_property
    def consumer_count(self) -> int:
        """The channels that consume the queue."""
        request = requests.CountConsumers(self.queue)
        return int(self._is_ordinary and self._publisher.perform(request))

    def __len__(self) -> int:
        return 3

    def __getitem__(self, index: int) -> Any:
        return getattr(self, ("queue", "message_count", "consumer_count")[index])


class PublishBatch:
    """The session of kombu's ``Producer.batch``: messages share one wait for the brokers."""

    def __init__(self, channel: RoutingChannel, max_size: int) -> None:
        self.channel = channel
        self._max_size = max_size
        self._messages: list[requests.Outgoing] = []

    def publish(self, message: Message, exchange: str, routing_key: str, **_: Any) -> None:
        """Add a message, and send the batch if it is full."""
        self._messages += self.channel.route(message, exchange, routing_key)
        if len(self._messages) >= self._max_size:
            self.flush()

    def flush(self) -> None:
        """Return when the added messages are replicated."""
        messages, self._messages = self._messages, []
        if messages:
            self.channel.publisher.perform(requests.Publish(messages))

    def discard(self) -> None:
        """Forget the messages that are not sent."""
        self._messages.clear()

    close = discard


class RoutingChannel(virtual.Channel):
    """See above."""

    supports_fanout = True
    fanout_patterns = True
    from_transport_options = (*virtual.Channel.from_transport_options, "fanout_patterns")

    def __init__(self, connection: Any, **options: Any) -> None:
        super().__init__(connection, **options)
        self.publisher: Publisher = connection.publisher

    @property
    def state(self) -> virtual.BrokerState:
        """If a declaration has reconnected, kombu publishes on the old channel, and must retry."""
        if self.connection is None:
            raise BrokerConnectionError("the channel is closed; open another one")
        return self.connection.state

    # --- Kinds of queues and exchanges ----------------------------------------------------------

    def reply_address(self, queue: str) -> tuple[Stream, str] | None:
        """Return the stream and the key of a reply queue."""
        if names.is_for_mailbox_replies(queue):
            routing_key, _, exchange = queue.partition(".")
            return "replies", f"{exchange}/{routing_key}"
        if not names.is_generated(queue):
            return None
        is_reply_queue = self.publisher.is_reply_queue.get(queue)
        if is_reply_queue is None:
            is_reply_queue = not self.publisher.perform(requests.Exists(queue))
            self._remember(queue, is_reply_queue=is_reply_queue)
        return ("results", queue) if is_reply_queue else None

    def subscription(self, queue: str) -> tuple[Stream, str] | None:
        """Return the stream of a subscription, and an expression for the keys of its messages."""
        patterns: dict[Stream, list[str]] = {}
        for exchange, routing_key, _ in self._own_bindings(queue):
            if stream := self._stream_of(exchange):
                glob = routing_key.replace("#", "*") if self.fanout_patterns else ""
                pattern = re.escape(f"{exchange}/") + fnmatch.translate(glob or "*")
                patterns.setdefault(stream, []).append(pattern)
        return next(((stream, "|".join(its)) for stream, its in patterns.items()), None)

    @contextmanager
    def optional_for_workers(self, stream: Stream) -> Iterator[None]:
        """Let a worker run without the permissions for remote control and events."""
        try:
            yield
        except _FORBIDDEN as error:
            if stream in {"results", "broadcast"} or not worker_hooks.is_worker():
                raise
            feature = "events" if stream == "events" else "remote control"
            warn_once(
                f"this worker runs without {feature} ({error}); grant create, read and write on "
                f"topic {self.publisher.layout.shared_topic(stream)}"
            )

    def _own_bindings(self, queue: str) -> list[tuple[str, str, Any]]:
        return list(self.state.queue_bindings(queue)) if queue in self.state.queue_index else []

    def _stream_of(self, exchange: str) -> Stream | None:
        """Return the stream of an exchange that this connection has declared, if it broadcasts."""
        declared = self.state.exchanges.get(exchange)
        if declared is None:
            return None
        if "stream" not in declared:
            declared["stream"] = None
            if declared["type"] != "direct" and worker_hooks.is_event_exchange(exchange):
                declared["stream"] = "events"
            elif declared["type"] == "fanout":
                declared["stream"] = "control" if exchange.endswith(".pidbox") else "broadcast"
        stream: Stream | None = declared["stream"]
        return stream

    def _remember(self, queue: str, *, is_reply_queue: bool) -> None:
        known = self.publisher.is_reply_queue
        if len(known) >= _KNOWN_NAMES_MAX:
            known.clear()
        known[queue] = is_reply_queue

    # --- Exchanges and bindings -----------------------------------------------------------------

    def exchange_declare(
        self,
        exchange: str | None = None,
        type: str = "direct",  # noqa: A002 -- kombu's signature
        *flags: Any,
        **options: Any,
    ) -> None:
        if (type or "direct") not in self.exchange_types:
            raise InvalidRequestError(
                f"exchange {exchange!r} is of type {type}, which the Ottla transport does not "
                "support; specify direct, topic or fanout"
            )
        super().exchange_declare(exchange, type, *flags, **options)

    def exchange_delete(self, exchange: str, if_unused: bool = False, **_: Any) -> None:  # noqa: FBT001, FBT002
        bindings = self._bindings(exchange)
        if not (if_unused and bindings):
            for _exchange, routing_key, queue, _kind in bindings:
                self.queue_unbind(queue, exchange, routing_key)
            self.state.exchanges.pop(exchange, None)

    def queue_bind(
        self,
        queue: str,
        exchange: str | None = None,
        routing_key: str = "",
        arguments: Any = None,
        **_: Any,
    ) -> None:
        exchange, routing_key = exchange or "amq.direct", routing_key or ""
        if self.state.has_binding(queue, exchange, routing_key):
            return
        kind, stream = self.typeof(exchange).type, self._stream_of(exchange)
        if self.publisher.is_reply_queue.get(queue):  # its senders do not use an exchange
            self.publisher.perform(requests.CloseReplies("results", queue))
            self._remember(queue, is_reply_queue=False)
            if stream is None:
                self.publisher.perform(requests.Exists(queue, creates=True))
        if stream == "broadcast":  # only the type, which a sender may not have declared
            self._store(requests.Bind(exchange, "", "", kind))
        elif stream is None and not names.is_for_mailbox_replies(exchange):
            self._store(requests.Bind(exchange, routing_key, queue, kind))
        self.state.binding_declare(queue, exchange, routing_key, arguments)

    def queue_unbind(
        self, queue: str, exchange: str | None = None, routing_key: str = "", *_: Any, **__: Any
    ) -> None:
        exchange, routing_key = exchange or "amq.direct", routing_key or ""
        if not queue or self._stream_of(exchange) is None:
            self.publisher.perform(requests.Bind(exchange, routing_key, queue, None))
        self.state.binding_delete(queue, exchange, routing_key)

    def get_table(self, exchange: str) -> list[tuple[str, str | None, str]]:
        return [
            self.exchange_types[kind].prepare_bind(queue, exchange, routing_key, None)
            for _, routing_key, queue, kind in self._bindings(exchange)
            if queue
        ]

    def list_bindings(self) -> list[tuple[str, str, str]]:
        return [(queue, exchange, key) for exchange, key, queue, _ in self._bindings(None) if queue]

    def get_bindings(self) -> list[dict[str, str]]:
        fields = ("destination", "source", "routing_key")
        return [dict(zip(fields, binding, strict=True)) for binding in self.list_bindings()]

    def _store(self, binding: requests.Bind) -> None:
        """A worker goes on if the disk is full, because it may be what frees the disk."""
        try:
            error = self.publisher.perform(replace(binding, is_optional=worker_hooks.is_worker()))
            if error is None:
                return
            remedy = "if they are new, restart this worker when the disk has space"
        except _FORBIDDEN as denial:
            topic = self.publisher.layout.shared_topic("bindings")
            error, remedy = denial, f"grant create, read and write on topic {topic}"
        self.connection.lacks_stored_bindings = True
        if not binding.exchange == binding.routing_key == binding.queue:  # Celery's default
            warn_once(
                f"the bindings of exchange {binding.exchange} apply only to this connection "
                f"({error}); {remedy}"
            )

    def _bindings(self, exchange: str | None) -> list[tuple[str, str, str, str]]:
        """Return exchange, routing key, queue and type. Without permission, only our own."""
        found: set[tuple[str, str, str, str]] = set()
        adds_own = self.connection.lacks_stored_bindings
        try:
            found.update(map(tuple, self.publisher.perform(requests.ListBindings(exchange))))
        except _FORBIDDEN:
            adds_own = True
        for queue, name, routing_key in self.state.bindings if adds_own else ():
            if exchange in {None, name}:
                found.add((name, routing_key, queue, self.typeof(name).type))
        return sorted(each for each in found if each[3] in self.exchange_types)

    # --- Queues ---------------------------------------------------------------------------------

    def prepare_queue_arguments(self, arguments: Message, **options: Any) -> Any:
        return to_rabbitmq_queue_arguments(arguments, **options)

    def queue_declare(
        self,
        queue: str | None = None,
        passive: bool = False,  # noqa: FBT001, FBT002 -- kombu's signature
        **options: Any,
    ) -> Declared:
        queue = queue or f"amq.gen-{uuid4()}"
        if not passive:
            self._new_queue(queue, **options)
        elif not self._has_queue(queue):
            host = self.connection.client.virtual_host or "/"
            text = f"NOT_FOUND - no queue {queue!r} in vhost {host!r} that this user may describe"
            raise ChannelError(text, (50, 10), "Channel.queue_declare", "404")
        return Declared(self, queue, is_passive=passive)

    def queue_delete(
        self,
        queue: str,
        if_unused: bool = False,  # noqa: FBT001, FBT002 -- kombu's signature
        if_empty: bool = False,  # noqa: FBT001, FBT002
        **_: Any,
    ) -> int | None:
        declared = Declared(self, queue, is_passive=if_empty)
        if (if_empty and declared.message_count) or (if_unused and declared.consumer_count):
            return None
        return self._delete(queue)

    def _new_queue(self, queue: str, **options: Any) -> None:
        """An Ottla queue is created when it is first used."""
        is_temporary = bool(options.get("auto_delete") or options.get("exclusive"))
        if names.is_generated(queue) and not self._own_bindings(queue):
            self._remember(queue, is_reply_queue=is_temporary)
            if not is_temporary:  # so that senders do not take it for a reply queue
                self.publisher.perform(requests.Exists(queue, creates=True))
        if address := self.reply_address(queue):
            is_for_control = address[0] == "replies"
            failing = (
                control.declaring_replies() if is_for_control else rpc.deferring_failure(queue)
            )
            with self.optional_for_workers(address[0]), failing:
                self.publisher.perform(requests.OpenReplies(*address))
            return
        self.connection.declared_queues.add(queue)
        if not is_temporary:
            for name in (options.get("arguments") or {}).keys() - {"x-max-priority"}:
                warn_once(f"the argument {name} of queue {queue} has no effect on Ottla; remove it")

    def _has_queue(self, queue: str, **_: Any) -> bool:
        if queue in self.connection.declared_queues or self.publisher.is_reply_queue.get(queue):
            return True
        return bool(self.publisher.perform(requests.Exists(queue)))

    def _size(self, queue: str) -> int:
        address = self.reply_address(queue)
        request = requests.OpenReplies(*address) if address else requests.CountMessages(queue)
        return int(self.publisher.perform(request))

    def _purge(self, queue: str) -> int:
        if address := self.reply_address(queue):
            count = 0
            while self.publisher.perform(requests.TakeReply(*address)) is not None:
                count += 1
            return count
        return int(not self.subscription(queue) and self.publisher.perform(requests.Purge(queue)))

    def _delete(self, queue: str, *_: Any, **__: Any) -> int:
        """An Ottla queue is emptied and unbound. It keeps its settings and its dead letters."""
        if address := self.reply_address(queue):
            count = int(self.publisher.perform(requests.CloseReplies(*address)))
        else:
            count = self._purge(queue)
            for exchange, key, bound, _kind in (
                [] if self.subscription(queue) else self._bindings(None)
            ):
                if bound == queue:
                    self.queue_unbind(queue, exchange, key)
        self.state.queue_bindings_delete(queue)
        self.connection.declared_queues.discard(queue)
        return count

    # --- Publishing -----------------------------------------------------------------------------

    def basic_publish(
        self,
        message: Message,
        exchange: str,
        routing_key: str,
        **options: Any,  # noqa: ARG002
    ) -> None:
        is_hello = str(message["body"]).startswith('{"method": "hello"') if exchange else False
        match self.route(message, exchange, routing_key):
            case [requests.ToStream("events" | "replies") as transient]:
                self.publisher.perform(requests.Post(transient))  # the worker's loop must not wait
            case [requests.ToStream("control") as command] if is_hello:
                with self.optional_for_workers("control"):
                    self.publisher.perform(requests.Publish([command], is_optional=True))
            case [requests.ToStream("control") as command]:
                control.send(self.publisher, command, self.connection.client.transport_options)
            case [_, *_] as messages:
                self.publisher.perform(requests.Publish(messages))

    def create_publish_batch(self, max_size: int) -> PublishBatch:
        return PublishBatch(self, max_size)

    def route(self, message: Message, exchange: str, routing_key: str) -> list[requests.Outgoing]:
        """Complete a message, declare its reply queue, and return a record per destination."""
        origin = origins.continued_by(message)
        if origin and self.publisher.perform(requests.IsErased(origin)):
            return []  # It would bring the erased job's arguments or result back.
        if reply_queue := rpc.reply_queue_of(message):
            reply_queue(self).declare()
        elif name := rpc.deferred_queue_of(message):
            self.publisher.perform(requests.OpenReplies("results", name))
        self._inplace_augment_message(message, exchange, routing_key)
        if not exchange:
            return [self._to_queue(routing_key, message)]
        stream = "replies" if names.is_for_mailbox_replies(exchange) else self._stream_of(exchange)
        if stream is None:
            bindings = self._bindings(exchange)
            queues = self._matching(bindings, routing_key)
            if queues or not any(kind == "fanout" for *_, kind in bindings):
                queues = queues or self._fallback(message, exchange, routing_key)
                return [self._to_queue(queue, message) for queue in queues]
        key = f"{exchange}/{routing_key or ''}"
        return [_to_stream(stream or "broadcast", key, message)]

    def _next_delivery_tag(self) -> str:
        """The receiving channel assigns the tag. kombu's UUID would cost a system call."""
        return ""

    def _put(self, queue: str, message: Message, **_: Any) -> None:
        self.publisher.perform(requests.Publish([self._to_queue(queue, message)]))

    def _put_fanout(self, exchange: str, message: Message, routing_key: str, **_: Any) -> None:
        stream, key = self._stream_of(exchange) or "broadcast", f"{exchange}/{routing_key or ''}"
        self.publisher.perform(requests.Publish([_to_stream(stream, key, message)]))

    def _to_queue(self, queue: str, message: Message) -> requests.Outgoing:
        if "task" not in message["headers"] and (address := self.reply_address(queue)):
            return _to_stream(*address, message)
        record = envelopes.to_queue(self.publisher.layout, queue, message)
        origins.note_sent(message, self.publisher.layout, record)
        return record

    def _matching(self, bindings: list[tuple[str, str, str, str]], routing_key: str) -> list[str]:
        found: set[str] = set()
        for exchange, key, queue, kind in bindings:
            if kind != "fanout":
                table = [self.exchange_types[kind].prepare_bind(queue, exchange, key, None)]
                found |= self.exchange_types[kind].lookup(table, exchange, routing_key or "", None)
        return sorted(found)

    def _fallback(self, message: Message, exchange: str, routing_key: str) -> list[str]:
        if self.deadletter_queue:
            text = UNDELIVERABLE_FMT.format(exchange=exchange, routing_key=routing_key)
            warnings.warn(UndeliverableWarning(text), stacklevel=1)
            return [self.deadletter_queue]
        if "task" in message["headers"]:
            raise InvalidRequestError(
                f"no queue is bound to exchange {exchange!r} with routing key {routing_key!r}, so "
                "the task would be lost; specify the task's queue, or start its worker first"
            )
        return []


def _to_stream(stream: names.Stream, key: str, message: Message) -> requests.ToStream:
    sources = () if stream in {"control", "broadcast"} else origins.reported_by(message)
    return requests.ToStream(stream, key, envelopes.encode(message), sources)
