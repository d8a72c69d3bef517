"""The requests that are compared.

Every API that Ottla advertises is sent, built from :data:`VALUES`, so a new one needs no entry
here. :data:`USES` has other values where an API needs them, or has several uses. Each use that
names a topic, a group or a transactional id is repeated for a missing one, beside a hidden one,
and for the internal topics. Requests are harmless when they are allowed: they only validate, or
fail later for another reason, such as an unknown member.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final
from uuid import UUID

from compat.rights.messages import filled, joined
from compat.rights.server import (
    ACTIVE_GROUP,
    COMMITTING_GROUP,
    CONTENT,
    INTERNAL_TOPICS,
    OPEN_TRANSACTION,
    Server,
    batch,
)
from compat.rights.users import EVERYTHING, GROUP, HIDDEN, TOPIC, TRANSACTIONAL_ID, USERS, User
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.codec import request_class
from ottla.model.acls import Operation, ResourceType
from ottla.model.topic_names import CONSUMER_OFFSETS

BEFORE_LOGIN: Final = frozenset({"SASL_HANDSHAKE", "SASL_AUTHENTICATE"})
"""These establish who the user is, and every connection begins with them."""

SECRETS: Final = frozenset(
    {TOPIC, GROUP, TRANSACTIONAL_ID, HIDDEN, CONTENT, *INTERNAL_TOPICS, "retention.ms"}
)
"""A response must reveal each of these on both servers, or on neither."""

_TOPIC: Final = "<topic>"
_TOPIC_ID: Final = "<topic id>"
_GROUP: Final = "<group>"
_TRANSACTION: Final = "<transactional id>"
_NO_ID: Final = UUID(int=0)
_UNKNOWN_ID: Final = UUID(int=4711)
_UNKNOWN_PRODUCER: Final = 4711
_DOOMED: Final = f"{TOPIC}-doomed"

VALUES: Final[Mapping[str, Any]] = {
    **dict.fromkeys(("name", "topic", "topic_name", "topic_names", "resource_name"), _TOPIC),
    **dict.fromkeys(("group_id", "group_ids", "groups_names"), _GROUP),
    **dict.fromkeys(
        ("transactional_id", "transactional_ids", "v3_and_below_transactional_id"), _TRANSACTION
    ),
    **dict.fromkeys(("partitions", "partition_indexes"), 0),
    **dict.fromkeys(("timeout_ms", "session_timeout_ms", "transaction_timeout_ms"), 10_000),
    **dict.fromkeys(("resource_type", "resource_type_filter"), 2),
    **dict.fromkeys(("pattern_type_filter", "resource_pattern_type"), 3),
    **dict.fromkeys(("operation", "permission_type"), 3),
    **dict.fromkeys(("producer_id", "v3_and_below_producer_id"), _UNKNOWN_PRODUCER),
    "topic_id": _TOPIC_ID,
    "include_authorized_operations": True,
    "include_topic_authorized_operations": True,
    "include_cluster_authorized_operations": True,
    "validate_only": True,
    "allow_auto_topic_creation": False,
    "replica_id": -1,
    "acks": -1,
    "records": batch(),
    "partition_max_bytes": 1000,
}
"""By field name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Probe:
    """One use of an API."""

    api: str
    variant: str = ""
    values: Mapping[str, Any] = field(default_factory=dict)
    names: Mapping[str, str] = field(default_factory=dict)
    """Replace the usual names; ``{}`` in one stands for a text that is used only once."""
    beside: Mapping[str, str] = field(default_factory=dict)
    """The request also names these."""
    versions: range = range(100)
    users: tuple[User, ...] = USERS
    before: Callable[[Server], None] | None = None
    is_varied: bool = True

    @property
    def name(self) -> str:
        """The name of the case."""
        return f"{self.api} {self.variant}".strip()

    def request(self, version: int, topic_ids: Mapping[str, UUID], unique: str = "") -> Any:
        """Return the request; ``None`` if this version cannot express it."""
        request = self._request(version, self.names, topic_ids, unique)
        if not self.beside:
            return request
        return joined(request, self._request(version, self.beside, topic_ids, unique))

    def _request(
        self, version: int, names: Mapping[str, str], topic_ids: Mapping[str, UUID], unique: str
    ) -> Any:
        chosen: dict[str, Any] = {_TOPIC: TOPIC, _GROUP: GROUP, _TRANSACTION: TRANSACTIONAL_ID}
        chosen |= {place: name.format(unique) for place, name in names.items()}
        chosen[_TOPIC_ID] = topic_ids.get(chosen[_TOPIC], _UNKNOWN_ID)
        values = {
            key: chosen.get(value, value) if isinstance(value, str) else value
            for key, value in {**VALUES, **self.values}.items()
        }
        return filled(request_class(ApiKey[self.api]), version, values)


def _use(api: str, variant: str = "", /, **values: Any) -> Probe:
    return Probe(api=api, variant=variant, values=values)


def _only(probe: Probe, **changes: Any) -> Probe:
    """Return a use that is not repeated with other names."""
    return replace(probe, is_varied=False, **changes)


def _since(version: int, probe: Probe) -> Probe:
    return replace(probe, versions=range(version, probe.versions.stop))


def _config_uses(api: str) -> Iterator[Probe]:
    yield _use(api, "of a topic")
    yield _use(api, "of a broker", resource_type=4, resource_name="0")
    if api != "ALTER_CONFIGS":  # Kafka keeps a default there that cannot be replaced by nothing
        yield _use(api, "of all brokers", resource_type=4, resource_name="")
    yield _use(api, "of a logger", resource_type=8, resource_name="0")
    yield _use(api, "of client metrics", resource_type=16, resource_name="metrics")
    yield _only(_use(api, "of a group", resource_type=32, resource_name=_GROUP))


def _rule_uses() -> Iterator[Probe]:
    rule = {"principal": "User:bob", "host": "*", "resource_name": "elsewhere"}
    odd: dict[str, dict[str, Any]] = {
        "": {},
        "with a star in the name": {"resource_name": "hr.*"},
        "with a star as a prefix": {"resource_name": "*", "resource_pattern_type": 4},
        "with a host name": {"host": "localhost"},
        "with an empty host": {"host": ""},
        "with another type of principal": {"principal": "Group:staff"},
        "with an empty user": {"principal": "User:"},
        "with a principal without a type": {"principal": "bob"},
        "with an operation of another resource": {"resource_type": 3, "operation": 4},
        "with an empty name": {"resource_name": ""},
        "with a wrong name of the cluster": {"resource_type": 4, "operation": 7},
        "for delegation tokens": {"resource_type": 6, "operation": 8},
    }
    for variant, changes in odd.items():
        yield _use("CREATE_ACLS", variant, **{**rule, **changes})


def _deletions() -> Iterator[Probe]:
    """Yield the uses of DeleteTopics, which cannot validate only."""
    # In Kafka, all on the cluster is enough to delete any topic.
    mighty = tuple(user for user in USERS if user.holds(ResourceType.CLUSTER, Operation.ALL))
    others = tuple(user for user in USERS if user not in mighty)
    deleting = (ResourceType.TOPIC, Operation.DELETE, Operation.ALL)
    harmless = tuple(user for user in others if not user.holds(*deleting))
    doomed = {"names": {_TOPIC: _DOOMED}, "before": lambda server: server.create_topic(_DOOMED)}
    by_name = replace(_use("DELETE_TOPICS", topic_id=_NO_ID), users=others)
    by_id = replace(_since(6, _use("DELETE_TOPICS", "by id", name=None)), users=others)
    yield _varied(by_name, "with all on the cluster", users=mighty, versions=range(6, 7), **doomed)
    for use in (by_name, by_id):
        yield _only(use, **doomed)
        yield _varied(use, "of a missing topic", names={_TOPIC: f"{TOPIC}-missing"})
        yield _varied(use, "of a hidden topic", names={_TOPIC: HIDDEN})
        for topic in INTERNAL_TOPICS:
            yield _varied(use, f"of {topic}", names={_TOPIC: topic}, users=harmless)


def _varied(use: Probe, variant: str, **changes: Any) -> Probe:
    return _only(use, variant=f"{use.variant} {variant}".strip(), **changes)


_STRANGER: Final = {"member_id": "stranger", "generation_id": 1}
_HEARTBEAT: Final = {"member_id": "stranger", "member_epoch": 1, "topic_partitions": None}
_NEW_TOPIC: Final = {"num_partitions": 1, "replication_factor": 1}
_CREATES: Final = _use("METADATA", "that creates", topic_id=_NO_ID, allow_auto_topic_creation=True)
_FRESH: Final = {_TOPIC: f"{TOPIC}-new-{{}}"}
_IN_TRANSACTION: Final = batch(
    producer_id=_UNKNOWN_PRODUCER, producer_epoch=0, base_sequence=0, is_transactional=True
)

USES: Final = (
    _use("PRODUCE", transactional_id=None),
    _use("PRODUCE", "in a transaction", records=_IN_TRANSACTION),
    _only(_use("PRODUCE", "in a transaction without its id",
               records=_IN_TRANSACTION, transactional_id=None)),
    _only(_use("PRODUCE", "outside its transaction")),
    _use("FETCH"),
    _only(_use("FETCH", "as a follower", replica_id=99), versions=range(15)),
    _use("LIST_OFFSETS", timestamp=-1),
    _use("INIT_PRODUCER_ID", transactional_id=None, producer_id=-1),
    _only(_use("INIT_PRODUCER_ID", "transactional", producer_id=-1)),
    _use("FIND_COORDINATOR", "of a group", key=_GROUP, coordinator_keys=_GROUP),
    _since(1, _use("FIND_COORDINATOR", "of a transaction",
                   key_type=1, key=_TRANSACTION, coordinator_keys=_TRANSACTION)),
    _only(_use("WRITE_TXN_MARKERS"), names={_TOPIC: f"{TOPIC}-missing"}),
    _use("DESCRIBE_TRANSACTIONS"),
    _only(_use("DESCRIBE_TRANSACTIONS", "that is open"), names={_TRANSACTION: OPEN_TRANSACTION}),

    _use("JOIN_GROUP", protocol_type="consumer", name="range", **_STRANGER),
    _use("SYNC_GROUP", protocol_type="consumer", protocol_name="range", **_STRANGER),
    _use("HEARTBEAT", **_STRANGER),
    _use("LEAVE_GROUP", **_STRANGER),
    _use("CONSUMER_GROUP_HEARTBEAT", **_HEARTBEAT),
    _use("CONSUMER_GROUP_HEARTBEAT", "that subscribes",
         subscribed_topic_names=_TOPIC, **_HEARTBEAT),
    _since(1, _only(_use("CONSUMER_GROUP_HEARTBEAT", "with a pattern",
                         subscribed_topic_regex=".*", **_HEARTBEAT))),
    _use("CONSUMER_GROUP_DESCRIBE"),
    _only(_use("CONSUMER_GROUP_DESCRIBE", "with an assignment"),
          names={_GROUP: ACTIVE_GROUP}, before=Server.join_active_group),
    _use("SHARE_ACKNOWLEDGE", member_id="stranger", share_session_epoch=1),
    _use("DESCRIBE_GROUPS", groups=_GROUP),
    _only(_use("OFFSET_COMMIT", "of a missing group"), names={_GROUP: f"{GROUP}-new-{{}}"}),
    _use("OFFSET_COMMIT", group_id=COMMITTING_GROUP),
    _use("OFFSET_FETCH"),
    _since(2, _use("OFFSET_FETCH", "of all topics", topics=None)),
    _use("OFFSET_DELETE", group_id=COMMITTING_GROUP),
    _only(_use("OFFSET_DELETE", "of a missing group"), names={_GROUP: f"{GROUP}-missing"}),
    _only(_use("DELETE_GROUPS"), names={_GROUP: ACTIVE_GROUP}, before=Server.join_active_group),
    _only(_use("DELETE_GROUPS", "of a missing group beside a hidden one"),
          names={_GROUP: f"{GROUP}-missing"}, beside={_GROUP: HIDDEN}),

    _since(4, _use("METADATA", topic_id=_NO_ID)),  # earlier versions always create
    _only(_use("METADATA", "with the cluster's operations", topic_id=_NO_ID), versions=range(11)),
    _since(12, _use("METADATA", "by id", name=None)),
    _since(1, _use("METADATA", "of all topics", topics=None)),
    _only(_CREATES, names=_FRESH),
    _varied(_CREATES, "beside an existing topic", names=_FRESH, beside={_TOPIC: TOPIC}),
    _varied(_CREATES, "beside a hidden topic", names=_FRESH, beside={_TOPIC: HIDDEN}),
    _varied(_CREATES, "an illegal name", names={_TOPIC: f"{TOPIC}?"}),
    _use("DESCRIBE_TOPIC_PARTITIONS"),
    _use("DESCRIBE_TOPIC_PARTITIONS", "of all topics", topics=[]),
    _use("CREATE_TOPICS", **_NEW_TOPIC),
    _use("CREATE_PARTITIONS", count=60),
    *_deletions(),
    *_config_uses("DESCRIBE_CONFIGS"),
    *_config_uses("ALTER_CONFIGS"),
    *_config_uses("INCREMENTAL_ALTER_CONFIGS"),

    _use("ELECT_LEADERS"),
    _use("ELECT_LEADERS", "of all partitions", topic_partitions=None),
    _use("ELECT_LEADERS", "of no partition", topic_partitions=[]),
    _use("ALTER_PARTITION_REASSIGNMENTS", replicas=None),
    _use("DESCRIBE_LOG_DIRS"),
    _use("DESCRIBE_LOG_DIRS", "of all topics", topics=None),
    _use("ALTER_REPLICA_LOG_DIRS", path="/nowhere"),
    _use("DESCRIBE_QUORUM", topic_name="__cluster_metadata"),
    _use("UPDATE_FEATURES", feature="unknown.version", max_version_level=1),
    _use("UPDATE_FEATURES", "that changes nothing", feature="group.version", max_version_level=1),
    _only(_use("ADD_RAFT_VOTER")),
    _use("UNREGISTER_BROKER", broker_id=99),
    _use("DESCRIBE_CLIENT_QUOTAS", components=[]),
    _use("ALTER_CLIENT_QUOTAS",
         entity_type="user", entity_name="bob", key="producer_byte_rate", value=1e6),
    _use("ALTER_CLIENT_QUOTAS", "of a network",
         entity_type="ip", entity_name="10.0.0.0/8", key="connection_creation_rate", value=10.0),
    _use("DESCRIBE_USER_SCRAM_CREDENTIALS", name="bob"),
    _use("ALTER_USER_SCRAM_CREDENTIALS", name="bob", mechanism=1, upsertions=[]),
    _use("DESCRIBE_ACLS", resource_name_filter=None, principal_filter=None, host_filter=None,
         pattern_type_filter=1),
    *_rule_uses(),
    _use("DELETE_ACLS", principal_filter="User:carol"),
    _use("API_VERSIONS", client_software_name="rights", client_software_version="1"),
)  # fmt: skip

LAST: Final = _only(
    _use("DELETE_TOPICS", f"of {CONSUMER_OFFSETS} with every right", topic_id=_NO_ID),
    names={_TOPIC: CONSUMER_OFFSETS},
    users=(EVERYTHING,),
    versions=range(6, 7),
)
"""Kafka deletes the topic, and its groups with it."""

_VARIANTS: Final[Mapping[str, Mapping[str, Any]]] = {
    "of a missing topic": {"names": {_TOPIC: f"{TOPIC}-missing"}},
    "beside a hidden topic": {"beside": {_TOPIC: HIDDEN}},
    **{f"of {topic}": {"names": {_TOPIC: topic}} for topic in INTERNAL_TOPICS},
    "of a missing group": {"names": {_GROUP: f"{GROUP}-missing"}},
    "beside a hidden group": {"beside": {_GROUP: HIDDEN}},
    "of a missing transactional id": {"names": {_TRANSACTION: f"{TRANSACTIONAL_ID}-missing"}},
    "beside a hidden transactional id": {"beside": {_TRANSACTION: HIDDEN}},
}


def probes(served: Mapping[str, range]) -> Iterator[Probe]:
    """Yield what is sent to a server that advertises these APIs, in the order of sending."""
    ids = {name: UUID(int=n) for n, name in enumerate((TOPIC, HIDDEN, *INTERNAL_TOPICS), 1)}
    for api, versions in served.items():
        if api in BEFORE_LOGIN:
            continue
        for use in [each for each in USES if each.api == api] or [_use(api)]:
            yield use
            usual = use.request(versions[-1], ids)
            for variant, changes in _VARIANTS.items() if use.is_varied else ():
                users = tuple(user for user in use.users if not user.denied)
                varied = _varied(use, variant, users=users, **changes)
                if varied.request(versions[-1], ids) not in (usual, None):
                    yield varied
    yield LAST
