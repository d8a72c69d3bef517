"""Import paths, pickles and comparisons of the values of earlier releases still work."""

import pickle
from dataclasses import fields
from importlib import import_module

import pytest

from ottla import client
from ottla.client import blocking
from ottla.client.addresses import Address
from ottla.model.errors import InvalidRecordError


@pytest.mark.parametrize(
    ("module", "value"),
    [
        ("admin", client.NewTopic),
        ("admin_groups", client.GroupDescription),
        ("admin_values", client.ConfigResource),
        ("admin_values", client.NewTopic),
        ("blocking_admin", blocking.Admin),
        ("blocking_consumer", blocking.RebalanceListener),
        ("blocking_producer", blocking.DeliveryHandle),
        ("consumer", client.ConsumerRecord),
        ("consumer_record", client.ConsumerRecord),
        ("delivery", client.RecordMetadata),
        ("producer", client.RecordMetadata),
        ("rebalance_listener", client.RebalanceListener),
    ],
)
def test_pickle_finds_a_class_under_its_former_path(module, value):
    assert pickle.loads(f"cottla.client.{module}\n{value.__name__}\n.".encode()) is value


@pytest.mark.parametrize("module", ["admin", "admin_values"])
def test_former_module_has_only_public_names(module):
    assert not hasattr(import_module(f"ottla.client.{module}"), "import_module")


def test_module_that_never_existed_is_not_found():
    with pytest.raises(ModuleNotFoundError):
        import_module("ottla.client.values")


@pytest.mark.parametrize(
    ("value", "first_fields"),
    [
        (client.BrokerAddress, 6),
        (client.BrokerDescription, 4),
        (client.ClusterDescription, 8),
        (client.HostedPartition, 7),
        (client.LogDirectory, 5),
        (client.QuorumNode, 4),
    ],
)
def test_fields_that_a_pickle_lacks_get_their_defaults(value, first_fields):
    state = list(range(first_fields))
    loaded = value.__new__(value)

    loaded.__setstate__(state)

    made = value(**{field.name: one for field, one in zip(fields(value), state, strict=False)})
    assert repr(loaded) == repr(made)


def test_value_with_all_fields_survives_pickling():
    broker = client.BrokerAddress(1, Address("a", 1), "", is_fenced=False, version="0.3.0")

    assert pickle.loads(pickle.dumps(broker)).version == "0.3.0"


def test_broker_address_made_by_hand_equals_that_of_a_broker():
    made = client.BrokerAddress(1, Address("a", 1), "", is_fenced=False)
    described = client.BrokerAddress(1, Address("a", 1), "", is_fenced=False, version="0.3.0")

    assert made == described


@pytest.mark.parametrize("blamed", [{"record_indexes": [2]}, {"records": {2: "has no key"}}])
def test_invalid_record_error_names_the_indexes_of_its_records(blamed):
    error = InvalidRecordError("invalid", **blamed)

    assert (list(error.record_indexes), list(error.records)) == ([2], [2])
