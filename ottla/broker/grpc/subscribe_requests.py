"""Divides the messages of a ``Subscribe`` call among the subscriptions of its topics.

With ``topics``, a position is ``TOPIC=POSITION`` for each of them, separated by commas.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from ottla.cluster.api.access import CLIENT_ID
from ottla.cluster.api.subscribe import (
    Acknowledgements,
    FromOffsets,
    FromTime,
    Start,
    SubscribeRequest,
    Subscription,
    check_ack_id_count,
)
from ottla.common.record.subscription_ids import subscription_of
from ottla.model.errors import InvalidRequestError
from ottla.v1 import pubsub_pb2 as pb

TOPICS_MAX: Final = 100
"""Topics of one call. Each response has the positions of all."""

HEARTBEAT_MIN_MS: Final = 1_000
"""So that the heartbeats of all subscriptions leave a broker time for their records."""


def requests_in(message: pb.SubscribeRequest) -> list[SubscribeRequest]:
    """Return what the first message asks for, by topic."""
    _check(message)
    start: Start | FromTime | FromOffsets = Start.LATEST if message.latest else Start.EARLIEST
    if message.HasField("timestamp_ms"):
        start = FromTime(message.timestamp_ms)
    elif message.HasField("offsets"):
        start = FromOffsets(dict(message.offsets.by_partition))
    positions = _positions(message) if message.topics else {message.topic: message.position}
    return [
        SubscribeRequest(
            topic=topic,
            group=message.group,
            queue=message.queue,
            start=start,
            position=positions.get(topic, ""),
            read_uncommitted=message.read_uncommitted,
            max_unacknowledged=message.max_unacknowledged,
            ack_timeout_ms=message.ack_timeout_ms,
            client_id=CLIENT_ID.get(),
        )
        for topic in dict.fromkeys(message.topics or [message.topic])
    ]


def _check(message: pb.SubscribeRequest) -> None:
    if message.topics and (message.topic or message.HasField("offsets")):
        raise InvalidRequestError("topics cannot be combined with topic or offsets; omit one")
    if len(message.topics) > TOPICS_MAX:
        raise InvalidRequestError(
            f"the request has {len(message.topics)} topics; use at most {TOPICS_MAX} in a stream"
        )
    if message.heartbeat_ms and message.heartbeat_ms < HEARTBEAT_MIN_MS:
        raise InvalidRequestError(
            f"heartbeat_ms is {message.heartbeat_ms}; use at least {HEARTBEAT_MIN_MS}, or 0"
        )


def _positions(message: pb.SubscribeRequest) -> dict[str, str]:
    parts = [each.partition("=") for each in message.position.split(",", TOPICS_MAX) if each]
    if not all(position for _, _, position in parts):
        raise InvalidRequestError(
            f"{message.position[:60]!r} is not the position of a subscription with topics; send "
            "the position of a response unchanged, or none"
        )
    return {topic: position for topic, _, position in parts}


def joined_positions(by_topic: Mapping[str, str]) -> str:
    """Return the position of a call with ``topics``."""
    return ",".join(f"{topic}={position}" for topic, position in by_topic.items())


def check_unchanged(message: pb.SubscribeRequest, first: pb.SubscribeRequest) -> None:
    """Raise if a later message asks for other records."""
    has_same_topics = message.topic in {"", first.topic} and message.topics in ([], first.topics)
    if not has_same_topics or message.group not in {"", first.group}:
        raise InvalidRequestError("a stream cannot change its topics or group; open another one")


def acknowledgements_by_subscription(
    message: pb.SubscribeRequest, by_id: Mapping[str, Subscription]
) -> dict[Subscription, Acknowledgements]:
    """Divide the ids. The first subscription reports those that belong to none."""
    lists = message.ack, message.retry, message.reject, message.give_back
    check_ack_id_count(sum(map(len, lists)))
    first = next(iter(by_id.values()))
    divided: defaultdict[Subscription, list[list[str]]] = defaultdict(lambda: [[], [], [], []])
    for kind, ack_ids in enumerate(lists):
        for ack_id in ack_ids:
            divided[by_id.get(subscription_of(ack_id), first)][kind].append(ack_id)
    return {
        subscription: Acknowledgements(
            accept=accept,
            retry=retry,
            reject=reject,
            give_back=give_back,
            retry_after_ms=message.retry_after_ms if message.HasField("retry_after_ms") else None,
            reason=message.reason,
            confirms=message.confirm,
        )
        for subscription, (accept, retry, reject, give_back) in divided.items()
    }
