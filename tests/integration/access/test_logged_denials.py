"""Denials are logged without flooding the log, however many there have been."""

import logging

import pytest

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.common.runtime.cache import entry_bytes
from ottla.common.runtime.logging import DIAGNOSTICS_SILENCE_MS
from ottla.model.acls import Operation
from ottla.model.limits import SMALL_CACHE_BYTES_MAX
from tests.cluster.world import ManualClock
from tests.integration.access.checked_services import Cluster


@pytest.fixture
def clock():
    return ManualClock()


@pytest.fixture
def deny(clock):
    authorizer = Authorizer(Cluster(), super_users=(), allow_without_rule=False, clock=clock)
    before = CALLER.set(Caller("User:ann", "127.0.0.1"))
    yield lambda topic: authorizer.refusal_of_topic(Operation.READ, topic)
    CALLER.reset(before)


def test_repeated_denial_is_logged_again_after_a_pause(deny, clock, caplog):
    caplog.set_level(logging.INFO, "ottla")
    counts = []

    for pause_ms in (0, DIAGNOSTICS_SILENCE_MS - 1, 1):
        clock.passed_ms += pause_ms
        deny("orders")
        counts.append(len(caplog.records))

    assert counts == [1, 1, 2]


@pytest.mark.extended
def test_new_denial_is_logged_after_more_than_can_be_remembered(deny, caplog):
    for number in range(SMALL_CACHE_BYTES_MAX // entry_bytes()):
        deny(str(number))
    caplog.set_level(logging.INFO, "ottla")
    caplog.clear()

    deny("orders")

    assert [each.ottla_fields["resource"] for each in caplog.records] == ["topic orders"]
