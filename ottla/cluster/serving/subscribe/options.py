"""Checks what a client asks for, and fills in the defaults."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from ottla.cluster.api.subscribe import (
    Acknowledgements,
    FromOffsets,
    FromTime,
    SubscribeRequest,
    check_ack_id_count,
)
from ottla.common.record.subscription_ids import parse_ack_id, parse_group_position
from ottla.model.errors import InvalidGroupIdError, InvalidRequestError, InvalidTopicError
from ottla.model.limits import GROUP_STRING_BYTES_MAX, TOPIC_NAME_CHARACTERS_MAX
from ottla.model.replacing import replace
from ottla.model.share_delivery import CAUSE_CHARACTERS_MAX, RETRY_AFTER_MAX_MS, AcknowledgeType

UNACKNOWLEDGED_DEFAULT: Final = 1_000
"""Two full responses: the client works on one while the next is sent."""

QUEUE_UNACKNOWLEDGED_DEFAULT: Final = 10
"""Few, because the records that wait at a busy worker are not available to idle ones."""

UNACKNOWLEDGED_MAX: Final = 10_000
"""Bounds a subscription's ledger to about two megabytes."""

ACK_TIMEOUT_DEFAULT_MS: Final = 300_000
"""The default time to acknowledge, which equals ``max.poll.interval.ms`` of Kafka's consumers."""

ACK_TIMEOUT_MAX_MS: Final = 12 * 3_600_000
"""The longest time to acknowledge, which equals the longest lock of a share group."""

_CLIENT_ID_CHARACTERS_MAX: Final = 255
_OFFSET_MAX: Final = 2**63 - 1


def in_range(name: str, value: int, *, default: int, maximum: int) -> int:
    """Return a number, or its default for 0; raise :exc:`InvalidRequestError` outside its range."""
    if not 0 <= value <= maximum:
        raise InvalidRequestError(f"{name} is {value}; use 0 (which means {default}) to {maximum}")
    return value or default


def checked(request: SubscribeRequest) -> SubscribeRequest:
    """Return the request with its defaults, or raise a permanent error."""
    if not 0 < len(request.topic) <= TOPIC_NAME_CHARACTERS_MAX:
        raise InvalidTopicError(
            f"the topic name has {len(request.topic)} characters; specify a topic with 1 to "
            f"{TOPIC_NAME_CHARACTERS_MAX}"
        )
    group = request.group or (request.topic if request.queue else "")
    if len(group) > GROUP_STRING_BYTES_MAX // 4:
        raise InvalidGroupIdError(
            f"the group id has {len(group)} characters; use at most {GROUP_STRING_BYTES_MAX // 4}"
        )
    _check_start(request, group)
    return replace(
        request,
        group=group,
        client_id=request.client_id[:_CLIENT_ID_CHARACTERS_MAX],
        max_unacknowledged=in_range(
            "max_unacknowledged",
            request.max_unacknowledged,
            default=QUEUE_UNACKNOWLEDGED_DEFAULT if request.queue else UNACKNOWLEDGED_DEFAULT,
            maximum=UNACKNOWLEDGED_MAX,
        ),
        ack_timeout_ms=in_range(
            "ack_timeout_ms",
            request.ack_timeout_ms,
            default=ACK_TIMEOUT_DEFAULT_MS,
            maximum=ACK_TIMEOUT_MAX_MS,
        ),
    )


def _check_start(request: SubscribeRequest, group: str) -> None:
    start = request.start
    if isinstance(start, FromOffsets):
        if group:
            raise InvalidRequestError(
                "a subscription with a group cannot start at offsets; reset the group's offsets"
            )
        for partition, offset in start.offsets.items():
            if not 0 <= offset <= _OFFSET_MAX:
                raise InvalidRequestError(
                    f"{offset} is not a valid offset for partition {partition}; use 0 or more"
                )
    if isinstance(start, FromTime):
        if request.queue:
            raise InvalidRequestError("a queue cannot start at a time; reset the group's offsets")
        if not 0 <= start.timestamp_ms <= _OFFSET_MAX:
            raise InvalidRequestError(
                f"{start.timestamp_ms} is not a valid timestamp; use milliseconds since 1970"
            )
    if group and request.position and parse_group_position(request.position) is None:
        raise InvalidRequestError(
            f"{request.position[:60]!r} is not the position of a subscription with a group; send "
            "the position of a response unchanged, or none"
        )


class Outcome(NamedTuple):
    """What a client has decided about the records with consecutive numbers."""

    ack_id: str
    first_number: int
    end_number: int
    type: AcknowledgeType


def outcomes_by_subscription(acknowledgements: Acknowledgements) -> dict[str, list[Outcome]]:
    """Parse acknowledgement ids; raise :exc:`InvalidRequestError` if any is invalid."""
    by_type: dict[AcknowledgeType, Sequence[str]] = {
        AcknowledgeType.ACCEPT: acknowledgements.accept,
        AcknowledgeType.RELEASE: acknowledgements.retry,
        AcknowledgeType.REJECT: acknowledgements.reject,
        AcknowledgeType.RETURN: acknowledgements.give_back,
    }
    check_ack_id_count(sum(map(len, by_type.values())))
    if not 0 <= (acknowledgements.retry_after_ms or 0) <= RETRY_AFTER_MAX_MS:
        raise InvalidRequestError(
            f"retry_after_ms is {acknowledgements.retry_after_ms}; use 0 to {RETRY_AFTER_MAX_MS}"
        )
    outcomes: dict[str, list[Outcome]] = {}
    for outcome_type, ack_ids in by_type.items():
        for ack_id in filter(None, ack_ids):  # A response without records has an empty id.
            subscription_id, first_number, end_number = parse_ack_id(ack_id)
            outcome = Outcome(ack_id, first_number, end_number, outcome_type)
            outcomes.setdefault(subscription_id, []).append(outcome)
    return outcomes


def reason_of(acknowledgements: Acknowledgements) -> str:
    """Return as much of the reason as a dead letter states."""
    return acknowledgements.reason[:CAUSE_CHARACTERS_MAX]
