"""The fields of a public value are keywords, so that a release can add one at any position."""

import dataclasses

import pytest

from ottla import client

POSITIONAL = {"ConfigChange", "ConfigResource", "MoveGoal", "NewTopic"}
"""Programs write these. The test of the latest release's surface keeps their order."""

VALUES = [name for name in client.__all__ if dataclasses.is_dataclass(getattr(client, name))]


@pytest.mark.parametrize("name", VALUES)
def test_only_the_listed_values_have_positional_fields(name):
    fields = dataclasses.fields(getattr(client, name))

    assert any(not each.kw_only for each in fields) == (name in POSITIONAL)


def test_calls_of_the_manual_need_no_keywords():
    assert client.NewTopic("orders", 3).partitions == 3
    assert client.TopicPartition("a", 0).partition == 0
