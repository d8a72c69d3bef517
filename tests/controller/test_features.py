"""A level rises by hand, to what every broker can read, and never falls."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from google.protobuf.descriptor import Descriptor

from ottla.controller import records
from ottla.controller.controller import Controller
from ottla.controller.features import migrate
from ottla.controller.requests import EstablishCluster, SetFeatureLevel
from ottla.controller.topics import TopicDefaults
from ottla.model.data_protection import DataProtection
from ottla.model.errors import InvalidRequestError, UnsupportedVersionError
from ottla.model.metadata_levels import FIRST_LEVEL, LATEST_LEVEL, LEVEL_MIN, VERSIONS, WRITTEN_FROM
from ottla.model.replacing import replace
from ottla.v1.metadata_record_pb2 import MetadataRecord
from tests.controller.metadata import CLUSTER_ID, Metadata


def level(level: int, name: str = "metadata.version") -> SetFeatureLevel:
    return SetFeatureLevel(name=name, level=level)


def upgraded(*, brokers: int = 0) -> Metadata:
    """A cluster that the first version made, with brokers of this one."""
    return Metadata(brokers=brokers, of_first_version=True)


def test_new_cluster_begins_at_the_latest_level() -> None:
    assert Metadata().machine.image.metadata_level == LATEST_LEVEL


def test_cluster_of_the_first_version_is_at_the_first_level() -> None:
    assert upgraded().machine.image.metadata_level == FIRST_LEVEL


def test_older_cluster_is_migrated_once_by_one_entry_and_keeps_its_id() -> None:
    metadata = upgraded()
    metadata.register(3, level=FIRST_LEVEL)
    entries = len(metadata.log)

    for _ in range(2):
        assert metadata.submit(EstablishCluster(cluster_id="another")) == CLUSTER_ID

    assert (metadata.machine.image.metadata_level, len(metadata.log)) == (LEVEL_MIN, entries + 1)


def test_migration_records_that_data_with_users_is_protected() -> None:
    metadata = upgraded()
    state = metadata.machine.state
    with_user = replace(state, image=replace(state.image, user_credentials={("ann", 1): None}))

    metadata.carry_out(migrate(with_user, broker_configs={}))

    assert metadata.machine.image.data_protection == DataProtection(restricts_clients=True)


def test_migration_leaves_open_data_open() -> None:
    metadata = upgraded()

    metadata.submit(EstablishCluster(cluster_id="ignored"))

    assert metadata.machine.image.data_protection is None


def test_level_is_raised_once() -> None:
    metadata = upgraded(brokers=3)
    metadata.submit(level(LATEST_LEVEL))

    assert metadata.machine.state.feature_levels == {"metadata.version": LATEST_LEVEL}
    assert metadata.machine.image.metadata_level == LATEST_LEVEL
    assert metadata.controller.decide(level(LATEST_LEVEL), 0).steps == ()


def test_level_that_is_only_validated_is_not_set() -> None:
    metadata = upgraded()

    metadata.submit(SetFeatureLevel(name="metadata.version", level=1, validate_only=True))

    assert metadata.machine.state.feature_levels == {}


@pytest.mark.parametrize("wanted", [-1, LATEST_LEVEL + 1])
def test_level_that_this_version_does_not_support_is_refused(wanted: int) -> None:
    with pytest.raises(InvalidRequestError, match=f"supports up to {LATEST_LEVEL}"):
        upgraded().controller.decide(level(wanted), 0)


def test_level_does_not_fall() -> None:
    with pytest.raises(
        InvalidRequestError, match=f"at level {LATEST_LEVEL} and cannot be set to 1"
    ):
        Metadata().controller.decide(level(1), 0)


def test_level_that_a_registered_broker_cannot_read_is_refused_with_its_name() -> None:
    metadata = upgraded(brokers=2)
    metadata.register(3, level=FIRST_LEVEL)

    with pytest.raises(InvalidRequestError, match=r"older version: 3 \(0\.1\.0\)"):
        metadata.submit(level(LATEST_LEVEL))


def test_old_broker_that_came_back_with_this_version_holds_the_level_no_longer() -> None:
    metadata = upgraded()
    metadata.register(3, level=FIRST_LEVEL)
    metadata.register(3, incarnation=2)

    metadata.submit(level(LATEST_LEVEL))

    assert metadata.machine.image.metadata_level == LATEST_LEVEL


def test_broker_that_an_old_controller_registered_says_its_level_again() -> None:
    metadata = upgraded()
    epoch = metadata.register(3, level=FIRST_LEVEL)

    assert metadata.register(3) == epoch
    assert metadata.broker(3).metadata_level == LATEST_LEVEL


def test_broker_that_cannot_read_the_level_is_refused_with_the_version_it_needs() -> None:
    with pytest.raises(UnsupportedVersionError, match=r"level 9, which needs 0\.9\.0 or later"):
        Metadata().register(1, level=FIRST_LEVEL)


def test_unknown_feature_is_refused_with_those_there_are() -> None:
    metadata = Metadata()

    with pytest.raises(
        InvalidRequestError, match=r"'magic'; the only feature is metadata\.version"
    ):
        metadata.controller.decide(level(1, "magic"), 0)


def test_request_of_no_known_kind_is_a_bug() -> None:
    metadata = Metadata()
    controller = Controller(
        metadata.machine, new_topic_id=metadata._new_topic_id, defaults=TopicDefaults()
    )

    with pytest.raises(AssertionError):
        controller.decide("please", 0)  # type: ignore[arg-type]


# --- What the log may hold ---


def paths(message: Descriptor, prefix: str = "") -> Iterator[str]:
    for field in message.fields:
        yield f"{prefix}{field.name}"
        if field.message_type is not None:
            yield from paths(field.message_type, f"{prefix}{field.name}.")


def test_everything_new_in_a_record_has_a_level() -> None:
    """If this fails, ottla/model/metadata_levels.py says what to do about a new record."""
    released = set(Path(__file__).with_name("records_of_0_8_0.txt").read_text().split())

    assert set(paths(MetadataRecord.DESCRIPTOR)) == released | WRITTEN_FROM.keys()


def test_every_level_that_something_needs_names_its_version() -> None:
    assert set(WRITTEN_FROM.values()) <= VERSIONS.keys()


@pytest.mark.parametrize(
    ("written_from", "needed"),
    [
        ({}, FIRST_LEVEL),
        ({"topic_created": 8}, FIRST_LEVEL),
        ({"broker_config_changed": 8}, 8),
        ({"broker_config_changed": 8, "broker_config_changed.value": 9}, 9),
        ({"broker_config_changed.broker_id": 8}, FIRST_LEVEL),
    ],
)
def test_record_needs_the_highest_level_of_its_kind_and_of_the_fields_it_sets(written_from, needed):
    record = records.broker_config_changed(None, "log.retention.ms", "1")

    assert records.level_needed(record, written_from) == needed
