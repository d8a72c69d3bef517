"""A refusal reaches the application once, again while it lasts, and not after it is over."""

from ottla.client.consumer.rejections import REPEAT_MS, Rejections
from ottla.model.errors import TopicAuthorizationError


def raised(refusals, now_ms, *sources, text="orders"):
    for source in sources:
        refusals.note(source, TopicAuthorizationError(text), now_ms)
    return [str(refusals.take()) for _ in range(len(refusals.unraised))]


def test_refusal_of_many_partitions_is_raised_once_per_interval():
    refusals = Rejections()

    assert raised(refusals, 0, 1, 2, 3) == ["orders"]
    assert raised(refusals, REPEAT_MS - 1, 1, 2, 3) == []
    assert raised(refusals, REPEAT_MS - 1, 4, text="refunds") == ["refunds"]
    assert raised(refusals, REPEAT_MS, 1, 2, 3) == ["orders"]


def test_refusal_is_over_when_its_last_source_succeeds():
    refusals = Rejections()
    raised(refusals, 0, 1, 2)

    refusals.clear(1)
    assert raised(refusals, 1, 2) == []
    refusals.clear(2)
    assert raised(refusals, 2, 2) == ["orders"]


def test_refusal_that_is_over_is_not_raised():
    refusals = Rejections()
    refusals.note(1, TopicAuthorizationError("orders"), 0)

    refusals.clear(1)

    assert raised(refusals, 1) == []
