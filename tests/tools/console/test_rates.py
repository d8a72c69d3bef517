"""Rates of topics are what was added between two looks."""

from ottla.tools.console.rates import SAMPLE_AGE_MAX_MS, Amount, Rates


def rates(*samples: tuple[int, Amount]) -> Rates:
    found = Rates()
    for now_ms, amount in samples:
        found.add(now_ms, {"web": amount})
    return found


def test_first_look_knows_no_rate() -> None:
    assert rates((100_000, Amount(5, 50))).of("web") is None


def test_rate_is_per_second() -> None:
    found = rates((100_000, Amount(5, 50)), (102_000, Amount(25, 450)))

    assert found.of("web") == Amount(10, 200)


def test_topic_that_shrank_has_a_rate_of_zero() -> None:
    found = rates((100_000, Amount(5, 50)), (102_000, Amount(5, 10)))

    assert found.of("web") == Amount(0, 0)


def test_rate_after_a_long_pause_is_not_known() -> None:
    found = rates((100_000, Amount(5, 50)), (100_001 + SAMPLE_AGE_MAX_MS, Amount(9, 90)))

    assert found.of("web") is None


def test_two_looks_within_a_second_count_as_one() -> None:
    found = rates((100_000, Amount(0, 0)), (100_900, Amount(9, 9)), (101_000, Amount(10, 10)))

    assert found.of("web") == Amount(10, 10)
