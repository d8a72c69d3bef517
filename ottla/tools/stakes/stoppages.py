"""Finds new values of settings with which no topic could be created, or no record written."""

from collections.abc import Mapping
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.model.limits import KIB
from ottla.model.wording import counted

_RECORD_BYTES_MIN: Final = KIB
_TOPIC_BYTES_MIN: Final = 1_000_000
_CLOCK_MS_MIN: Final = 1_000

_LEAST: Final = {
    "max.message.bytes": (_RECORD_BYTES_MIN, "ordinary records would be rejected as too large"),
    "message.max.bytes": (_RECORD_BYTES_MIN, "ordinary records would be rejected as too large"),
    "log.max.topic.bytes": (_TOPIC_BYTES_MIN, "every topic would be full almost at once"),
} | dict.fromkeys(
    (
        f"{prefix}message.timestamp.{side}.max.ms"
        for prefix in ("", "log.")
        for side in ("before", "after")
    ),
    (_CLOCK_MS_MIN, "a short delay or a clock's error would get records rejected"),
)
"""The least value of each setting that needs no question. A negative value means no limit."""

_REPLICAS: Final = "default.replication.factor"


async def of_stoppages(admin: Admin, values: Mapping[str, str | None]) -> list[str]:
    """Return a sentence for each such value; the brokers have validated all of them."""
    numbers = {key: int(it) for key, it in values.items() if it and it.strip().isdecimal()}
    stakes = [
        f"with {key}={number}, {_LEAST[key][1]}"
        for key, number in numbers.items()
        if key in _LEAST and number < _LEAST[key][0]
    ]
    if _REPLICAS in numbers:
        brokers = len((await admin.describe_cluster()).brokers)
        if numbers[_REPLICAS] > brokers:
            stakes.append(
                f"with {_REPLICAS}={numbers[_REPLICAS]}, no topic could be created by default, "
                f"because the cluster has {counted(brokers, 'broker')}"
            )
    return stakes
