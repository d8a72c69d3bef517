"""A subscription whose start cannot be honoured is rejected with the reason."""

import pytest

from ottla.cluster.api.subscribe import FromOffsets, FromTime, SubscribeRequest
from ottla.cluster.serving.subscribe.options import checked
from ottla.model.errors import InvalidRequestError


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"group": "g", "start": FromOffsets({0: 1})}, "with a group cannot start at offsets"),
        ({"queue": True, "start": FromOffsets({0: 1})}, "with a group cannot start at offsets"),
        ({"start": FromOffsets({3: -1})}, "-1 is not a valid offset for partition 3"),
        ({"start": FromOffsets({0: 2**63})}, "is not a valid offset"),
        ({"queue": True, "start": FromTime(1)}, "a queue cannot start at a time"),
        ({"start": FromTime(-1)}, "-1 is not a valid timestamp"),
        ({"group": "g", "position": "other"}, "is not the position of a subscription with a group"),
    ],
)
def test_invalid_start_is_rejected(options, reason):
    with pytest.raises(InvalidRequestError, match=reason):
        checked(SubscribeRequest(topic="web", **options))
