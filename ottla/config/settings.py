"""The one table of broker settings: parsing, the page in docs/ and DescribeConfigs read it.

A row is a key, what it takes, its default and a sentence or two on its effect. Three kinds of
row meet here:

* the broker's own, in the order in which a reader wants to meet them: what changes behaviour
  first, what only tunes it last;
* for each setting of a topic, the broker's default for topics that do not set it. These
  rows are derived from :data:`~ottla.config.topic_settings.TOPIC_SETTINGS`;
* Kafka's coarser units of some of those (:data:`UNIT_ROWS`), e.g. ``log.retention.hours``: only
  another way of writing the row in milliseconds.

Text that a row does not take is refused with :exc:`~ottla.model.errors.InvalidConfigError`, whose
message has the key, the value and what it takes.
"""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.config.access_settings import ACCESS_ROWS
from ottla.config.broker_setting import BrokerSetting, Section, canonical_text
from ottla.config.compaction_settings import COMPACTION_ROWS
from ottla.config.group_settings import GROUP_ROWS
from ottla.config.inert_settings import INERT_ROWS, RENAMED
from ottla.config.inter_broker_settings import INTER_BROKER_ROWS
from ottla.config.topic_settings import (
    INT32_MAX,
    INT64_MAX,
    TOPIC_SETTINGS,
    TopicSetting,
)
from ottla.config.transaction_settings import TRANSACTION_ROWS
from ottla.config.values import (
    Choice,
    FilePath,
    Flag,
    GrpcListeners,
    Host,
    HostPort,
    Listeners,
    Multiple,
    Number,
    ProtocolMap,
    Text,
    TopicDefault,
    Voters,
)
from ottla.model.errors import InvalidConfigError
from ottla.model.limits import PARTITIONS_PER_TOPIC_MAX, REPLICATION_FACTOR_MAX
from ottla.model.replacing import replace

_OWN_ROWS: Final = (
    BrokerSetting(
        key="node.id",
        section=Section.NODE,
        kind=Number(maximum=INT32_MAX),
        default="0",
        documentation="Number of this broker in its cluster. A data directory belongs to the "
        "broker that made it and is refused to another.",
    ),
    BrokerSetting(
        key="broker.rack",
        section=Section.NODE,
        kind=Text(),
        default="",
        documentation="Name of the place that fails as a whole with this broker: a rack, a zone, a "
        "machine. Clients see it in the metadata.",
    ),
    BrokerSetting(
        key="log.dir",
        section=Section.NODE,
        kind=FilePath(),
        default="",
        documentation="Directory of everything this broker keeps. Not set: `broker-<node.id>` in "
        "`$XDG_DATA_HOME/ottla`, or in `~/.local/share/ottla` without that variable.",
    ),
    BrokerSetting(
        key="log.ephemeral",
        section=Section.NODE,
        kind=Flag(),
        default="false",
        documentation="true: nothing is synced to disk, so that a crash of the machine may lose "
        "any of it. For tests; `ottla up --ephemeral` sets it, on a directory that it removes.",
    ),
    BrokerSetting(
        key="controller.quorum.voters",
        section=Section.NODE,
        kind=Voters(),
        default="",
        documentation="The brokers that keep the cluster's metadata, 1, 3 or 5 of them, the same "
        "on every broker: `0@host-a:7092,1@host-b:7092,2@host-c:7092`, with their gRPC addresses. "
        "A broker that is not among them belongs to the cluster all the same. Not set: this broker "
        "is a cluster of its own.",
    ),
    BrokerSetting(
        key="controller.quorum.copies.enable",
        section=Section.NODE,
        kind=Flag(),
        default="false",
        documentation="Let voters whose data directories are copies vote at once. For the day when "
        "so many voters are gone for good that the others elect no controller: changes of metadata "
        "that only the lost ones had are lost, too. Take it away again afterwards.",
    ),
    BrokerSetting(
        key="listen.host",
        section=Section.LISTENERS,
        kind=Host(),
        default="127.0.0.1",
        documentation="Where `listeners`, `grpc.listen` and `http.listen` listen if they are not "
        "set: 127.0.0.1 or localhost is this machine alone, 0.0.0.0 every address, both by IPv4 "
        "and IPv6. The image sets 0.0.0.0.",
    ),
    BrokerSetting(
        key="listeners",
        section=Section.LISTENERS,
        kind=Listeners(),
        default="PLAINTEXT://127.0.0.1:9092",
        documentation="Where Kafka's protocol is served: NAME://HOST:PORT, several with commas. "
        "Port 0 takes any free port; no host, or 0.0.0.0, opens it to other machines. Not set, and "
        "`ssl.certificate.location` is: `SSL://127.0.0.1:9092`. Empty: it is not served.",
    ),
    BrokerSetting(
        key="advertised.listeners",
        section=Section.LISTENERS,
        kind=Listeners(),
        default="",
        documentation="The address that clients of Kafka's protocol get, if that differs "
        "from `listeners`, by the same names: behind a proxy, in a container. A listener that is "
        "not named: where it listens or, if that is every address, the one that the client used.",
    ),
    BrokerSetting(
        key="listener.security.protocol.map",
        section=Section.LISTENERS,
        kind=ProtocolMap(),
        default="PLAINTEXT:PLAINTEXT,SSL:SSL",
        documentation="What each listener speaks: PLAINTEXT, or SSL with the files of the TLS "
        "settings, or AUTO: SSL if `ssl.certificate.location` is set, PLAINTEXT if it is not. "
        "Listeners named PLAINTEXT and SSL need no entry.",
    ),
    BrokerSetting(
        key="grpc.listen",
        section=Section.LISTENERS,
        kind=GrpcListeners(),
        default="127.0.0.1:7092",
        documentation="Where the gRPC API is served. Port 0 takes any free port; host 0.0.0.0 "
        "opens it to other machines. Clients in several networks get a listener each, "
        "`LAN://0.0.0.0:7092,NET://0.0.0.0:7192`; brokers find each other by the first one.",
    ),
    BrokerSetting(
        key="grpc.advertised",
        section=Section.LISTENERS,
        kind=GrpcListeners(optional=True),
        default="",
        documentation="The address that clients get, if that differs from `grpc.listen`: "
        "behind a proxy, in a container. Of several listeners, by their names: "
        "`LAN://b.internal:7092,NET://b.example:7192`; without a name, of the first one. Not set: "
        "the listening address, or the machine's name if that is every address.",
    ),
    BrokerSetting(
        key="grpc.security.protocol.map",
        section=Section.LISTENERS,
        kind=ProtocolMap(),
        default="",
        documentation="What listeners of `grpc.listen` speak that are not to go by the TLS "
        "settings: `OPEN:PLAINTEXT`, while a cluster "
        "[moves to TLS](access-control.md#securing-a-running-cluster).",
    ),
    BrokerSetting(
        key="grpc.inter.broker.listener",
        section=Section.LISTENERS,
        kind=Text(),
        default="",
        documentation="The listener of `grpc.listen` that serves calls between brokers, and by "
        "which this broker connects to others. Not set: the first one. `controller.quorum.voters` "
        "must have its addresses. While brokers move to another listener, list both: `NEW,OLD` "
        "serves on both and connects by the first.",
    ),
    BrokerSetting(
        key="http.listen",
        section=Section.LISTENERS,
        kind=HostPort(),
        default="127.0.0.1:8092",
        documentation="Where the [console](console.md), `/metrics`, `/healthz` and `/readyz` are "
        "served: in plaintext and, if the broker has a certificate, also over TLS. Port 0 takes "
        "any free port.",
    ),
    BrokerSetting(
        key="http.tls.required",
        section=Section.LISTENERS,
        kind=Flag(),
        default="false",
        documentation="Whether the console and `/metrics` are served over TLS only. `/healthz` and "
        "`/readyz` are always served in plaintext, too.",
    ),
    BrokerSetting(
        key="http.console.enable",
        section=Section.LISTENERS,
        kind=Flag(),
        default="true",
        documentation="Whether the [console](console.md) is served.",
    ),
    BrokerSetting(
        key="http.console.hosts",
        section=Section.LISTENERS,
        kind=Text(),
        default="",
        documentation="Names, with commas, under which browsers may open the console, besides "
        "addresses, `localhost` and the machine's name.",
    ),
    BrokerSetting(
        key="http.console.connect.worker",
        section=Section.LISTENERS,
        kind=Text(),
        default="http://127.0.0.1:8083",
        documentation="REST address of the [Kafka Connect](connect.md) worker whose connectors the "
        "console shows.",
    ),
    BrokerSetting(
        key="connections.max.idle.ms",
        section=Section.CONNECTIONS,
        kind=Number(minimum=-1, maximum=INT64_MAX, unit="ms"),
        default="600000",
        documentation="A connection on which nothing happens for this long is closed; clients "
        "connect again when they want something. -1: never.",
    ),
    BrokerSetting(
        key="max.connections",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="connections"),
        default=str(INT32_MAX),
        documentation="Connections of this broker at a time; further ones are closed at once. "
        "Never more than half of the files that the process may open, whatever is set here: logs "
        "need some. Beside the next one in a TOML file, this key needs quotation marks.",
    ),
    BrokerSetting(
        key="max.connections.per.ip",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="connections"),
        default=str(INT32_MAX),
        documentation="The same for the connections from one address.",
    ),
    BrokerSetting(
        key="socket.request.max.bytes",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1024, maximum=INT32_MAX, unit="bytes"),
        default="104857600",
        documentation="A request that says it is larger costs its connection. Only requests that "
        "bring records may be so large; all others are small, and refused above 1 MiB (those that "
        "bring the assignment of a group, above 8 MiB).",
    ),
    BrokerSetting(
        key="queued.max.request.bytes",
        section=Section.CONNECTIONS,
        kind=Number(minimum=-1, maximum=INT64_MAX, unit="bytes"),
        default="268435456",
        documentation="Memory for requests that are on their way in or being served, over all "
        "connections of both protocols; beyond it nothing more is read until there is room. At "
        "most an eighth of what the broker may use of the machine, of its container's limit, or of "
        "`ulimit -v`. -1: no limit.",
    ),
    BrokerSetting(
        key="fetch.max.bytes",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1024, maximum=INT32_MAX, unit="bytes"),
        default="57671680",
        documentation="Records in one response to a reader, unless a single batch is larger. "
        "Responses are smaller when little of the broker's memory for them is free.",
    ),
    BrokerSetting(
        key="quota.window.num",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1, maximum=1_000, unit="windows"),
        default="11",
        documentation="Over how many windows a client's quota in bytes a second is kept. A client "
        "that was idle may make up for all of them but one, and one that has sent too much waits "
        "for all of them at most.",
    ),
    BrokerSetting(
        key="quota.window.size.seconds",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1, maximum=600, unit="s"),
        default="1",
        documentation="The length of each of those windows.",
    ),
    BrokerSetting(
        key="ssl.certificate.location",
        section=Section.TLS,
        kind=FilePath(),
        default="",
        documentation="PEM file with the broker's certificate, followed by those of the "
        "authorities between it and the root. Set it together with `ssl.key.location` to serve "
        "gRPC, and Kafka's listeners of protocol SSL, over TLS; not set: plain text.",
    ),
    BrokerSetting(
        key="ssl.key.location",
        section=Section.TLS,
        kind=FilePath(),
        default="",
        documentation="PEM file with the private key of `ssl.certificate.location`, without a "
        "password.",
    ),
    BrokerSetting(
        key="ssl.ca.location",
        section=Section.TLS,
        kind=FilePath(),
        default="",
        documentation="PEM file with the certificates of the authorities to trust: clients must "
        "show a certificate of one of them (mutual TLS), and so must the brokers, which connect to "
        "each other with `ssl.certificate.location`.",
    ),
    BrokerSetting(
        key="ssl.client.auth",
        section=Section.TLS,
        kind=Choice(("none", "required", "unless-login"), optional=True),
        default="",
        documentation="required: clients need a certificate of `ssl.ca.location`, except on Kafka "
        "listeners with SASL. unless-login: on gRPC listeners, a password or token is enough, too. "
        "none: any client may connect over TLS. Not set: none without `ssl.ca.location`; with it, "
        "unless-login if there is a listener of SASL_SSL, otherwise required.",
    ),
    BrokerSetting(
        key="ssl.certificate.hosts.check.enable",
        section=Section.TLS,
        kind=Flag(),
        default="true",
        documentation="Whether the broker's certificate must name the hosts that the broker "
        "[advertises to clients](networking.md#certificates-of-other-authorities). Set it to false "
        "only if no client verifies host names.",
    ),
    BrokerSetting(
        key="auto.create.topics.enable",
        section=Section.TOPICS,
        kind=Flag(),
        default="true",
        documentation="Whether a topic that a client asks for and that does not exist is created, "
        "with the defaults below, if the client allows it.",
    ),
    BrokerSetting(
        key="num.partitions",
        section=Section.TOPICS,
        kind=Number(minimum=1, maximum=PARTITIONS_PER_TOPIC_MAX, unit="partitions"),
        default="1",
        documentation="Partitions of a new topic that does not say how many.",
    ),
    BrokerSetting(
        key="default.replication.factor",
        section=Section.TOPICS,
        kind=Number(minimum=1, maximum=REPLICATION_FACTOR_MAX, unit="replicas"),
        default="1",
        documentation="Replicas of each partition of a new topic that does not say how many. It "
        "cannot be more than there are brokers.",
    ),
    BrokerSetting(
        key="broker.session.timeout.ms",
        section=Section.REPLICATION,
        kind=Number(minimum=500, maximum=INT32_MAX, unit="ms"),
        default="3000",
        documentation="How long the controller waits for a heartbeat before it lets other "
        "brokers lead what this one led. Only a broker that hangs, or that is unreachable, makes "
        "it wait so long: one that dies is noticed at once. Six heartbeats are sent in this time.",
    ),
    BrokerSetting(
        key="replica.lag.time.max.ms",
        section=Section.REPLICATION,
        kind=Number(minimum=1000, maximum=INT32_MAX, unit="ms"),
        default="30000",
        documentation="A follower that has not caught up with its leader for this long is not in "
        "sync any more, and writes go on without it.",
    ),
    BrokerSetting(
        key="follower.replication.throttled.rate",
        section=Section.REPLICATION,
        kind=Number(minimum=1, maximum=INT64_MAX, unit="bytes a second"),
        default=str(INT64_MAX),
        documentation="How much this broker copies of partitions in which it is not in sync, from "
        "all leaders together: what a new, moved or returning replica may take away from others. "
        "Those that are in sync are not held back. The default is no limit. A rate below that at "
        "which records are written is never caught up with.",
        dynamic=True,
    ),
    BrokerSetting(
        key="leader.replication.throttled.rate",
        section=Section.REPLICATION,
        kind=Number(minimum=1, maximum=INT64_MAX, unit="bytes a second"),
        default=str(INT64_MAX),
        documentation="How much all other brokers together copy from this one of partitions in "
        "which they are not in sync. The default is no limit.",
        dynamic=True,
    ),
    BrokerSetting(
        key="auto.leader.rebalance.enable",
        section=Section.REPLICATION,
        kind=Flag(),
        default="true",
        documentation="Whether the controller lets preferred leaders lead again: some seconds "
        "after a broker has come back and caught up, and at the interval below. What this broker "
        "has here counts while it is the controller.",
    ),
    BrokerSetting(
        key="leader.imbalance.check.interval.seconds",
        section=Section.REPLICATION,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="s"),
        default="300",
        documentation="How often the controller looks whether partitions are led by others than "
        "their preferred leaders.",
    ),
    BrokerSetting(
        key="log.disk.reserve.bytes",
        section=Section.STORAGE,
        kind=Number(minimum=0, maximum=INT64_MAX, unit="bytes"),
        default="268435456",
        documentation="Room on the disk that records are not written to, but at most a tenth of "
        "the disk. Retention, checkpoints and the metadata log have it, so that a full disk is "
        "emptied and written to again without a restart.",
    ),
    BrokerSetting(
        key="log.disk.timeout.ms",
        section=Section.STORAGE,
        kind=Number(minimum=500, maximum=INT32_MAX, unit="ms"),
        default="20000",
        documentation="How long one disk operation, such as a sync, may take before the disk "
        "counts as stalled. The broker then rejects writes and other brokers lead its partitions, "
        "until the disk responds again.",
    ),
    BrokerSetting(
        key="log.retention.check.interval.ms",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="300000",
        documentation="How often logs are looked at for segments that may be deleted.",
    ),
    BrokerSetting(
        key="log.verification.interval.ms",
        section=Section.STORAGE,
        kind=Number(minimum=0, maximum=INT64_MAX, unit="ms"),
        default="604800000",
        documentation="How often every closed segment is read to see that its records are as they "
        "were written. A damaged copy is copied again from another replica. 0: never.",
    ),
    BrokerSetting(
        key="log.verification.max.bytes.per.second",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT64_MAX, unit="bytes a second"),
        default="8388608",
        documentation="How fast that is done at most.",
    ),
    BrokerSetting(
        key="log.flush.offset.checkpoint.interval.ms",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="60000",
        documentation="How often the recovery points are written down, and after every 512 MiB. "
        "Recovery after a crash reads what lies past them.",
    ),
    BrokerSetting(
        key="producer.id.expiration.ms",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="86400000",
        documentation="How long a partition remembers an idempotent producer that sends nothing. "
        "A retry that comes later than this is not recognised.",
    ),
    BrokerSetting(
        key="diagnostics.level",
        section=Section.DIAGNOSTICS,
        kind=Choice(("debug", "info", "warning", "error")),
        default="info",
        documentation="The least important events that the broker writes to standard error.",
    ),
    BrokerSetting(
        key="diagnostics.format",
        section=Section.DIAGNOSTICS,
        kind=Choice(("text", "json")),
        default="text",
        documentation="One event a line, for people (text) or for programs (json).",
    ),
)


def _topic_default(row: TopicSetting) -> BrokerSetting:
    return BrokerSetting(
        key=row.synonym,
        section=Section.TOPIC_DEFAULTS,
        kind=TopicDefault(replace(row, key=row.synonym), row.key),
        default=row.default,
        documentation=row.documentation,
        dynamic=True,
    )


SETTINGS: Final[Mapping[str, BrokerSetting]] = {
    row.key: row
    for row in (
        *_OWN_ROWS,
        *COMPACTION_ROWS,
        *GROUP_ROWS,
        *TRANSACTION_ROWS,
        *ACCESS_ROWS,
        *INTER_BROKER_ROWS,
        *map(_topic_default, TOPIC_SETTINGS.values()),
        *INERT_ROWS,
    )
}
"""By key; the broker's own in reading order, then the defaults of topics."""


class UnitRow(Struct, frozen=True, kw_only=True):
    """A second way of writing a setting that is in milliseconds."""

    key: str
    means: str
    """The key in milliseconds."""
    kind: Multiple


def _unit_row(key: str, means: str, unit_ms: int) -> UnitRow:
    target = SETTINGS[means].kind
    assert isinstance(target, TopicDefault), means
    return UnitRow(
        key=key, means=means, kind=Multiple(target, unit=key.rpartition(".")[2], unit_ms=unit_ms)
    )


UNIT_ROWS: Final[Mapping[str, UnitRow]] = {
    row.key: row
    for row in (
        _unit_row("log.retention.minutes", "log.retention.ms", 60_000),
        _unit_row("log.retention.hours", "log.retention.ms", 3_600_000),
        _unit_row("log.roll.hours", "log.roll.ms", 3_600_000),
    )
}
"""By key, the finer unit of one setting before the coarser."""

SPELLINGS: Final[Mapping[str, tuple[str, ...]]] = {
    means: (means, *(row.key for row in UNIT_ROWS.values() if row.means == means))
    for means in {row.means: None for row in UNIT_ROWS.values()}
}
"""By key in milliseconds: the keys that set it, the finest unit first."""


def canonical_pair(key: str, text: str) -> tuple[str, str]:
    """Check one setting; return its key in :data:`SETTINGS` and the value in canonical form.

    Raises :exc:`InvalidConfigError` for an unknown key, naming the nearest that there is, and for
    a value that it does not take.
    """
    if (setting := SETTINGS.get(key)) is not None:
        return key, setting.canonical(text)
    if (row := UNIT_ROWS.get(key)) is not None:
        return row.means, canonical_text(key, row.kind, text)
    raise InvalidConfigError(f"unknown setting {key!r}; {_advice(key)}")


def _advice(key: str) -> str:
    if key in RENAMED:
        return f"its name here is {RENAMED[key]}"
    if (topic_setting := TOPIC_SETTINGS.get(key)) is not None:
        return f"the default for all topics is {topic_setting.synonym}"
    nearest = difflib.get_close_matches(key, [*SETTINGS, *UNIT_ROWS], n=1)
    return f"did you mean {nearest[0]}?" if nearest else "'ottla settings' lists them all"
