"""The settings of consumer groups: their rows for the table, and their typed values.

Names, meanings and defaults are Kafka's, except that the number of members is limited by default.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.inert_settings import INERT_GROUP_ROWS
from ottla.common.config.brokers.resume_settings import RESUME_ROW
from ottla.common.config.brokers.share_settings import (
    OF_ONE_SHARE_GROUP,
    ShareSettings,
    share_contradictions,
    share_settings,
)
from ottla.common.config.brokers.values import Choice, Number
from ottla.common.config.deletion import Deletes
from ottla.common.config.topic_settings import INT32_MAX
from ottla.model.limits import (
    CLASSIC_GROUP_MEMBERS_MAX,
    CONSUMER_GROUP_MEMBERS_MAX,
    MIB,
    PARTITIONS_PER_TOPIC_MAX,
    REPLICATION_FACTOR_MAX,
)
from ottla.model.replacing import replace

_MINUTE_MS: Final = 60_000


GROUP_ROWS: Final = (
    BrokerSetting(
        key="group.initial.rebalance.delay.ms",
        section=Section.GROUPS,
        kind=Number(maximum=INT32_MAX, unit="ms"),
        default="3000",
        documentation="How long the first rebalance of an empty group waits for more members, so "
        "that members that start together cause only one rebalance. `ottla up` sets 0, so that "
        "local experiments start at once.",
    ),
    BrokerSetting(
        key="group.min.session.timeout.ms",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="6000",
        documentation="Minimum session timeout that a member of a classic group may request.",
    ),
    BrokerSetting(
        key="group.max.session.timeout.ms",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="1800000",
        documentation="Maximum session timeout that a member of a classic group may request.",
    ),
    BrokerSetting(
        key="group.max.size",
        section=Section.GROUPS,
        kind=Number(
            minimum=1,
            maximum=INT32_MAX,
            unit="members",
            kept_maximum=CLASSIC_GROUP_MEMBERS_MAX,
        ),
        default=str(CLASSIC_GROUP_MEMBERS_MAX),
        documentation="Maximum number of members in a classic group; larger values are capped at "
        f"{CLASSIC_GROUP_MEMBERS_MAX}.",
    ),
    BrokerSetting(
        key="group.consumer.session.timeout.ms",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="45000",
        documentation="How long a member of a consumer group (KIP-848) may go without a heartbeat "
        "before its partitions are reassigned.",
    ),
    BrokerSetting(
        key="group.consumer.heartbeat.interval.ms",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="5000",
        documentation="Heartbeat interval of the members of a consumer group (KIP-848).",
    ),
    BrokerSetting(
        key="group.consumer.max.size",
        section=Section.GROUPS,
        kind=Number(
            minimum=1,
            maximum=INT32_MAX,
            unit="members",
            kept_maximum=CONSUMER_GROUP_MEMBERS_MAX,
        ),
        default=str(CONSUMER_GROUP_MEMBERS_MAX),
        documentation="Maximum number of members in a consumer group (KIP-848); larger values are "
        f"capped at {CONSUMER_GROUP_MEMBERS_MAX}.",
    ),
    BrokerSetting(
        key="group.consumer.assignment.interval.ms",
        section=Section.GROUPS,
        kind=Number(maximum=INT32_MAX, unit="ms"),
        default="1000",
        documentation="Minimum time between two partition assignments of a consumer group "
        "(KIP-848), so that members that start together do not each cause one. `ottla up` sets 0.",
    ),
    BrokerSetting(
        key="group.consumer.migration.policy",
        section=Section.GROUPS,
        kind=Choice(("bidirectional", "upgrade", "downgrade", "disabled")),
        default="bidirectional",
        documentation="How a group with members may change its type: `upgrade` from classic to "
        "consumer (KIP-848), `downgrade` back, or both. With `disabled`, the two protocols never "
        "share a group.",
    ),
    RESUME_ROW,
    BrokerSetting(
        key="offset.metadata.max.bytes",
        section=Section.GROUPS,
        kind=Number(maximum=32_767, unit="characters"),
        default="4096",
        documentation="Maximum length of the metadata string that a client commits with an offset.",
    ),
    BrokerSetting(
        key="offsets.retention.minutes",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="minutes"),
        default="10080",
        deletes=Deletes(least_with=str(INT32_MAX)),
        documentation="How long committed offsets are kept at least after a group becomes empty, "
        "or after the commit of a consumer that is not a member. They then stay for as long as "
        "their records, unless the broker is short of memory for groups.",
    ),
    BrokerSetting(
        key="offsets.retention.check.interval.ms",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="600000",
        documentation="How often the coordinator removes expired offsets.",
    ),
    BrokerSetting(
        key="offsets.commit.timeout.ms",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="5000",
        documentation="How long an offset commit waits for all in-sync replicas. After that it "
        "fails, and the client may retry.",
    ),
    BrokerSetting(
        key="offsets.topic.num.partitions",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=PARTITIONS_PER_TOPIC_MAX, unit="partitions"),
        default="50",
        documentation="Number of partitions of `__consumer_offsets`, the topic that stores groups; "
        "their leaders are the group coordinators. Applies when the first group creates the topic, "
        "and cannot be changed afterwards.",
    ),
    BrokerSetting(
        key="offsets.topic.replication.factor",
        section=Section.GROUPS,
        kind=Number(minimum=1, maximum=REPLICATION_FACTOR_MAX, unit="replicas"),
        default="3",
        documentation="Replication factor of `__consumer_offsets`. A cluster with fewer "
        "brokers adds the other replicas as brokers join.",
    ),
    BrokerSetting(
        key="offsets.topic.segment.bytes",
        section=Section.GROUPS,
        kind=Number(minimum=MIB, maximum=INT32_MAX, unit="bytes"),
        default="104857600",
        documentation="Segment size of the topic `__consumer_offsets`.",
    ),
)


_OVERRIDABLE: Final = {
    "group.consumer.assignment.interval.ms",
    "group.consumer.heartbeat.interval.ms",
    "group.consumer.session.timeout.ms",
    RESUME_ROW.key,
}

OF_ONE_GROUP: Final[Mapping[str, BrokerSetting]] = {
    row.key.removeprefix("group."): row
    for row in (*(each for each in GROUP_ROWS if each.key in _OVERRIDABLE), *INERT_GROUP_ROWS)
} | dict(OF_ONE_SHARE_GROUP)
"""The settings of one group, by key, each with the row that applies if it is not set."""


def _default(key: str) -> int:
    return next(int(row.default) for row in GROUP_ROWS if row.key == key)


class GroupSettings(Struct, frozen=True, kw_only=True):
    """The settings of the group coordinator's state machine."""

    session_timeout_min_ms: int = _default("group.min.session.timeout.ms")
    session_timeout_max_ms: int = _default("group.max.session.timeout.ms")
    initial_rebalance_delay_ms: int = _default("group.initial.rebalance.delay.ms")
    new_member_join_timeout_ms: int = 300_000
    """How long a new member's join request may wait; fixed in Kafka, too."""
    group_size_max: int = _default("group.max.size")

    offset_metadata_characters_max: int = _default("offset.metadata.max.bytes")
    """Kafka compares this with characters, despite the name of the setting."""
    offsets_retention_ms: int = _default("offsets.retention.minutes") * _MINUTE_MS
    offsets_retention_check_interval_ms: int = _default("offsets.retention.check.interval.ms")

    consumer_session_timeout_ms: int = _default("group.consumer.session.timeout.ms")
    consumer_heartbeat_interval_ms: int = _default("group.consumer.heartbeat.interval.ms")
    consumer_group_size_max: int = _default("group.consumer.max.size")
    consumer_assignors: tuple[str, ...] = ("uniform", "range")
    """The assignors that members may request; the first is the default."""
    consumer_assignment_interval_ms: int = _default("group.consumer.assignment.interval.ms")
    migration_policy: str = "bidirectional"

    share: ShareSettings = ShareSettings()
    """The broker's; :meth:`of_group` leaves them unchanged."""

    def of_group(self, configs: Mapping[str, str]) -> GroupSettings:
        """Return these settings with the overrides ``configs`` of one group."""
        if not configs:
            return self

        def number(key: str, otherwise: int) -> int:
            return int(configs[key]) if key in configs else otherwise

        return replace(
            self,
            consumer_session_timeout_ms=number(
                "consumer.session.timeout.ms", self.consumer_session_timeout_ms
            ),
            consumer_heartbeat_interval_ms=number(
                "consumer.heartbeat.interval.ms", self.consumer_heartbeat_interval_ms
            ),
            consumer_assignment_interval_ms=number(
                "consumer.assignment.interval.ms", self.consumer_assignment_interval_ms
            ),
        )


class GroupsConfig(Struct, frozen=True, kw_only=True):
    """The settings of the coordinator and of its topic, ``__consumer_offsets``."""

    coordinator: GroupSettings
    offsets_commit_timeout_ms: int
    topic_partitions: int
    topic_replication_factor: int
    topic_segment_bytes: int


def groups_config(number: Callable[[str], int], text: Callable[[str], str]) -> GroupsConfig:
    """Build the typed settings; ``number`` and ``text`` return the value of a key."""
    return GroupsConfig(
        coordinator=GroupSettings(
            initial_rebalance_delay_ms=number("group.initial.rebalance.delay.ms"),
            session_timeout_min_ms=number("group.min.session.timeout.ms"),
            session_timeout_max_ms=number("group.max.session.timeout.ms"),
            group_size_max=number("group.max.size"),
            consumer_session_timeout_ms=number("group.consumer.session.timeout.ms"),
            consumer_heartbeat_interval_ms=number("group.consumer.heartbeat.interval.ms"),
            consumer_group_size_max=number("group.consumer.max.size"),
            consumer_assignment_interval_ms=number("group.consumer.assignment.interval.ms"),
            migration_policy=text("group.consumer.migration.policy"),
            offset_metadata_characters_max=number("offset.metadata.max.bytes"),
            offsets_retention_ms=number("offsets.retention.minutes") * _MINUTE_MS,
            offsets_retention_check_interval_ms=number("offsets.retention.check.interval.ms"),
            share=share_settings(number),
        ),
        offsets_commit_timeout_ms=number("offsets.commit.timeout.ms"),
        topic_partitions=number("offsets.topic.num.partitions"),
        topic_replication_factor=number("offsets.topic.replication.factor"),
        topic_segment_bytes=number("offsets.topic.segment.bytes"),
    )


def group_contradictions(config: GroupSettings) -> Iterator[tuple[str, str]]:
    """Say which settings are fine alone and not together: where to look, and a sentence."""
    minimum_ms, maximum_ms = config.session_timeout_min_ms, config.session_timeout_max_ms
    if minimum_ms > maximum_ms:
        sentence = (
            f"group.min.session.timeout.ms cannot be '{minimum_ms}' while "
            f"group.max.session.timeout.ms is {maximum_ms}"
        )
        yield "group.min.session.timeout.ms", sentence
    interval_ms, session_ms = (
        config.consumer_heartbeat_interval_ms,
        config.consumer_session_timeout_ms,
    )
    if interval_ms >= session_ms:
        sentence = (
            f"group.consumer.heartbeat.interval.ms cannot be '{interval_ms}' while "
            f"group.consumer.session.timeout.ms is {session_ms}: every session would expire"
        )
        yield "group.consumer.heartbeat.interval.ms", sentence
    yield from share_contradictions(config.share, "group.")
