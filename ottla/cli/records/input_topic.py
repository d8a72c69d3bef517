"""Checks records against the topic's partitions, limits and retention before they are sent."""

import contextlib
import time
from typing import Final

from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.records.line_records import BadLineError, LineRecords
from ottla.client.admin.admin import Admin
from ottla.client.admin.importing import RETENTION_SETTINGS, Import
from ottla.client.settings import REQUEST_RECORDS_BYTES_MAX
from ottla.common.record.batch import HEADER_BYTES
from ottla.model.administration import ConfigResource
from ottla.model.errors import OttlaError, UnknownTopicOrPartitionError
from ottla.model.limits import KIB, MIB
from ottla.model.wording import counted, duration

SMALL_BYTES: Final = 64 * KIB
"""Smaller records are not checked: few topics have such a low limit, and brokers enforce it."""

RECORD_BYTES_MAX: Final = REQUEST_RECORDS_BYTES_MAX - KIB
"""Key and value of one record: the request limit, less the overhead."""

SIZE_SETTING: Final = "max.message.bytes"

_SETTINGS: Final = (
    SIZE_SETTING,
    *RETENTION_SETTINGS,
    "message.timestamp.type",
    "message.timestamp.before.max.ms",
    "message.timestamp.after.max.ms",
)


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
        self,
        connection: Connection,
        name: str,
        *,
        partitions: int,
        is_new: bool,
        is_compressed: bool,
        keeps_timestamps: bool,
    ) -> None:
        """``is_new``: the command has created it. ``is_compressed``: sizes are not known."""
        self._connection = connection
        self._name = name
        self._partitions = partitions
        self._is_compressed = is_compressed
        self._keeps_timestamps = keeps_timestamps
        self._settings: dict[str, str] | None = None
        self._is_new = is_new
        self.ignores_partitions = False
        """Whether the partitions in the lines are not used."""

    def check_partition(self, partition: int) -> None:
        """Raise :exc:`CommandError` unless there is one of this number."""
        if partition >= self._partitions:
            raise CommandError(f"{self._without(partition)}")

    async def check(self, lines: LineRecords) -> None:
        """Raise :exc:`BadLineError` if a line demands what the topic does not have."""
        partition, number = lines.partition
        if partition >= self._partitions and not self.ignores_partitions:
            raise BadLineError(
                number,
                f"cannot be sent: {self._without(partition)}; add partitions with 'ottla "
                f"topic alter {self._name} --partitions {partition + 1}', or omit the field",
            )
        await self._check_timestamps(lines)
        size_bytes, number = lines.size_bytes
        if size_bytes > RECORD_BYTES_MAX:
            raise BadLineError(
                number,
                f"has a record of {size_bytes:,} bytes, above the limit of "
                f"{RECORD_BYTES_MAX:,}; split it, or send a reference to the data",
            )
        if size_bytes <= SMALL_BYTES or self._is_compressed:
            return
        size_bytes_max = int((await self._ask_settings()).get(SIZE_SETTING, 1 << 31))
        if size_bytes + HEADER_BYTES > size_bytes_max:
            raise BadLineError(
                number,
                f"has a record of {size_bytes:,} bytes, but topic {self._name!r} accepts "
                f"{size_bytes_max:,}; raise the limit with 'ottla topic alter {self._name} "
                f"--config {SIZE_SETTING}={size_bytes + SMALL_BYTES}'",
            )

    async def check_size(self, total_bytes: int, *, is_one_partition: bool) -> None:
        """Raise :exc:`InvalidConfigError` unless the topic keeps as many bytes as files have."""
        if total_bytes > SMALL_BYTES and not self._is_compressed:
            count = 1 if is_one_partition else self._partitions
            records = Import(self._name, await self._ask_settings(), is_new=self._is_new)
            if records.exceeds_limit(total_bytes // count):
                async with Admin(self._connection.servers, **self._connection.options()) as admin:
                    await records.keep(admin, total_bytes // count, say)

    async def _check_timestamps(self, lines: LineRecords) -> None:
        oldest, newest = lines.oldest_ms, lines.newest_ms
        if oldest is None or newest is None or not self._keeps_timestamps:
            return
        settings, now_ms = await self._ask_settings(), time.time_ns() // 1_000_000
        if settings.get("message.timestamp.type") == "LogAppendTime":
            return
        age_ms = now_ms - oldest.amount
        for side, line, distance_ms in (
            ("before", oldest.line, age_ms),
            ("after", newest.line, newest.amount - now_ms),
        ):
            key = f"message.timestamp.{side}.max.ms"
            if key in settings and distance_ms > int(settings[key]):
                raise BadLineError(
                    line,
                    f"has a timestamp {duration(distance_ms)} {side} the current time, but topic "
                    f"{self._name!r} accepts {duration(int(settings[key]))}; correct the "
                    f"timestamp or its time zone, or raise {key}",
                )

    def _without(self, partition: int) -> str:
        have = counted(self._partitions, "partition")
        return f"topic {self._name!r} has no partition {partition}: it has {have}, numbered from 0"

    async def _ask_settings(self) -> dict[str, str]:
        """Return none if the user may not read them. The producer reports other failures."""
        if self._settings is None:
            self._settings, resource = {}, ConfigResource.topic(self._name)
            with contextlib.suppress(OttlaError):
                async with Admin(self._connection.servers, **self._connection.options()) as admin:
                    found = await admin.describe_configs([resource], keys=_SETTINGS)
                    self._settings = {each.key: each.value for each in found[resource]}
        return self._settings
