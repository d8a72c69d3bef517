"""A group's lag in seconds: the age of its oldest unread record."""


def age_seconds(written_ms: int | None, *, now_ms: float) -> int:
    """Return how old a record is; 0 if there is none, or if its time lies ahead or is unknown."""
    if written_ms is None or written_ms < 0:
        return 0
    return max(0, int(now_ms - written_ms) // 1000)
