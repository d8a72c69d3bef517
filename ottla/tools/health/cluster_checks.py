"""Checks of the cluster as a whole: replicas, leaders, the quorum, settings, versions."""

import shlex
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Final

from ottla.client.admin.servers import Server
from ottla.client.admin.values import BrokerAddress, PartitionDescription
from ottla.model.demotion import DemotionCause
from ottla.model.ids import NO_BROKER
from ottla.model.limits import REPLICAS_FOR_FAILOVER
from ottla.model.replica_health import is_under_replicated, lagging_replicas, required_replicas
from ottla.model.wording import counted, duration, named, plural
from ottla.tools.health.commands import about
from ottla.tools.health.facts import Facts, number
from ottla.tools.health.finding import Finding, Severity, first_topics
from ottla.tools.health.link_checks import LINKS, unlinked_followers
from ottla.tools.health.plan_checks import plan_name

CERTIFICATE_WARNING_MS: Final = 30 * 86_400_000
"""Enough time to renew a certificate during working hours."""
SEGMENT_MIN_MS: Final = 60_000
"""Shorter segments are not advised: each is some files."""
LEADERS_ELSEWHERE_SHARE_MAX: Final = 0.1
"""The largest share of partitions that may be led by other than their preferred replica, like
Kafka's ``leader.imbalance.per.broker.percentage``."""
LEADERS_BEYOND_SHARE_MAX: Final = 0.5
LEADERS_BEYOND_SHARE_MIN: Final = 3
"""A few partitions cannot be spread evenly."""


def check_brokers(facts: Facts) -> Iterator[Finding]:
    """Find servers and brokers that are not serving or do not respond, with what follows."""
    nodes = facts.quorum.nodes if facts.quorum else ()
    voters = {node.broker_id for node in nodes if node.is_voter}
    servers = facts.dead_servers
    alone = facts.silent_brokers.difference(*(each.broker_ids for each in servers))
    lacking, cause = _under_replicated(facts)
    lacking = lacking if cause == "brokers" else []
    offline, cause = _offline(facts)
    offline = offline if cause == "brokers" else []
    for server in servers:
        yield _dead_server(server, voters, offline, lacking)
        offline = lacking = []  # only the first finding names them
    for broker in facts.cluster.brokers:
        if broker.broker_id in alone:
            yield _silent_broker(facts, broker, voters, lacking)
            lacking = []


def _dead_server(
    server: Server, voters: set[int], offline: list[str], lacking: list[str]
) -> Finding:
    ids = ", ".join(map(str, server.broker_ids))
    problem = f"Server {server.name} is down or unreachable (brokers {ids})."
    remedy = (
        "Check that the machine and its brokers are running. If it is permanently lost, replace "
        "it as in docs/servers.md."
    )
    if offline:
        problem += f" {_offline_text(offline)}."
    if lacking:
        problem += f" {_lacking_text(lacking)}."
    if voters.intersection(server.broker_ids):
        remedy += " While it is down, restart no other server."
    return Finding(
        severity=Severity.ERROR,
        check="brokers",
        problem=problem,
        remedy=remedy,
        command="ottla cluster status",
        topics=first_topics(name.rpartition("-")[0] for name in (*offline, *lacking)),
    )


def _silent_broker(
    facts: Facts, broker: BrokerAddress, voters: set[int], lacking: list[str]
) -> Finding:
    state = "is not serving" if broker.is_fenced else "does not respond"
    remedy = "Check that it is running and reachable, and that its machine is not overloaded."
    if broker.broker_id in facts.saturated_brokers:
        remedy = "It is running but saturated: reduce its load, and it rejoins the cluster."
    elif broker.broker_id in facts.loads:
        remedy = "It is running: check its log, and its connection to the controller."
    elif broker.is_fenced:
        first = "make another broker a voter in its place, then " * (broker.broker_id in voters)
        remedy = (
            "Start it if it has stopped; otherwise check its log and its machine's load. If it "
            f"is permanently lost, {first}drain and remove it."
        )
    if broker.broker_id in voters:
        remedy += " It is a voter, and the controller needs a majority of them."
    if lacking:
        state += f", and {_lacking_text(lacking)}"
    demoted = f" {broker.demotion.describe(broker.broker_id)}." if broker.demotion else ""
    return Finding(
        severity=Severity.ERROR,
        check="brokers",
        problem=f"Broker {broker.broker_id} at {broker.address} {state}.{demoted}",
        remedy=remedy,
        command="ottla cluster status",
        broker_id=broker.broker_id,
        topics=first_topics(name.rpartition("-")[0] for name in lacking),
    )


def _partitions(facts: Facts) -> list[tuple[str, PartitionDescription]]:
    """Return all partitions with their names, those of internal topics last."""
    topics = sorted(facts.topics, key=lambda topic: topic.is_internal)
    return [(f"{t.name}-{p.partition}", p) for t in topics for p in t.partitions]


def _under_replicated(facts: Facts) -> tuple[list[str], str]:
    """Return their names, and a check that explains them if all lagging replicas have one."""
    found = {name: part for name, part in _partitions(facts) if is_under_replicated(part)}
    lagging = {
        replica
        for part in found.values()
        for replica in lagging_replicas(required_replicas(part), part.in_sync_replicas)
    }
    explained = {
        "brokers": facts.silent_brokers,
        "disks": facts.unwritable_brokers,
        "demotions": {*facts.demotions},
        LINKS: unlinked_followers(facts),
    }
    if lagging.difference(*explained.values()):
        return list(found), ""
    return list(found), next((check for check, its in explained.items() if its & lagging), "")


def _offline(facts: Facts) -> tuple[list[str], str]:
    """Return their names, and the check of brokers if each has a replica on a dead server."""
    found = {name: part for name, part in _partitions(facts) if part.leader == NO_BROKER}
    dead = {broker_id for each in facts.dead_servers for broker_id in each.broker_ids}
    is_explained = all(dead.intersection(part.replicas) for part in found.values())
    return list(found), "brokers" if is_explained else ""


def _offline_text(names: list[str]) -> str:
    return (
        f"{counted(len(names), 'partition')} {plural(len(names), 'is', 'are')} offline (no leader) "
        f"and cannot be read or written: {named(names)}"
    )


def _lacking_text(names: list[str]) -> str:
    are = plural(len(names), "is", "are")
    return f"{counted(len(names), 'partition')} {are} under-replicated: {named(names)}"


def check_quorum(facts: Facts) -> Iterator[Finding]:
    """Find voters that are missing or refused, and a quorum without a majority."""
    if facts.quorum is None:
        return
    voters = [node for node in facts.quorum.nodes if node.is_voter]
    linked = [node for node in voters if node.is_connected]
    if facts.cluster.controller_id == NO_BROKER or 2 * len(linked) <= len(voters):
        yield Finding(
            severity=Severity.ERROR,
            check="metadata quorum",
            problem=f"{len(linked)} of {len(voters)} voters are connected, so there is no "
            "controller and metadata cannot change.",
            remedy="Start the other voters.",
            command="ottla cluster status",
        )
    elif len(linked) < len(voters):
        unlinked = {n.broker_id for n in voters if not (n.is_connected or n.offered_directory_id)}
        if missing := sorted(unlinked):
            yield Finding(
                severity=Severity.WARNING,
                check="metadata quorum",
                problem=f"{counted(len(missing), 'voter')} of {len(voters)} cannot be reached: "
                f"broker {named(missing)}.",
                remedy="Start it: without a majority of the voters there is no controller. If it "
                "is permanently lost, make another broker a voter in its place.",
                command="ottla cluster status",
                caused_by=_why_unlinked(facts, unlinked),
            )
    for node in voters:
        if node.offered_directory_id:
            yield Finding(
                severity=Severity.ERROR,
                check="metadata quorum",
                problem=f"Voter {node.broker_id} is rejected because it has lost its data "
                "directory.",
                remedy="Mount the old disk if it still exists; otherwise readmit the voter. It "
                "gets back only the records that other replicas have.",
                command=f"ottla cluster readmit-voter {node.broker_id}",
            )


def _why_unlinked(facts: Facts, voters: set[int]) -> str:
    if voters <= facts.silent_brokers:
        return "brokers"
    # Either end of a broken link may be the demoted one.
    return "demotions" if facts.demoted_for(DemotionCause.LINK) else ""


def check_voter_racks(facts: Facts) -> Iterator[Finding]:
    """Find a rack with several voters whose loss would leave no majority.

    As in the placement of replicas, the host stands for the rack of a broker without one.
    """
    if facts.quorum is None:
        return
    voters = {node.broker_id for node in facts.quorum.nodes if node.is_voter}
    places = {
        broker.broker_id: f"Rack {broker.rack}" if broker.rack else f"Host {broker.address.host}"
        for broker in facts.cluster.brokers
    }
    if len(set(places.values())) == 1 and not facts.cluster.brokers[0].rack:
        return  # a cluster on one machine is not meant to survive its loss
    for place in sorted(set(places.values())):
        there = sorted(voter for voter in voters if places.get(voter) == place)
        if len(there) > 1 and 2 * len(there) >= len(voters):
            yield Finding(
                severity=Severity.WARNING,
                check="metadata quorum",
                problem=f"{place} has {len(there)} of {len(voters)} voters (broker "
                f"{named(there)}), so if it fails, there is no controller and no new leaders are "
                "elected.",
                remedy="Spread the voters over at least three racks (broker.rack), with fewer "
                "than half of them in each.",
            )


def check_partitions(facts: Facts) -> Iterator[Finding]:
    """Find partitions without a leader, without all replicas, or with leaders elsewhere."""
    partitions = _partitions(facts)
    offline, cause = _offline(facts)
    if offline:
        yield Finding(
            severity=Severity.ERROR,
            check="partitions",
            problem=f"{_offline_text(offline)}.",
            remedy="Start the brokers that hold the replicas; if those are permanently lost, the "
            "cluster's status shows how to force an election, which can lose records.",
            topics=first_topics(name.rpartition("-")[0] for name in offline),
            command="ottla cluster status",
            caused_by=cause,
        )
    lacking, cause = _under_replicated(facts)
    if lacking:
        yield Finding(
            severity=Severity.WARNING,
            check="partitions",
            problem=f"{_lacking_text(lacking)}.",
            remedy="Start any stopped brokers and wait; if it persists, check their disks.",
            command="ottla cluster status",
            topics=first_topics(name.rpartition("-")[0] for name in lacking),
            caused_by=cause,
        )
    unelectable = facts.unwritable_brokers | facts.demotions.keys()
    elsewhere = [
        name
        for name, part in partitions
        if part.leader not in (NO_BROKER, part.replicas[0])
        and part.replicas[0] in part.in_sync_replicas
        and part.replicas[0] not in unelectable  # which have handed over their partitions
    ]
    if len(elsewhere) > LEADERS_ELSEWHERE_SHARE_MAX * len(partitions):
        yield Finding(
            severity=Severity.WARNING,
            check="leaders",
            problem=f"{len(elsewhere):,} of {len(partitions):,} partitions are not led by their "
            "preferred broker, so the load is uneven.",
            remedy="Elect the preferred leaders.",
            command="ottla cluster elect-leaders",
        )


def check_placement(facts: Facts) -> Iterator[Finding]:
    """Find a broker that is the preferred leader of far more than its share; no election helps."""
    brokers = [each for each in facts.cluster.brokers if not each.is_draining]
    preferred = Counter(
        p.replicas[0] for t in facts.topics if not t.is_internal for p in t.partitions
    )
    if not preferred or not brokers or facts.demotions:  # a plan leaves demoted brokers out
        return
    ((broker_id, count),) = preferred.most_common(1)
    share = preferred.total() / len(brokers)
    if count - share > max(LEADERS_BEYOND_SHARE_MIN, LEADERS_BEYOND_SHARE_MAX * share):
        yield Finding(
            severity=Severity.WARNING,
            check="leaders",
            problem=f"Broker {broker_id} is the preferred leader of {count:,} of "
            f"{preferred.total():,} partitions; its share is {share:,.0f}.",
            remedy="Spread the partitions over all brokers.",
            command="ottla cluster rebalance",
        )


def check_kept_records(facts: Facts) -> Iterator[Finding]:
    """Find records that were truncated and kept, because they may have been acknowledged."""
    for broker_id, answer in sorted(facts.answers.items()):
        kept = [each for one in answer.broker.log_directories for each in one.kept_truncations]
        if kept:
            yield Finding(
                severity=Severity.WARNING,
                check="partitions",
                problem=f"Broker {broker_id} keeps records of "
                f"{named(sorted({each.partition for each in kept}))} that the leaders do not have.",
                remedy="Inspect them on that broker, produce them again if they matter, and remove "
                "the directory.",
                command=f"ottla log dump --records {shlex.quote(str(kept[0].path))}",
            )


def check_stray_directories(facts: Facts) -> Iterator[Finding]:
    """Find logs that belong to no topic, and that their brokers cannot prove to be deleted."""
    for broker_id, answer in sorted(facts.answers.items()):
        paths = [each for one in answer.broker.log_directories for each in one.stray_directories]
        if paths:
            yield Finding(
                severity=Severity.WARNING,
                check="partitions",
                problem=f"Broker {broker_id} keeps {counted(len(paths), 'stray log')} whose topic "
                f"is unknown, but not recorded as deleted: {named(paths)}.",
                remedy="The topic was deleted long ago, or the metadata lost it. Inspect the "
                "records on that broker, and remove each directory that you do not need.",
                command=f"ottla log dump --records {shlex.quote(paths[0])}",
            )


def check_replication(facts: Facts) -> Iterator[Finding]:
    """Find topics that the loss of one broker would destroy or make read-only."""
    if len(facts.cluster.brokers) < 2:  # noqa: PLR2004 -- a single one is what there is
        return
    single = [
        topic.name for topic in facts.topics if any(len(p.replicas) == 1 for p in topic.partitions)
    ]
    if single:
        yield Finding(
            severity=Severity.WARNING,
            check="replication",
            problem=f"{counted(len(single), 'topic')} {plural(len(single), 'has', 'have')} "
            "partitions with one replica "
            f"although there are {len(facts.cluster.brokers)} brokers: {named(single)}.",
            remedy="Raise the replication factor of each; every new replica takes the space of its "
            "partition.",
            command=_more_replicas(facts, single[0]),
            topics=first_topics(single),
        )
    by_problem: dict[tuple[int, int], list[str]] = defaultdict(list)
    for topic in facts.topics:
        replicas = min((len(part.replicas) for part in topic.partitions), default=0)
        needed = number(facts.topic_settings.get(topic.name, {}), "min.insync.replicas") or 1
        if needed >= replicas > 1 or needed > replicas:
            by_problem[needed, replicas].append(topic.name)
    for (needed, replicas), names in sorted(by_problem.items()):
        if replicas == 1 and needed <= 2:  # noqa: PLR2004 -- the default; it is reported above
            continue
        lower = max(1, replicas - 1)
        remedy = (
            "Set min.insync.replicas below the replication factor in each. Then an acknowledged "
            f"record may be on only {counted(lower, 'broker')}, and is lost with "
            f"{plural(lower, 'its disk', 'their disks')}."
        )
        command = about(names[0], f"ottla topic alter NAME --config min.insync.replicas={lower}")
        if needed < REPLICAS_FOR_FAILOVER <= len(_usable_brokers(facts)) and (
            more := _more_replicas(facts, names[0])
        ):
            remedy, command = "Raise the replication factor of each above that number.", more
        yield Finding(
            severity=Severity.WARNING,
            check="settings",
            problem=f"min.insync.replicas is {needed} and there are {counted(replicas, 'replica')} "
            f"of {named(names)}, so writes with acks=all fail if one replica is down.",
            remedy=remedy,
            command=command,
        )


def check_retention(facts: Facts) -> Iterator[Finding]:
    """Find topics that keep records longer than retention.ms because of a long segment.ms."""
    late: list[tuple[str, int, int]] = []
    for name, settings in facts.topic_settings.items():
        retention_ms, segment_ms = (number(settings, k) for k in ("retention.ms", "segment.ms"))
        is_deleted = "delete" in settings.get("cleanup.policy", "delete")
        if not is_deleted or segment_ms is None or retention_ms is None:
            continue
        if retention_ms >= 0 and max(retention_ms, SEGMENT_MIN_MS) < segment_ms:
            late.append((name, retention_ms, segment_ms))
    if late:
        name, retention_ms, segment_ms = late[0]
        shorter_ms = max(SEGMENT_MIN_MS, retention_ms // 4)
        yield Finding(
            severity=Severity.WARNING,
            check="settings",
            problem=f"{counted(len(late), 'topic')} may keep records for {duration(segment_ms)} "
            f"(segment.ms) instead of {duration(retention_ms)} (retention.ms): "
            f"{named([each for each, *_ in late])}.",
            remedy=f"Lower segment.ms, because retention deletes only closed segments. Topic "
            f"{name} then loses its records soon after they are {duration(retention_ms)} old.",
            command=about(name, f"ottla topic alter NAME --config segment.ms={shorter_ms}"),
            topics=first_topics(each for each, *_ in late),
        )


def check_certificates(facts: Facts) -> Iterator[Finding]:
    """Find certificates that expire within a month."""
    for broker in facts.cluster.brokers:
        left_ms = broker.certificate_ends_at_ms - facts.now_ms
        if not broker.certificate_ends_at_ms or left_ms > CERTIFICATE_WARNING_MS:
            continue
        remedy = "Renew it on the machine with the CA key; the broker reloads it."
        command = "ottla certs renew --out DIR"
        if (plan := plan_name(facts)) is not None:
            remedy = (
                "Repeat the plan on your workstation, and run the commands that it prints; the "
                "brokers reload their certificates."
            )
            command = about(plan, "ottla server plan NAME")
        yield Finding(
            severity=Severity.ERROR if left_ms <= 0 else Severity.WARNING,
            check="certificates",
            problem=f"The certificate of broker {broker.broker_id} expired {duration(-left_ms)} "
            "ago."
            if left_ms <= 0
            else f"The certificate of broker {broker.broker_id} expires in {duration(left_ms)}.",
            remedy=remedy,
            command=command,
            broker_id=broker.broker_id,
        )


def check_versions(facts: Facts) -> Iterator[Finding]:
    """Find upgrades that were not finished."""
    versions: dict[str, list[int]] = defaultdict(list)
    for broker in facts.cluster.brokers:
        versions[broker.version or "unknown"].append(broker.broker_id)
    if len(versions) > 1:
        listed = "; ".join(f"{version} on broker {named(ids)}" for version, ids in versions.items())
        yield Finding(
            severity=Severity.WARNING,
            check="versions",
            problem=f"The brokers have {len(versions)} versions: {listed}.",
            remedy="Install the newest on all of them, one broker after another.",
        )
    elif facts.cluster.metadata_level < facts.cluster.latest_metadata_level:
        yield Finding(
            severity=Severity.WARNING,
            check="versions",
            problem="All brokers are upgraded, but the cluster is at metadata level "
            f"{facts.cluster.metadata_level} of {facts.cluster.latest_metadata_level}, so "
            "the features of the new version are disabled.",
            remedy="Finish the upgrade; after that, brokers cannot be downgraded.",
            command="ottla cluster finish-upgrade",
        )


def _usable_brokers(facts: Facts) -> set[int]:
    return {
        each.broker_id
        for each in facts.cluster.brokers
        if not (each.is_fenced or each.is_draining or each.demotion)
    }


def _more_replicas(facts: Facts, name: str) -> str:
    """Return a command that adds replicas to a topic; empty if it would fail, or remove one."""
    topic = next(each for each in facts.topics if each.name == name)
    usable = _usable_brokers(facts)
    single = {each.replicas[0] for each in topic.partitions if len(each.replicas) == 1}
    most = max(len(each.replicas) for each in topic.partitions)
    if len(usable) < max(2, most) or not single <= usable:
        return ""
    replication_factor = min(max(REPLICAS_FOR_FAILOVER, most), len(usable))
    return about(name, f"ottla topic alter NAME --replication-factor {replication_factor}")
