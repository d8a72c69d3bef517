"""Collects the facts for the checks, from all brokers in parallel and with a timeout per request.

Data that is unavailable, or that the user may not see, is left out and listed in ``Facts.unseen``.
Groups, queues, transactions and settings are requested in pages, so all of them are checked.
"""

import asyncio
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Final, Literal

from ottla.client.addresses import Address, parse_addresses
from ottla.client.admin.admin import Admin
from ottla.client.admin.backup_reports import REPORTS_TOPIC, BackupReport, last_report
from ottla.client.admin.checked_access import known_users, rule_problems
from ottla.client.admin.dead_letters import pending_letters
from ottla.client.admin.lags import CONSUMER_GROUP_TYPES, GroupLag, lags_of_groups
from ottla.client.admin.letter_topic import LetterTopic
from ottla.client.admin.listed_configs import configs_or_errors
from ottla.client.admin.offset_sets import OffsetSet
from ottla.client.admin.pages import in_pages
from ottla.client.admin.queue_state import QueueDescription, describe_queues, list_queues
from ottla.client.admin.session import session_of
from ottla.client.admin.stalled_brokers import describe_fenced
from ottla.client.admin.transactions import (
    OPEN_STATES,
    TransactionDescription,
    describe_transactions,
)
from ottla.client.admin.values import BrokerAddress, ClusterDescription, TopicDescription
from ottla.client.identity import ClusterIdentity
from ottla.common.config.brokers.setting_rules import RULED_KEYS
from ottla.common.runtime.bounded_map import for_each
from ottla.model.acls import Permission
from ottla.model.administration import BrokerDescription, ConfigEntry, ConfigResource, own_values
from ottla.model.dead_letters import TOPIC_PREFIX
from ottla.model.errors import (
    ClusterAuthorizationError,
    GroupIdNotFoundError,
    OttlaError,
    RequestTimedOutError,
    Result,
    SecurityDisabledError,
)
from ottla.model.load import BrokerLoad
from ottla.model.replacing import replace
from ottla.model.unmatchable import quota_problem
from ottla.tools.health.connector_facts import (
    COLLECT_TIMEOUT_S,
    ConnectFacts,
    collect_connect,
)
from ottla.tools.health.facts import NO_RESPONSE, Answered, Endpoint, Facts, Unmatchable
from ottla.tools.health.group_watch import (
    WATCH_MS,
    GroupWatch,
    Observation,
    likeliest_trouble_first,
)
from ottla.tools.health.machine_checks import GRPC
from ottla.tools.health.omissions import Omissions

ANSWER_TIMEOUT_S: Final = 5.0
"""A broker that needs longer hangs, or is overloaded."""
LISTING_QUEUES_TIMEOUT_S: Final = 20.0
"""The timeout for listing queues, which takes a request for every thousand queues that no worker
has joined."""
CONNECT_TIMEOUT_S: Final = 2.0
AT_ONCE: Final = 16

_SETTINGS: Final = (
    "min.insync.replicas",
    "retention.ms",
    "segment.ms",
    "retention.bytes",
    "segment.bytes",
    "max.message.bytes",
    "remote.log.copy.disable",
    "key.index",
    "restore.incomplete",
    "mirror.source",
    *RULED_KEYS,
)


_FOREIGN: Final = "a broker of another cluster is there"


def _wall_ms() -> int:
    return time.time_ns() // 1_000_000


class Collector:
    """Collects the facts of one cluster, once."""

    def __init__(
        self,
        admin: Admin,
        bootstrap: str = "",
        watch: GroupWatch | None = None,
        *,
        connect_worker: str = "",
        now_ms: Callable[[], int] = _wall_ms,
    ) -> None:
        """Without ``bootstrap``, the advertised addresses are not tried.

        With a ``watch`` that has earlier observations, groups are looked at only once. Without a
        ``connect_worker``, the one in the brokers' settings is asked.
        """
        self.groups: Sequence[tuple[GroupLag, Observation]] = ()
        """The groups with their lags, once they are collected."""
        self.group_errors: Mapping[str, OttlaError] = {}
        """Why the other groups are missing there."""
        self._admin = admin
        self._now_ms = now_ms
        self._bootstrap = bootstrap
        self._connect_worker = connect_worker
        self._has_connect_workers: bool | None = None
        self._looks_twice = watch is None
        self._watch = watch or GroupWatch()
        self._omissions = Omissions()
        self._has_all_readers = True
        self._loads: dict[int, BrokerLoad] = {}
        self._hidden_brokers: set[int] = set()

    async def collect(self) -> Facts:
        """Return the facts. Raises :exc:`OttlaError` if no broker responds."""
        # Ages count up to the start, or a long collection would make all that it saw look old.
        admin, now_ms = self._admin, self._now_ms()
        cluster = await admin.describe_cluster()
        topics, quorum, answers, groups, transactions, changes = await asyncio.gather(
            self._seen("topics", admin.describe_topics(include_internal=True)),
            self._seen("the metadata quorum", admin.describe_quorum()),
            self._brokers(cluster),
            self._groups(),
            self._transactions(),
            self._seen("recent changes", admin.list_recent_changes(), is_needed=False),
        )
        self.groups = groups
        serving = [number for number, each in answers.items() if not each.broker.has_stalled_disk]
        settings, endpoints, broker_settings, stored, queues, erasures = await asyncio.gather(
            self._settings("topic", [t.name for t in topics or () if not t.is_internal], _SETTINGS),
            _try_all(
                _endpoints(cluster, answers) if self._bootstrap else (),
                session_of(admin).connections.identity,
            ),
            for_each(serving, self._broker_settings, at_once=AT_ONCE),
            self._seen("rules and quotas", self._unmatchable()),
            self._queues(topics or ()),
            self._seen("erasures", admin.describe_erasures(), is_needed=False),
        )
        group_ids = {lag.group.group_id for lag, _ in groups} | {q.name for q in queues}
        of_groups = await self._settings("group", sorted(group_ids))
        # Seeing connectors takes the same right as describing the quorum.
        connect = None if quorum is None else await self._connect(topics or (), broker_settings)
        return Facts(
            now_ms=now_ms,
            bootstrap=parse_addresses(self._bootstrap) if self._bootstrap else (),
            cluster=cluster,
            topics=tuple(topics or ()),
            quorum=quorum,
            answers=answers,
            loads=self._loads,
            hidden_brokers=frozenset(self._hidden_brokers),
            endpoints=endpoints,
            topic_settings={
                topic.name: {entry.key: entry.value for entry in entries}
                for topic, entries in settings.items()
            },
            own_settings={
                owner: own_values(entries) for owner, entries in (settings | of_groups).items()
            },
            groups=tuple(lag.group for lag, _ in groups),
            rebalancing_ms=_rebalancing_ms(groups),
            missed={lag.group.group_id: lag.missed for lag, _ in groups if lag.missed},
            blocked={lag.group.group_id: lag.blocked for lag, _ in groups if lag.blocked},
            awaited={lag.group.group_id: lag.awaited for lag, _ in groups if lag.blocked},
            unread=_unread([lag for lag, _ in groups]),
            has_all_readers=self._has_all_readers,
            transactions=tuple(transactions),
            queues=tuple(queues),
            dead_letters=await self._dead_letters(groups, topics or ()),
            backlogs={lag.group.group_id: seen.backlog for lag, seen in groups if seen.backlog},
            broker_settings=dict(zip(serving, broker_settings, strict=True)),
            connect=connect,
            backups=await self._backups(cluster, topics or ()),
            erasures=tuple(each for each in erasures or () if not each.is_done),
            unmatchable=stored or Unmatchable(),
            recent_changes=tuple(changes or ()),
            unseen=tuple(self._omissions.unseen),
            unchecked=tuple(self._omissions.unchecked),
        )

    async def _seen[T](
        self,
        what: str,
        answer: Awaitable[T],
        timeout_s: float = ANSWER_TIMEOUT_S,
        *,
        is_needed: bool = True,
    ) -> T | None:
        """Return the response, or ``None`` with a line in ``unseen`` if it fails or is late."""
        try:
            return await _in_time(answer, timeout_s)
        except OttlaError as error:
            self._omissions.add(what, error, is_needed=is_needed)
            return None

    async def _brokers(self, cluster: ClusterDescription) -> dict[int, Answered]:
        async def ask(address: BrokerAddress) -> Answered | None:
            admin, broker_id, asked_at_ms = self._admin, address.broker_id, self._now_ms()
            if address.is_fenced:
                broker = await describe_fenced(admin, broker_id)
            else:
                broker = await self._seen(f"broker {broker_id}", self._describe(broker_id))
            if broker is None:
                return None
            if broker.load is not None:
                self._loads[broker_id] = broker.load
            if not address.is_fenced:
                # This is bulk work, for which a saturated broker may have no time.
                whole = admin.describe_broker(broker_id)
                broker = await self._seen(f"replicas of broker {broker_id}", whole) or broker
            elif not broker.has_stalled_disk:
                return None
            return Answered(
                broker=replace(broker, load=None),
                asked_at_ms=asked_at_ms,
                answered_at_ms=self._now_ms(),
            )

        answers = await for_each(cluster.brokers, ask, at_once=AT_ONCE)
        return {each.broker.broker_id: each for each in answers if each is not None}

    async def _describe(self, broker_id: int) -> BrokerDescription:
        try:
            return await self._admin.describe_broker(broker_id, with_partitions=False)
        except ClusterAuthorizationError:
            self._hidden_brokers.add(broker_id)
            raise

    async def _settings(
        self, kind: Literal["topic", "group"], names: Sequence[str], keys: Sequence[str] = ()
    ) -> dict[ConfigResource, list[ConfigEntry]]:
        resource = ConfigResource.topic if kind == "topic" else ConfigResource.group

        async def describe(page: Sequence[str]) -> dict[str, Result[list[ConfigEntry]]]:
            describing = configs_or_errors(self._admin, [*map(resource, page)], keys=keys)
            return {owner.name: each for owner, each in (await _in_time(describing)).items()}

        found = await in_pages(names, describe)
        self._omissions.add_failures(f"settings of {kind}", found)
        return {resource(name): each for name, each in _successes(found).items()}

    async def _broker_settings(self, broker_id: int) -> dict[str, str]:
        resource = ConfigResource.broker(broker_id)
        described = await self._seen(
            f"settings of broker {broker_id}", self._admin.describe_configs([resource])
        )
        return {entry.key: entry.value for entry in (described or {}).get(resource, ())}

    async def _connect(
        self, topics: Sequence[TopicDescription], broker_settings: Sequence[dict[str, str]]
    ) -> ConnectFacts | None:
        facts = collect_connect(
            self._admin,
            topics,
            broker_settings,
            worker=self._connect_worker,
            has_workers=self._has_connect_workers,
        )
        return await self._seen("connectors", facts, COLLECT_TIMEOUT_S)

    async def _backups(
        self, cluster: ClusterDescription, topics: Sequence[TopicDescription]
    ) -> BackupReport | None:
        if all(each.name != REPORTS_TOPIC for each in topics):
            return None
        return await self._seen("backups", last_report(self._admin, cluster.cluster_id))

    async def _unmatchable(self) -> Unmatchable:
        users = await known_users(self._admin) or ()
        quotas = await self._admin.list_quotas()
        try:
            problems = await rule_problems(self._admin, await self._admin.list_acls(), users)
            rules = [acl for acl, problem in problems.items() if problem]
        except SecurityDisabledError:
            rules = []
        denying = sum(acl.permission is Permission.DENY for acl in rules)
        return Unmatchable(
            allowing_rules=len(rules) - denying,
            denying_rules=denying,
            quotas=sum(quota_problem(entity, users) is not None for entity in quotas),
        )

    async def _groups(self) -> list[tuple[GroupLag, Observation]]:
        listing = self._admin.list_groups(
            types=CONSUMER_GROUP_TYPES,
            on_incomplete=partial(self._miss_readers, "some groups"),
        )
        if (listed := await self._seen("groups", listing)) is None:
            self._has_all_readers = False
            return []
        self._has_connect_workers = any(
            each.protocol_type == "connect" and each.state not in {"Empty", "Dead"}
            for each in listed
        )
        names = [each.group_id for each in likeliest_trouble_first(listed) if each.state != "Dead"]
        results = await in_pages(names, self._observe)
        found = _successes(results)
        again = [name for name, (_, seen) in found.items() if seen.needs_second_look]
        if again and self._looks_twice:
            await asyncio.sleep(WATCH_MS / 1000)
            results |= await in_pages(again, self._observe)
            found |= _successes(results)
        self.group_errors = {
            name: each for name, each in results.items() if isinstance(each, OttlaError)
        }
        partitions = {
            name: next((each.error for each in lag.unavailable), None)
            for name, (lag, _) in found.items()
        }
        self._check_readers("group", results, partitions)
        return list(found.values())

    async def _observe(
        self, names: Sequence[str]
    ) -> dict[str, Result[tuple[GroupLag, Observation]]]:
        return {
            name: lag
            if isinstance(lag, OttlaError)
            else (lag, self._watch.observe(lag, self._now_ms()))
            for name, lag in (await lags_of_groups(self._admin, names)).items()
            if not isinstance(lag, GroupIdNotFoundError)
        }

    async def _queues(self, topics: Sequence[TopicDescription]) -> list[QueueDescription]:
        listing = list_queues(
            self._admin, [each.name for each in topics], partial(self._miss_readers, "some queues")
        )
        if (names := await self._seen("queues", listing, LISTING_QUEUES_TIMEOUT_S)) is None:
            self._has_all_readers = False
            return []
        results = await in_pages(names, partial(describe_queues, self._admin))
        found = _successes(results)
        partitions = {
            name: next((OttlaError(each.error) for each in queue.unavailable), None)
            for name, queue in found.items()
        }
        self._check_readers("queue", results, partitions)
        letters = {
            name: OttlaError(queue.dead_letter_error) if queue.dead_letter_error else None
            for name, queue in found.items()
        }
        self._omissions.add_failures("dead letters of queue", letters, is_needed=False)
        return list(found.values())

    async def _dead_letters(
        self, groups: Sequence[tuple[GroupLag, Observation]], topics: Sequence[TopicDescription]
    ) -> dict[str, int]:
        async def count(letters: LetterTopic) -> int:
            pending = pending_letters(self._admin, letters)
            what = f"dead letters of group {letters.group}"
            return (await self._seen(what, pending, is_needed=False) or OffsetSet()).count

        names, present = [lag.group.group_id for lag, _ in groups], {each.name for each in topics}
        own = [LetterTopic(TOPIC_PREFIX + it, it) for it in names if TOPIC_PREFIX + it in present]
        counts = zip(own, await for_each(own, count, at_once=AT_ONCE), strict=True)
        return {letters.group: number for letters, number in counts if number}

    async def _transactions(self) -> list[TransactionDescription]:
        listing = self._admin.list_transactions(
            states=OPEN_STATES, on_incomplete=partial(self._omissions.add, "some transactions")
        )
        listed = await self._seen("transactions", listing) or []
        found = await in_pages(
            [each.transactional_id for each in listed], partial(describe_transactions, self._admin)
        )
        self._omissions.add_failures("transaction", found)
        return list(_successes(found).values())

    def _miss_readers(self, what: str, error: OttlaError) -> None:
        self._omissions.add(what, error)
        self._has_all_readers = False

    def _check_readers(
        self, noun: str, results: Mapping[str, object], partitions: Mapping[str, OttlaError | None]
    ) -> None:
        """Record the groups or queues that failed, and those with an unavailable partition."""
        self._has_all_readers &= not self._omissions.add_failures(noun, results)
        what = f"some partitions of {noun}"
        self._has_all_readers &= not self._omissions.add_failures(what, partitions)


async def _in_time[T](answer: Awaitable[T], timeout_s: float = ANSWER_TIMEOUT_S) -> T:
    try:
        async with asyncio.timeout(timeout_s):
            return await answer
    except TimeoutError:
        raise RequestTimedOutError(f"no response within {timeout_s:g} seconds") from None


def _successes[T](results: Mapping[str, Result[T]]) -> dict[str, T]:
    return {name: each for name, each in results.items() if not isinstance(each, OttlaError)}


def _rebalancing_ms(groups: Sequence[tuple[GroupLag, Observation]]) -> dict[str, int]:
    return {lag.group.group_id: seen.rebalancing_ms for lag, seen in groups if seen.rebalancing_ms}


def _unread(lags: Sequence[GroupLag]) -> dict[str, Counter[str]]:
    found: dict[str, Counter[str]] = defaultdict(Counter)
    for group, partitions in lags:
        for each in partitions:
            if each.records:
                found[each.topic_partition.topic][group.group_id] += each.records
    return dict(found)


def _endpoints(
    cluster: ClusterDescription, answers: dict[int, Answered]
) -> list[tuple[int, str, Address]]:
    """Return the addresses that clients are told, with their brokers and listeners."""
    found = []
    for broker in cluster.brokers:
        answer = answers.get(broker.broker_id)
        if broker.is_fenced:
            continue
        found.append((broker.broker_id, GRPC, broker.address))
        for listener in () if answer is None else answer.broker.kafka_listeners:
            # A client that came by another address of the machine goes on with that.
            host = broker.address.host if listener.any_address else listener.host
            found.append((broker.broker_id, listener.name, Address(host, listener.port)))
    return found


async def _try_all(
    endpoints: Sequence[tuple[int, str, Address]], identity: ClusterIdentity
) -> tuple[Endpoint, ...]:
    async def attempt(endpoint: tuple[int, str, Address]) -> Endpoint:
        broker_id, listener, address = endpoint
        return Endpoint(
            broker_id=broker_id,
            listener=listener,
            address=address,
            failure=_FOREIGN if identity.is_foreign(address) else await why_unreachable(address),
        )

    return tuple(await for_each(endpoints, attempt, at_once=AT_ONCE))


async def why_unreachable(address: Address) -> str:
    """Connect and hang up; return why that cannot be done, empty if it can."""
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            _, writer = await asyncio.open_connection(address.host, address.port)
    except TimeoutError:
        return NO_RESPONSE
    except OSError as error:
        return error.strerror or str(error)
    writer.close()
    return ""
