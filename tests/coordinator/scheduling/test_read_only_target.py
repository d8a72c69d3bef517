"""A record for a mirror's copy is rejected when it is scheduled, not when it is due."""

from uuid import UUID

import pytest

from ottla.common.record import schedule_headers
from ottla.coordinator.scheduling.records import Target
from ottla.coordinator.scheduling.requests import to_store
from ottla.model.errors import PolicyViolationError


def test_record_for_a_copy_is_not_stored():
    headers = [(schedule_headers.TOPIC, b"web"), (schedule_headers.DELAY, b"5")]
    request = schedule_headers.parse_request(None, b"value", headers, wall_ms=1)
    target = Target("web", UUID(int=1), [True], 1_000, is_compacted=False, mirror_source="old")

    with pytest.raises(PolicyViolationError, match="read-only copy of old"):
        to_store(request, lambda _: target, b"id")
