"""What changed in the cluster is told in an operator's words, many partitions as one change."""

from uuid import UUID

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.serving.services.recent_changes import (
    RECENT_CHANGE_TOPICS_MAX,
    RecentChanges,
    changes_between,
)
from ottla.model.administration import ChangeKind, RecentChange
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.ids import (
    NO_BROKER,
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    MetadataOffset,
    PartitionEpoch,
    TopicId,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.replacing import replace
from tests.cluster.world import until

AT_MS = 1_000


def broker(number: int, *, fenced: bool = False, incarnation: bytes = b"1") -> BrokerImage:
    return BrokerImage(
        broker_id=BrokerId(number),
        broker_epoch=BrokerEpoch(1),
        host="host",
        grpc_port=1,
        rack="",
        incarnation_id=incarnation,
        fenced=fenced,
    )


def topic(name: str, *leaders: int, in_sync: int = 2, **configs: str) -> TopicImage:
    replicas = (BrokerId(1), BrokerId(2))
    partitions = tuple(
        PartitionImage(
            replicas=replicas,
            in_sync_replicas=replicas[:in_sync],
            eligible_leader_replicas=(),
            leader=BrokerId(leader),
            leader_epoch=LeaderEpoch(1),
            partition_epoch=PartitionEpoch(1),
        )
        for leader in leaders
    )
    topic_id = TopicId(UUID(int=hash(name) % 1_000_000))
    return TopicImage(topic_id=topic_id, name=name, partitions=partitions, configs=configs)


def image(*topics: TopicImage, brokers: tuple[BrokerImage, ...] = ()) -> ClusterImage:
    return ClusterImage(
        cluster_id="c",
        metadata_offset=MetadataOffset(1),
        controller_id=BrokerId(1),
        brokers={each.broker_id: each for each in brokers},
        topics={each.name: each for each in topics},
    )


def changes(before: ClusterImage, after: ClusterImage) -> list[RecentChange]:
    return list(changes_between(before, after, AT_MS))


def test_broker_that_goes_and_the_leaders_that_follow_are_a_few_changes() -> None:
    before = image(topic("a", 1, 1), topic("b", 1, 2), brokers=(broker(1), broker(2)))
    after = image(
        topic("a", 2, 2, in_sync=1),
        topic("b", 2, 2, in_sync=1),
        brokers=(broker(1, fenced=True), broker(2)),
    )

    assert changes(before, after) == [
        RecentChange(AT_MS, ChangeKind.BROKER_WENT, 1),
        RecentChange(AT_MS, ChangeKind.LEADERS_ELECTED, 2, (("a", 2), ("b", 1))),
        RecentChange(AT_MS, ChangeKind.REPLICAS_LOST, topics=(("a", 2), ("b", 2))),
    ]


def test_broker_that_restarted_unseen_came() -> None:
    before, after = (image(brokers=(broker(1, incarnation=each),)) for each in (b"1", b"2"))

    assert changes(before, after) == [RecentChange(AT_MS, ChangeKind.BROKER_CAME, 1)]


def test_partition_without_leader_is_told_with_the_broker_that_led_it() -> None:
    lost, back = image(topic("a", 1)), image(topic("a", NO_BROKER))

    assert changes(lost, back) == [RecentChange(AT_MS, ChangeKind.LEADERS_LOST, 1, (("a", 1),))]


def test_topics_and_their_settings() -> None:
    before = image(topic("old", 1), topic("web", 1))
    after = image(topic("new", 1, 1), topic("web", 1, **{"retention.ms": "5"}))

    assert changes(before, after) == [
        RecentChange(
            AT_MS, ChangeKind.TOPIC_CONFIG, topics=(("web", 0),), key="retention.ms", value="5"
        ),
        RecentChange(AT_MS, ChangeKind.TOPICS_DELETED, topics=(("old", 1),)),
        RecentChange(AT_MS, ChangeKind.TOPICS_CREATED, topics=(("new", 2),)),
    ]


def test_value_of_a_brokers_setting_is_not_kept() -> None:
    after = replace(image(), broker_configs={None: {"password": "geheim"}})

    assert changes(image(), after) == [
        RecentChange(AT_MS, ChangeKind.BROKER_CONFIG, key="password")
    ]


def test_many_topics_are_counted() -> None:
    count = RECENT_CHANGE_TOPICS_MAX + 5
    (created,) = changes(image(), image(*(topic(f"t{number}", 1) for number in range(count))))

    assert (len(created.topics), created.more_topics) == (RECENT_CHANGE_TOPICS_MAX, 5)


async def test_what_there_was_at_the_start_is_no_news() -> None:
    metadata = MetadataCache(ClusterImage(cluster_id=""))
    recent = RecentChanges(metadata, lambda: AT_MS)

    metadata.publish(image(topic("a", 1)))
    metadata.publish(
        replace(image(topic("a", 1), topic("b", 1)), metadata_offset=MetadataOffset(2))
    )
    await until(recent.list)

    assert [change.topics for change in recent.list()] == [(("b", 1),)]


def test_demotion_is_a_change_with_its_reason_and_so_is_its_end() -> None:
    demotion = Demotion(cause=DemotionCause.DISK, reason="slow")
    healthy = image(brokers=(broker(1),))
    demoted = image(brokers=(replace(broker(1), demotion=demotion),))

    assert changes(healthy, demoted) + changes(demoted, healthy) == [
        RecentChange(AT_MS, ChangeKind.BROKER_DEMOTED, broker_id=1, demotion=demotion),
        RecentChange(AT_MS, ChangeKind.BROKER_REINSTATED, broker_id=1),
    ]
