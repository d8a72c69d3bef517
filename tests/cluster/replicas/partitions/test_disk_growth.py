"""A disk's growth is an average over a day, and unknown at first."""

from ottla.cluster.replicas.partitions.disk_growth import DiskGrowth

HOUR_MS = 3_600_000


def test_growth_is_unknown_for_six_hours() -> None:
    growth = DiskGrowth()
    growth.note(0, 1000)
    growth.note(6 * HOUR_MS - 1, 500)

    assert growth.bytes_per_hour() is None


def test_growth_is_what_is_taken_in_an_hour() -> None:
    growth = DiskGrowth()
    growth.note(0, 1000)
    growth.note(6 * HOUR_MS, 400)

    assert growth.bytes_per_hour() == 100


def test_a_disk_that_gets_emptier_shrinks() -> None:
    growth = DiskGrowth()
    growth.note(0, 400)
    growth.note(6 * HOUR_MS, 1000)

    assert growth.bytes_per_hour() == -100


def test_what_was_longer_than_a_day_ago_does_not_count() -> None:
    growth = DiskGrowth()
    growth.note(0, 1_000_000)
    growth.note(2 * HOUR_MS, 1000)
    growth.note(25 * HOUR_MS, 1000)

    assert growth.bytes_per_hour() == 0
