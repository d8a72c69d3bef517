"""Validates acknowledgements before any of them is applied."""

from collections.abc import Sequence
from typing import Final

from ottla.model.errors import InvalidRequestError
from ottla.model.share_delivery import RETRY_AFTER_MAX_MS, Acknowledgement, AcknowledgeType

ACKNOWLEDGED_RANGES_MAX: Final = 20_000
"""Per partition and request: twice the most records that can be locked there."""

_TYPE_MAX: Final = int(max(AcknowledgeType))


def check_acknowledgements(ranges: Sequence[Acknowledgement]) -> None:
    """Raise :exc:`InvalidRequestError` unless the ranges are well-formed and ascend."""
    if len(ranges) > ACKNOWLEDGED_RANGES_MAX:
        raise InvalidRequestError(
            f"the request acknowledges {len(ranges)} ranges of one partition; send at most "
            f"{ACKNOWLEDGED_RANGES_MAX}"
        )
    previous_end = 0
    for each in ranges:
        if not 0 <= each.first_offset < each.end_offset:
            raise InvalidRequestError(
                f"the acknowledged range from offset {each.first_offset} to before "
                f"{each.end_offset} is empty or negative; acknowledge only acquired offsets"
            )
        if each.first_offset < previous_end:
            raise InvalidRequestError(
                f"the acknowledged range at offset {each.first_offset} follows one that includes "
                f"offset {previous_end - 1}; send ranges in ascending order, without overlap"
            )
        if not 0 <= each.type <= _TYPE_MAX:
            raise InvalidRequestError(
                f"offset {each.first_offset} has the unknown acknowledge type {each.type}; use 0 "
                f"to {_TYPE_MAX}"
            )
        if each.retry_after_ms is not None and not 0 <= each.retry_after_ms <= RETRY_AFTER_MAX_MS:
            raise InvalidRequestError(
                f"offset {each.first_offset} has retry_after_ms {each.retry_after_ms}; use 0 to "
                f"{RETRY_AFTER_MAX_MS}, or send a scheduled record for a longer wait"
            )
        previous_end = each.end_offset
