"""Gives each test the environment of an application, with its own topics on a shared broker."""

from uuid import uuid4

import pytest
from eventsourcing.utils import Environment

from ottla.eventsourcing import OttlaFactory


@pytest.fixture
def environment(ottla_shared_broker):
    return {
        "PERSISTENCE_MODULE": "ottla.eventsourcing",
        "OTTLA_BOOTSTRAP": ottla_shared_broker.grpc,
        "OTTLA_TOPIC_PREFIX": f"{uuid4().hex}-",
    }


@pytest.fixture
def factory(environment):
    factory = OttlaFactory(Environment("Shop", environment))
    yield factory
    factory.close()
