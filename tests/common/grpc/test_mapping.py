"""Values and messages convert by the names and types of their fields."""

from dataclasses import make_dataclass

import pytest

from ottla.common.grpc.mapping import message_of, value_of
from ottla.model.administration import (
    CompactionProgress,
    ConfigEntry,
    ConfigSource,
    LogDirectory,
    Machine,
)
from ottla.model.errors import InvalidRequestError
from ottla.model.moves import MoveGoal
from ottla.v1 import cluster_pb2, configs_pb2

FULL = LogDirectory(
    path="/data", error=None, total_bytes=10, usable_bytes=0, partitions=(), is_full=True
)


def test_message_may_omit_the_prefix_of_a_flag():
    message = cluster_pb2.LogDirectory(path="/data", total_bytes=10, full=True)

    assert message_of(cluster_pb2.LogDirectory, FULL) == message
    assert value_of(LogDirectory, message) == FULL


def test_given_fields_replace_converted_ones():
    assert not message_of(cluster_pb2.LogDirectory, FULL, full=False).full
    assert value_of(LogDirectory, cluster_pb2.LogDirectory(), is_full=True).is_full


@pytest.mark.parametrize(("code", "kind"), [(0, type(None)), (42, InvalidRequestError)])
def test_error_is_decoded_by_its_code(code, kind):
    message = cluster_pb2.LogDirectory(error={"code": code, "message": "text"})

    assert type(value_of(LogDirectory, message).error) is kind


@pytest.mark.parametrize("growth", [None, 0, 5])
def test_optional_field_distinguishes_zero_from_none(growth):
    machine = Machine(disk_growth_bytes_per_hour=growth)

    assert value_of(Machine, message_of(cluster_pb2.Machine, machine)) == machine


def test_zero_is_none_in_a_field_without_presence():
    assert value_of(CompactionProgress, cluster_pb2.CompactionProgress()).finished_at_ms is None


def test_enum_value_of_a_later_version_is_unknown():
    assert value_of(ConfigEntry, configs_pb2.ConfigEntry(source=99)).source is ConfigSource.UNKNOWN


def test_unknown_value_of_an_enum_without_a_fallback_is_rejected():
    with pytest.raises(ValueError, match="99"):
        value_of(MoveGoal, cluster_pb2.MoveGoal(kind=99))


@pytest.mark.parametrize("field", [("colour", str), ("port", str), ("host", Machine)])
def test_field_that_does_not_fit_the_message_is_a_bug(field):
    with pytest.raises(AssertionError, match=field[0]):
        value_of(make_dataclass("Listener", [field]), cluster_pb2.KafkaListener())
