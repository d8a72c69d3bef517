"""Checks of the links from followers to their leaders, from what each follower reports."""

from collections.abc import Iterator
from typing import Final

from ottla.model.administration import LinkFailure
from ottla.model.wording import named
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

LINKS: Final = "replication links"


def unlinked_followers(facts: Facts) -> set[int]:
    """Return the brokers that cannot replicate from a leader that runs."""
    return {each for followers in _failures(facts, stops=True).values() for each in followers}


def check_links(facts: Facts) -> Iterator[Finding]:
    """Find leaders that their followers cannot call, or can call only on the gRPC port."""
    for leader, followers in _failures(facts, stops=True).items():
        yield Finding(
            severity=Severity.ERROR,
            check=LINKS,
            problem=f"Broker {named(sorted(followers))} cannot replicate from broker {leader}: "
            f"{_first_reason(followers)}.",
            remedy="Remove that cause in the network, the proxy or the certificates between the "
            f"brokers; followers keep retrying. Until then, writes to broker {leader} may fail.",
        )
    for leader, followers in _failures(facts, stops=False).items():
        yield Finding(
            severity=Severity.NOTE,
            check=LINKS,
            problem=f"Broker {named(sorted(followers))} cannot use the replication port of broker "
            f"{leader}, and uses its slower gRPC port: {_first_reason(followers)}.",
            remedy="Open the port of grpc.replication.listen between the brokers.",
        )


def _failures(facts: Facts, *, stops: bool) -> dict[int, dict[int, LinkFailure]]:
    """Return the failures by leader and follower. Another check reports a leader that is down."""
    found: dict[int, dict[int, LinkFailure]] = {}
    silent = facts.silent_brokers
    for follower, answer in sorted(facts.answers.items()):
        for each in answer.broker.link_failures:
            if each.stops_replication == stops and each.leader_id not in silent:
                found.setdefault(each.leader_id, {})[follower] = each
    return found


def _first_reason(followers: dict[int, LinkFailure]) -> str:
    return next(iter(followers.values())).reason.removesuffix(".")
