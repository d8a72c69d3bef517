"""The settings of share groups: their rows for the table, and their typed values.

Names and defaults are Kafka's, and the ranges are wider. Back-off and strict acquisition are
Ottla's own. A group can override most of the brokers' settings under the key without ``group.``,
and has a few that the brokers do not have.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Choice, Flag, Kind, Number
from ottla.common.config.deletion import Deletes
from ottla.common.config.topic_settings import DEAD_LETTERS_ALLOWED, INT32_MAX
from ottla.model.limits import CONSUMER_GROUP_MEMBERS_MAX, TOPIC_NAME_CHARACTERS_MAX
from ottla.model.queues import DEAD_LETTER_PREFIX, HELD_TOPICS, KEEP_UNFINISHED
from ottla.model.replacing import replace

LOCK_DURATION_MAX_MS: Final = 12 * 3_600_000
"""The longest lock, which is for consumers that cannot renew one. SQS has the same limit."""

DELIVERY_COUNT_MAX: Final = 1_000
"""Far below the 16 bits that Kafka's protocol has for the count."""

RECORD_LOCKS_MAX: Final = 10_000
"""Unfinished records of a group in one partition, so that its state fits into one stored record."""

RETRY_BACKOFF_MAX_MS: Final = 7 * 86_400_000
"""The default retention of a topic: a record that waits longer is usually deleted meanwhile."""

CREATES_DEAD_LETTER_TOPICS: Final = "errors.deadletterqueue.auto.create.topics.enable"
DEAD_LETTER_TOPIC: Final = "errors.deadletterqueue.topic.name"

_DURATION: Final = re.compile(
    r"by_duration:P(?=.)(?:([0-9]{1,6})D)?"
    r"(?:T(?=.)(?:([0-9]{1,7})H)?(?:([0-9]{1,9})M)?(?:([0-9]{1,10}(?:\.[0-9]{1,9})?)S)?)?",
    re.IGNORECASE | re.ASCII,
)


def _duration_ms(text: str) -> int | None:
    if (match := _DURATION.fullmatch(text)) is None:
        return None
    days, hours, minutes, seconds = (float(part or 0) for part in match.groups())
    return round((((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 1000)


class _OffsetReset(Struct, frozen=True):
    @property
    def takes(self) -> str:
        return "earliest, latest, or by_duration: with an ISO 8601 duration, e.g. by_duration:PT1H"

    def canonical(self, text: str) -> str | None:
        if text.lower() in {"earliest", "latest"}:
            return text.lower()
        if _duration_ms(text) is None:
            return None
        return f"by_duration:{text.partition(':')[2].upper()}"


_HELD_TOPICS_MAX: Final = 100
"""Of one group. That many names of the largest length fit into a setting's value."""


class _DeadLetterTopic(Struct, frozen=True):
    @property
    def takes(self) -> str:
        return f"a topic name that starts with {DEAD_LETTER_PREFIX!r}, or nothing"

    def canonical(self, text: str) -> str | None:
        is_valid = text.startswith(DEAD_LETTER_PREFIX) and _is_topic_name(text)
        return text if is_valid or not text else None


class _TopicNames(Struct, frozen=True):
    @property
    def takes(self) -> str:
        return f"up to {_HELD_TOPICS_MAX} topic names, separated by commas"

    def canonical(self, text: str) -> str | None:
        names = dict.fromkeys(filter(None, map(str.strip, text.split(","))))
        is_valid = len(names) <= _HELD_TOPICS_MAX and all(map(_is_topic_name, names))
        return ",".join(names) if is_valid else None


def _is_topic_name(text: str) -> bool:
    return len(text) <= TOPIC_NAME_CHARACTERS_MAX and bool(re.fullmatch(r"[a-zA-Z0-9._-]+", text))


def _row(
    key: str, kind: Kind, default: object, documentation: str, deletes: Deletes | None = None
) -> BrokerSetting:
    return BrokerSetting(
        key=key,
        section=Section.SHARE_GROUPS,
        kind=kind,
        default=str(default),
        documentation=documentation,
        deletes=deletes,
    )


_LOCK_DURATION: Final = Number(minimum=1, maximum=LOCK_DURATION_MAX_MS, unit="ms")
_BACKOFF: Final = Number(maximum=RETRY_BACKOFF_MAX_MS, unit="ms")
_INTERVAL: Final = Number(minimum=1, maximum=INT32_MAX, unit="ms")
_USES_ATTEMPTS_UP: Final = Deletes(least_with=str(RETRY_BACKOFF_MAX_MS), until_confirmed=False)

_OVERRIDABLE_ROWS: Final = (
    _row(
        "group.share.record.lock.duration.ms",
        _LOCK_DURATION,
        30_000,
        "How long a member of a share group may hold a record without acknowledging it or renewing "
        "the lock. After that, the record is delivered again.",
        Deletes(least_with=str(LOCK_DURATION_MAX_MS), until_confirmed=False),
    ),
    _row(
        "group.share.delivery.count.limit",
        Number(minimum=1, maximum=DELIVERY_COUNT_MAX, unit="attempts"),
        5,
        "How often a share group delivers a record. After the last attempt, the record becomes a "
        "dead letter, or is skipped if the group has no dead-letter topic.",
        Deletes(least_with=str(DELIVERY_COUNT_MAX)),
    ),
    _row(
        "group.share.partition.max.record.locks",
        Number(minimum=1, maximum=RECORD_LOCKS_MAX, unit="records"),
        2_000,
        "Maximum number of delivered but unfinished records of a share group per partition.",
    ),
    _row(
        "group.share.retry.backoff.ms",
        _BACKOFF,
        0,
        "How long a share group waits before it delivers a failed record again. The wait doubles "
        "with each attempt; 0 retries at once.",
        _USES_ATTEMPTS_UP,
    ),
    _row(
        "group.share.retry.backoff.max.ms",
        _BACKOFF,
        3_600_000,
        "The wait between two deliveries of a record stops doubling at this value.",
        _USES_ATTEMPTS_UP,
    ),
    _row(
        "group.share.session.timeout.ms",
        _INTERVAL,
        45_000,
        "How long a member of a share group may go without a heartbeat before it is removed.",
    ),
    _row(
        "group.share.heartbeat.interval.ms",
        _INTERVAL,
        5_000,
        "Heartbeat interval of the members of a share group.",
    ),
)

SHARE_ROWS: Final = (
    *_OVERRIDABLE_ROWS,
    _row(
        "group.share.min.record.lock.duration.ms",
        _LOCK_DURATION,
        1_000,
        "Minimum lock duration of a share group.",
    ),
    _row(
        "group.share.max.record.lock.duration.ms",
        _LOCK_DURATION,
        LOCK_DURATION_MAX_MS,
        "Maximum lock duration of a share group.",
    ),
    _row(
        "group.share.max.size",
        Number(minimum=1, maximum=CONSUMER_GROUP_MEMBERS_MAX, unit="members"),
        200,
        "Maximum number of members in a share group.",
    ),
    _row(
        "group.share.max.share.sessions",
        Number(minimum=1, maximum=INT32_MAX, unit="sessions"),
        2_000,
        "Maximum number of share sessions on one broker. A member has one session with each broker "
        "that leads some of its partitions.",
    ),
    BrokerSetting(
        key=CREATES_DEAD_LETTER_TOPICS,
        section=Section.SHARE_GROUPS,
        kind=Flag(),
        default="false",
        documentation="Whether a broker creates a group's dead-letter topic if it is missing. "
        "Workers and subscribers create that of their queue in any case.",
        dynamic=True,
    ),
)

SHARE_GROUP_ONLY_ROWS: Final = (
    _row(
        "share.auto.offset.reset",
        _OffsetReset(),
        "latest",
        "Where a share group starts in a partition for which it has no state.",
    ),
    _row(
        "share.isolation.level",
        Choice(("read_uncommitted", "read_committed")),
        "read_uncommitted",
        "With read_committed, a share group gets no records of open or aborted transactions.",
    ),
    _row(
        "share.renew.acknowledge.enable",
        Flag(),
        "true",
        "Whether the members of a share group may renew their locks.",
    ),
    _row(
        "share.acquire.strict",
        Flag(),
        "false",
        "If true, a fetch never acquires more records than it requested, even if the client allows "
        "whole batches.",
    ),
    _row(
        KEEP_UNFINISHED,
        Flag(),
        "false",
        "If true, the topic that has the group's name keeps a record until the group has finished "
        "it, regardless of retention and compaction. New queues set it to true. Enabling it "
        "requires CREATE or ALTER_CONFIGS on that topic.",
    ),
    _row(
        HELD_TOPICS,
        _TopicNames(),
        "",
        "Other topics that keep a record until the group has finished it, for as long as the group "
        f"exists, unless you have set {KEEP_UNFINISHED} to false. Workers and subscribers add "
        "their topics. Adding one requires CREATE or ALTER_CONFIGS on it.",
    ),
    _row(
        DEAD_LETTER_TOPIC,
        _DeadLetterTopic(),
        "",
        "The topic that receives the group's dead letters, which are the records that a member has "
        "rejected or that have used up their delivery attempts. The topic must have "
        f"{DEAD_LETTERS_ALLOWED.key}=true. Setting it requires WRITE on the topic.",
    ),
    _row(
        "errors.deadletterqueue.copy.record.enable",
        Flag(),
        "false",
        "If true, a dead letter contains the original record. If false, it has only headers that "
        "identify the record.",
    ),
)
"""Settings that groups have and brokers do not."""

OF_ONE_SHARE_GROUP: Final[Mapping[str, BrokerSetting]] = {
    row.key.removeprefix("group."): row for row in (*_OVERRIDABLE_ROWS, *SHARE_GROUP_ONLY_ROWS)
}
"""The settings of one share group, by key, each with the row that applies if it is not set."""


def _default(key: str) -> int:
    return next(int(row.default) for row in SHARE_ROWS if row.key == f"group.share.{key}")


class ShareSettings(Struct, frozen=True, kw_only=True):
    """The settings of share groups: the broker's, or after :meth:`of_group` those of one group."""

    lock_duration_ms: int = _default("record.lock.duration.ms")
    delivery_count_limit: int = _default("delivery.count.limit")
    record_locks_max: int = _default("partition.max.record.locks")
    retry_backoff_ms: int = _default("retry.backoff.ms")
    retry_backoff_max_ms: int = _default("retry.backoff.max.ms")
    """The longest back-off. After :meth:`of_group`, it is never below :attr:`retry_backoff_ms`."""
    session_timeout_ms: int = _default("session.timeout.ms")
    heartbeat_interval_ms: int = _default("heartbeat.interval.ms")

    lock_duration_min_ms: int = _default("min.record.lock.duration.ms")
    lock_duration_max_ms: int = _default("max.record.lock.duration.ms")
    group_size_max: int = _default("max.size")
    sessions_max: int = _default("max.share.sessions")

    auto_offset_reset: str = "latest"
    """Where a group starts: ``earliest``, ``latest`` or ``by_duration``."""
    auto_offset_reset_duration_ms: int = 0
    """With ``by_duration``, a group starts at the first record that is at most this old."""
    read_committed: bool = False
    renew_enabled: bool = True
    acquire_strict: bool = False
    dead_letter_topic: str = ""
    """The topic for dead letters, or empty if there is none."""
    dead_letters_copy_record: bool = False

    def confirmed(self, number: Callable[[str], int]) -> ShareSettings:
        """Return them with the values that peers have confirmed of those that can end a job."""
        return replace(
            self,
            lock_duration_ms=number("group.share.record.lock.duration.ms"),
            delivery_count_limit=number("group.share.delivery.count.limit"),
            retry_backoff_ms=number("group.share.retry.backoff.ms"),
            retry_backoff_max_ms=number("group.share.retry.backoff.max.ms"),
        )

    def of_group(self, configs: Mapping[str, str]) -> ShareSettings:
        """Return these settings with the canonical overrides ``configs`` of one group."""

        def number(key: str, otherwise: int) -> int:
            return int(configs.get(f"share.{key}", otherwise))

        def flag(key: str, *, otherwise: bool) -> bool:
            return configs[key] == "true" if key in configs else otherwise

        reset = configs.get("share.auto.offset.reset")
        isolation = configs.get("share.isolation.level")
        backoff_ms = number("retry.backoff.ms", self.retry_backoff_ms)
        return ShareSettings(
            lock_duration_ms=number("record.lock.duration.ms", self.lock_duration_ms),
            delivery_count_limit=number("delivery.count.limit", self.delivery_count_limit),
            record_locks_max=number("partition.max.record.locks", self.record_locks_max),
            retry_backoff_ms=backoff_ms,
            retry_backoff_max_ms=max(
                backoff_ms, number("retry.backoff.max.ms", self.retry_backoff_max_ms)
            ),
            session_timeout_ms=number("session.timeout.ms", self.session_timeout_ms),
            heartbeat_interval_ms=number("heartbeat.interval.ms", self.heartbeat_interval_ms),
            lock_duration_min_ms=self.lock_duration_min_ms,
            lock_duration_max_ms=self.lock_duration_max_ms,
            group_size_max=self.group_size_max,
            sessions_max=self.sessions_max,
            auto_offset_reset=reset.partition(":")[0] if reset else self.auto_offset_reset,
            auto_offset_reset_duration_ms=(
                (_duration_ms(reset) or 0) if reset else self.auto_offset_reset_duration_ms
            ),
            read_committed=isolation == "read_committed" if isolation else self.read_committed,
            renew_enabled=flag("share.renew.acknowledge.enable", otherwise=self.renew_enabled),
            acquire_strict=flag("share.acquire.strict", otherwise=self.acquire_strict),
            dead_letter_topic=configs.get(DEAD_LETTER_TOPIC, self.dead_letter_topic),
            dead_letters_copy_record=flag(
                "errors.deadletterqueue.copy.record.enable", otherwise=self.dead_letters_copy_record
            ),
        )


def share_settings(number: Callable[[str], int]) -> ShareSettings:
    """Build the broker's typed settings; ``number`` returns the value of a key."""
    return ShareSettings(
        lock_duration_ms=number("group.share.record.lock.duration.ms"),
        delivery_count_limit=number("group.share.delivery.count.limit"),
        record_locks_max=number("group.share.partition.max.record.locks"),
        retry_backoff_ms=number("group.share.retry.backoff.ms"),
        retry_backoff_max_ms=number("group.share.retry.backoff.max.ms"),
        session_timeout_ms=number("group.share.session.timeout.ms"),
        heartbeat_interval_ms=number("group.share.heartbeat.interval.ms"),
        lock_duration_min_ms=number("group.share.min.record.lock.duration.ms"),
        lock_duration_max_ms=number("group.share.max.record.lock.duration.ms"),
        group_size_max=number("group.share.max.size"),
        sessions_max=number("group.share.max.share.sessions"),
    )


def share_contradictions(settings: ShareSettings, prefix: str) -> Iterator[tuple[str, str]]:
    """Yield the key and a message for each setting that conflicts with another.

    ``prefix`` is ``group.`` for the broker's settings, and empty for those of one group.
    """
    if (
        not settings.lock_duration_min_ms
        <= settings.lock_duration_ms
        <= settings.lock_duration_max_ms
    ):
        key = f"{prefix}share.record.lock.duration.ms"
        message = (
            f"{key} cannot be '{settings.lock_duration_ms}': it must be between "
            f"group.share.min.record.lock.duration.ms ({settings.lock_duration_min_ms}) and "
            f"group.share.max.record.lock.duration.ms ({settings.lock_duration_max_ms})"
        )
        yield key, message
    if settings.heartbeat_interval_ms >= settings.session_timeout_ms:
        key = f"{prefix}share.heartbeat.interval.ms"
        message = (
            f"{key} cannot be '{settings.heartbeat_interval_ms}' while "
            f"{prefix}share.session.timeout.ms is {settings.session_timeout_ms}: every session "
            "would expire"
        )
        yield key, message


def keeps_unfinished(group_configs: Mapping[str, str]) -> bool:
    """Return whether a group with these settings holds back the retention of its topic."""
    return group_configs.get(KEEP_UNFINISHED) == "true"


def allows_dead_letters(topic_configs: Mapping[str, str]) -> bool:
    """Return whether brokers may write dead letters to a topic with these settings."""
    return topic_configs.get(DEAD_LETTERS_ALLOWED.key, "").lower() == "true"
