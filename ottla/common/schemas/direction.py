"""The wording of a comparison, which asks whether a reader's schema can read a writer's data."""

from enum import Enum

from ottla.common.schemas.errors import abbreviated
from ottla.common.schemas.model import Incompatibility


class Direction(Enum):
    """Which schema reads. The user can change only the new one, so remedies differ."""

    BACKWARD = ("the new schema", "the old schema")
    FORWARD = ("the old schema", "the new schema")

    def __init__(self, reader: str, writer: str) -> None:
        self.reader = reader
        self.writer = writer

    def problem(
        self, path: str, reason: str, remedy: str, forward_remedy: str | None = None
    ) -> Incompatibility:
        """Describe an incompatibility; ``remedy`` serves both directions if it is the only one."""
        is_backward = self is Direction.BACKWARD
        if forward_remedy is not None and not is_backward:
            remedy = forward_remedy
        return Incompatibility(abbreviated(path), reason, remedy, is_backward=is_backward)

    def old_and_new(self, of_reader: str, of_writer: str) -> tuple[str, str]:
        """Order two descriptions by time."""
        return (of_writer, of_reader) if self is Direction.BACKWARD else (of_reader, of_writer)
