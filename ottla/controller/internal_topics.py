"""Gives the internal topics their configured replicas as the cluster gains brokers.

A small cluster creates them with one replica per broker. When the number of brokers that was the
limit rises, the same metadata entry stores an ordinary move goal for each topic that is short
(:mod:`ottla.controller.move_goals`). Nothing else does, so a cluster that has enough brokers keeps
a factor that an operator has lowered. Earlier versions stored no such goals, so finishing an
upgrade counts as gaining all brokers.

A drain is the reverse: it removes the replicas of internal topics that no other broker can take,
if nothing else keeps the broker in the cluster (:mod:`ottla.controller.rebalancing`).
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from ottla.common.config.brokers.settings import SETTINGS
from ottla.controller import records
from ottla.controller.decisions import Step
from ottla.controller.requests import ConfigChanges
from ottla.controller.topic_rules import ElectionRules
from ottla.model.administration import ConfigChange
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.topic_names import CONSUMER_OFFSETS, SCHEDULED_RECORDS, TRANSACTION_STATE
from ottla.v1.metadata_record_pb2 import MetadataRecord

_FACTOR_KEYS: Final = {
    CONSUMER_OFFSETS: "offsets.topic.replication.factor",
    SCHEDULED_RECORDS: "transaction.state.log.replication.factor",
    TRANSACTION_STATE: "transaction.state.log.replication.factor",
}
_MIN_INSYNC_KEY: Final = "min.insync.replicas"
_CONFIGURED_MIN_INSYNC_KEY: Final = "transaction.state.log.min.isr"


def usable_broker_count(image: ClusterImage) -> int:
    """Return how many brokers may get replicas. One that is down counts, for it will return."""
    return sum(map(_is_usable, image.brokers.values()))


def goals_after_broker_change(
    image: ClusterImage, broker: BrokerImage, rules: ElectionRules
) -> Step:
    """Return the records that go with a change of ``image`` that leaves a broker like this."""
    known = image.brokers.get(broker.broker_id)
    if not _is_usable(broker) or (known is not None and _is_usable(known)):
        return ()
    count = usable_broker_count(image)
    return _goals(image, rules, brokers_before=count, brokers=count + 1)


def goals_after_upgrade(image: ClusterImage, rules: ElectionRules) -> Step:
    """Return the records for a cluster that may have grown under an earlier version."""
    return _goals(image, rules, brokers_before=0, brokers=usable_broker_count(image))


def goal_of_new_topic(
    image: ClusterImage, name: str, configs: Mapping[str, str], replicas: int, rules: ElectionRules
) -> Step:
    """Return the records for an internal topic, whose creator may not have seen all brokers yet."""
    factor = _factor(name, configs, usable_broker_count(image), rules)
    return (_goal_record(name, factor),) if replicas < factor else ()


def raised_min_insync(
    image: ClusterImage, reached: Iterable[MoveGoal], rules: ElectionRules
) -> Iterator[ConfigChanges]:
    """Yield the changes for topics that were created with a lower value, and have grown since.

    The value stays within the cluster's default, so these topics reject writes only when others do.
    """
    default = rules.with_configs({}).min_insync_replicas
    wanted = min(default, _setting(_CONFIGURED_MIN_INSYNC_KEY, rules))
    for goal in reached:
        if goal.topic in {SCHEDULED_RECORDS, TRANSACTION_STATE}:
            topic = image.topics[goal.topic]
            replicas = min(len(partition.target_replicas) for partition in topic.partitions)
            if rules.of(topic).min_insync_replicas < wanted < replicas:
                change = ConfigChange(_MIN_INSYNC_KEY, str(wanted))
                yield ConfigChanges(name=topic.name, changes=(change,))


def _goals(image: ClusterImage, rules: ElectionRules, *, brokers_before: int, brokers: int) -> Step:
    draining = {broker.broker_id for broker in image.brokers.values() if broker.draining}
    pending = {goal.topic: goal.replication_factor for goal in image.move_goals}
    goals = []
    for name in _FACTOR_KEYS:
        if (topic := image.topics.get(name)) is None:
            continue
        factor = _factor(name, topic.configs, brokers, rules)
        targets = [set(partition.target_replicas) for partition in topic.partitions]
        is_short = any(len(replicas - draining) < factor for replicas in targets)
        # The goal would also remove the replicas beyond its factor.
        has_more = max(pending.get(name, 0), *map(len, targets)) > factor
        if brokers_before < factor and is_short and not has_more:
            goals.append(_goal_record(name, factor))
    return tuple(goals)


def _factor(name: str, configs: Mapping[str, str], brokers: int, rules: ElectionRules) -> int:
    """Return the replicas that a topic should have; 0 if it is better left as it is."""
    configured = _setting(_FACTOR_KEYS[name], rules)
    if brokers >= configured:
        return configured
    # If a write needs all replicas, each further one is only another way to fail.
    return brokers if brokers > rules.with_configs(configs).min_insync_replicas else 0


def _goal_record(name: str, factor: int) -> MetadataRecord:
    goal = MoveGoal(MoveGoalKind.REPLICATION_FACTOR, topic=name, replication_factor=factor)
    return records.move_goal_changed(goal)


def _setting(key: str, rules: ElectionRules) -> int:
    return int(rules.broker_configs.get(key, SETTINGS[key].default))


def _is_usable(broker: BrokerImage) -> bool:
    """A restored broker has no host until it first starts."""
    return bool(broker.host) and not broker.draining
