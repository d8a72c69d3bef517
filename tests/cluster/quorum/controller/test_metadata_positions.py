"""A broker's position in the metadata log is that of its last heartbeat, without a false lag."""

from ottla.cluster.quorum.controller.metadata_positions import NEVER_MS, MetadataPositions
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from tests.cluster.world import ME, OTHER, broker


def image(latest: int, *, fenced: bool = False) -> ClusterImage:
    brokers = {ME: broker(ME), OTHER: broker(OTHER, fenced=fenced)}
    return replace(
        ClusterImage(cluster_id="c"),
        controller_id=ME,
        metadata_offset=MetadataOffset(latest),
        brokers=brokers,
    )


def report(offset: int, *, latest: int, broker_id: BrokerId = OTHER) -> MetadataPositions:
    positions = MetadataPositions(silent_after_ms=1_000)
    positions.report(broker_id, MetadataOffset(offset), latest=MetadataOffset(latest), wall_ms=100)
    return positions


def test_who_had_everything_is_in_step_though_the_log_has_gone_on() -> None:
    ((_, offset, *times),) = report(7, latest=7).positions(image(9), wall_ms=150)

    assert (offset, times) == (9, [100, 100])


def test_who_was_behind_is_behind() -> None:
    ((_, offset, *times),) = report(4, latest=7).positions(image(7), wall_ms=150)

    assert (offset, times) == (4, [100, NEVER_MS])


def test_who_is_silent_stays_where_it_was() -> None:
    ((_, offset, *_),) = report(7, latest=7).positions(image(9, fenced=True), wall_ms=150)

    assert offset == 7


def test_who_has_missed_a_heartbeat_is_not_taken_to_have_what_came_since() -> None:
    ((_, offset, *times),) = report(7, latest=7).positions(image(9), wall_ms=1_101)

    assert (offset, times) == (7, [100, 100])


def test_controller_is_where_its_log_ends() -> None:
    ((_, offset, *times),) = report(5, latest=7, broker_id=ME).positions(image(9), wall_ms=150)

    assert (offset, times) == (9, [150, 150])
