"""Checks records against the topic's partitions and size limit before they are sent."""

from __future__ import annotations

import contextlib
from typing import Final

from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.records.line_records import BadLineError, LineRecords
from ottla.client.admin.admin import Admin
from ottla.client.settings import REQUEST_RECORDS_BYTES_MAX
from ottla.model.administration import ConfigResource
from ottla.model.errors import OttlaError, UnknownTopicOrPartitionError
from ottla.model.limits import KIB, MIB
from ottla.model.wording import counted
from ottla.record.batch import HEADER_BYTES

SMALL_BYTES: Final = 64 * KIB
"""Smaller records are not checked: few topics have such a low limit, and brokers enforce it."""

RECORD_BYTES_MAX: Final = REQUEST_RECORDS_BYTES_MAX - KIB
"""Key and value of one record: the request limit, less the overhead."""

SIZE_SETTING: Final = "max.message.bytes"


def request_bytes(lines: LineRecords) -> int:
    """Return a request size large enough that only the topic's limit applies."""
    return min(max(MIB, lines.size_bytes.amount + SMALL_BYTES), REQUEST_RECORDS_BYTES_MAX)


async def partition_count(connection: Connection, name: str) -> int | None:
    """Return 0 if the topic does not exist, and ``None`` after any other error of the request."""
    async with Admin(connection.servers, **connection.options()) as admin:
        try:
            (topic,) = await admin.describe_topics([name])
        except UnknownTopicOrPartitionError:
            return 0
        except OttlaError:
            return None  # the producer reports it
    return len(topic.partitions)


class InputTopic:
    """The topic that lines are sent to."""

    def __init__(
        self, connection: Connection, name: str, *, partitions: int, is_compressed: bool
    ) -> None:
        """``is_compressed``: the size of records is not known."""
        self._connection = connection
        self._name = name
        self._partitions = partitions
        self._is_compressed = is_compressed
        self._size_bytes_max: int | None = None

    def check_partition(self, partition: int) -> None:
        """Raise :exc:`CommandError` unless there is one of this number."""
        if partition >= self._partitions:
            raise CommandError(f"{self._without(partition)}")

    async def check(self, lines: LineRecords) -> None:
        """Raise :exc:`BadLineError` if a line demands what the topic does not have."""
        partition, number = lines.partition
        if partition >= self._partitions:
            raise BadLineError(
                number,
                f"cannot be sent: {self._without(partition)}; add partitions with 'ottla "
                f"topic alter {self._name} --partitions {partition + 1}', or omit the field",
            )
        size_bytes, number = lines.size_bytes
        if size_bytes > RECORD_BYTES_MAX:
            raise BadLineError(
                number,
                f"has a record of {size_bytes:,} bytes, above the limit of "
                f"{RECORD_BYTES_MAX:,}; split it, or send a reference to the data",
            )
        if size_bytes <= SMALL_BYTES or self._is_compressed:
            return
        if self._size_bytes_max is None:
            self._size_bytes_max = await self._ask_size()
        if size_bytes + HEADER_BYTES > self._size_bytes_max:
            raise BadLineError(
                number,
                f"has a record of {size_bytes:,} bytes, but topic {self._name!r} accepts "
                f"{self._size_bytes_max:,}; raise the limit with 'ottla topic alter {self._name} "
                f"--config {SIZE_SETTING}={size_bytes + SMALL_BYTES}'",
            )

    def _without(self, partition: int) -> str:
        have = counted(self._partitions, "partition")
        return f"topic {self._name!r} has no partition {partition}: it has {have}, numbered from 0"

    async def _ask_size(self) -> int:
        resource = ConfigResource.topic(self._name)
        # If no broker responds, the producer reports that.
        with contextlib.suppress(OttlaError):
            async with Admin(self._connection.servers, **self._connection.options()) as admin:
                found = await admin.describe_configs([resource], keys=[SIZE_SETTING])
                return int(found[resource][0].value)
        return 1 << 31
