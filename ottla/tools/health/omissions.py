"""Records what the checks could not see, so that a partial result never passes for a whole one.

What the user may not see, or what an older broker does not offer, is only listed. Any other
omission may hide a problem that the user expects to be told of, so it is also a finding.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final

from ottla.model.errors import (
    ClusterAuthorizationError,
    GroupAuthorizationError,
    OttlaError,
    TopicAuthorizationError,
    TransactionalIdAuthorizationError,
    UnsupportedVersionError,
)
from ottla.model.wording import named
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

_EXPECTED: Final = (
    ClusterAuthorizationError,
    GroupAuthorizationError,
    TopicAuthorizationError,
    TransactionalIdAuthorizationError,
    UnsupportedVersionError,
)


class Omissions:
    """The omissions of one run of the checks."""

    def __init__(self) -> None:
        self.unseen: list[str] = []
        """What could not be looked at, each with the reason; see :attr:`Facts.unseen`."""
        self.unchecked: list[str] = []
        """The unseen parts that checks need and the user may see; see :attr:`Facts.unchecked`."""

    def add(self, what: str, error: OttlaError, *, is_needed: bool = True) -> None:
        """Record one omission. ``is_needed`` says whether a warning may depend on it."""
        self.unseen.append(f"{what}: {error}")
        if is_needed and not isinstance(error, _EXPECTED):
            self.unchecked.append(what)

    def add_failures(
        self, noun: str, results: Mapping[str, object], *, is_needed: bool = True
    ) -> bool:
        """Record the errors among ``results``, one line per type; return whether there are any."""
        alike: dict[type, dict[str, OttlaError]] = defaultdict(dict)
        for name, result in results.items():
            if isinstance(result, OttlaError):
                alike[type(result)][name] = result
        for errors in alike.values():
            name, error = next(iter(errors.items()))
            what = f"{noun} {name}"
            if len(errors) > 1:
                part, of, kind = noun.rpartition(" of ")
                what = f"{part}{of}{len(errors):,} of {len(results):,} {kind}s ({named([*errors])})"
            self.add(what, error, is_needed=is_needed)
        return bool(alike)


def check_omissions(facts: Facts) -> Iterator[Finding]:
    """Warn of omissions, unless an outage explains them, which has its own finding."""
    if facts.unchecked and not (facts.silent_brokers or facts.cluster.offline_partitions):
        yield Finding(
            severity=Severity.WARNING,
            check="omissions",
            problem=f"The checks may have missed a problem, because they did not see "
            f"{named(facts.unchecked)}.",
            remedy="Repeat them. If this persists, remove the cause that is listed with each "
            "omission, such as an overloaded broker.",
        )
