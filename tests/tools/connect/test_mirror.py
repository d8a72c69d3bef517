"""The address of a cluster becomes the settings of a connector."""

import pytest

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.mirror import connector_config


def test_records_and_offsets_are_copied_by_connectors_that_share_what_they_remember():
    records = connector_config("kafka://a.example:9092,b.example:9092", topics=["orders", "web.*"])
    offsets = connector_config("kafka://a.example:9092,b.example:9092", groups=["billing"])

    assert (records["topics"], offsets["groups"]) == ("orders,web.*", "billing")
    assert records["source.cluster.bootstrap.servers"] == "a.example:9092,b.example:9092"
    assert records["source.cluster.alias"] == offsets["source.cluster.alias"]


@pytest.mark.parametrize("address", ["kafka://", "kafka://ann:secret@a:9092", "kafka://a:9092/b"])
def test_what_cannot_be_an_address_is_refused(address):
    with pytest.raises(ConnectError, match="not a cluster"):
        connector_config(address, topics=["orders"])


@pytest.mark.parametrize("what", [{}, {"topics": ["a"], "groups": ["b"]}])
def test_a_connector_copies_either_records_or_offsets(what):
    with pytest.raises(ConnectError, match="specify what to copy"):
        connector_config("kafka://a:9092", **what)
