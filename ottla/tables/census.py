"""Counts over all values of a read, for the decisions that depend on shares.

A type can widen with each record, but a share can rise and fall. So it is never taken from a
sample. Counting costs another pass, and happens only when such a decision comes up.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from ottla.common.record.tabular import VALUE

STRUCTURED_RATIO: Final = 0.1
"""If more of the values are JSON objects or have a schema, the others are malformed."""

FREQUENT_RATIO: Final = 0.05
FREQUENT_FIELDS_MAX: Final = 200
"""Of too many fields, those that this share of the values has are still columns."""

NAMES_MAX: Final = 100_000
"""Names that are counted at once. Beyond that, the rarer half is forgotten."""


class Census(NamedTuple):
    """Numbers of values that are not null."""

    values: int = 0
    size_bytes: int = 0
    objects: int = 0
    with_schema: int = 0
    with_value_field: int = 0

    @classmethod
    def of(cls, values: pa.Array, with_schema: int) -> Census:
        """Count values, of which so many name a known schema."""
        objects = values.filter(pc.match_substring_regex(values, r'^\s*\{\s*["}]'))
        return cls(
            len(values) - values.null_count,
            pc.sum(pc.binary_length(values), min_count=0).as_py(),
            len(objects),
            with_schema,
            pc.match_substring_regex(objects, rf'(?i)"{VALUE}"\s*:').true_count,
        )

    def plus(self, other: Census) -> Census:
        """Return the counts of both."""
        return Census(*(one + two for one, two in zip(self, other, strict=True)))

    @property
    def structured(self) -> int:
        """The values that have fields."""
        return self.objects + self.with_schema

    def is_text(self, *, wants_lines: bool) -> bool:
        """Return whether values, of which some are not JSON, are all read as text.

        A reader ``wants_lines`` if it names the column of the text, unless that may be a field.
        """
        if wants_lines and not self.with_schema and not self.with_value_field:
            return True
        return self.structured <= STRUCTURED_RATIO * self.values


def frequent_fields(rows: Iterable[dict[str, Any]]) -> set[str]:
    """Return the names that many rows have."""
    counts, total = Counter[str](), 0
    for row in rows:
        counts.update(row.keys())
        total += 1
        if len(counts) > NAMES_MAX:
            counts = Counter(dict(counts.most_common(NAMES_MAX // 2)))
    most = counts.most_common(FREQUENT_FIELDS_MAX)
    return {name for name, count in most if count >= FREQUENT_RATIO * total}
