"""The one table of broker settings: parsing, the page in docs/ and DescribeConfigs read it.

A row has a key, its allowed values, its default and a short description. There are three kinds of
row:

* the broker's own, in the order in which a reader wants to meet them: what changes behaviour
  first, what only tunes it last;
* for each setting of a topic, the broker's default for topics that do not set it. These
  rows are derived from :data:`~ottla.common.config.topic_settings.TOPIC_SETTINGS`;
* Kafka's coarser units of some of those (:data:`UNIT_ROWS`), e.g. ``log.retention.hours``: only
  another way of writing the row in milliseconds.

An invalid value is rejected with :exc:`~ottla.model.errors.InvalidConfigError`, whose message has
the key, the value and the allowed values.
"""

import difflib
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.access_settings import ACCESS_ROWS
from ottla.common.config.brokers.archive_settings import ARCHIVE_ROWS
from ottla.common.config.brokers.broker_setting import BrokerSetting, Section, canonical_text
from ottla.common.config.brokers.compaction_settings import COMPACTION_ROWS
from ottla.common.config.brokers.demotion_settings import DEMOTION_ROWS
from ottla.common.config.brokers.fill_settings import FILL_ROWS
from ottla.common.config.brokers.group_settings import GROUP_ROWS
from ottla.common.config.brokers.http_api_settings import HTTP_API_ROWS
from ottla.common.config.brokers.inert_settings import INERT_ROWS, RENAMED
from ottla.common.config.brokers.inter_broker_settings import INTER_BROKER_ROWS
from ottla.common.config.brokers.registry_settings import REGISTRY_ROWS
from ottla.common.config.brokers.schedule_settings import SCHEDULE_ROWS
from ottla.common.config.brokers.share_settings import SHARE_ROWS
from ottla.common.config.brokers.transaction_settings import TRANSACTION_ROWS
from ottla.common.config.brokers.values import (
    Addresses,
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
    SecretUrls,
    Text,
    TopicDefault,
    Voters,
)
from ottla.common.config.deletion import Deletes
from ottla.common.config.topic_setting import TopicSetting
from ottla.common.config.topic_settings import INT32_MAX, INT64_MAX, TOPIC_SETTINGS
from ottla.model.errors import InvalidConfigError
from ottla.model.limits import PARTITIONS_PER_TOPIC_MAX, REPLICATION_FACTOR_MAX
from ottla.model.replacing import replace

_OWN_ROWS: Final = (
    BrokerSetting(
        key="node.id",
        section=Section.NODE,
        kind=Number(maximum=INT32_MAX),
        default="0",
        documentation="ID of this broker in its cluster. A data directory belongs to the broker "
        "that created it; a broker with another ID cannot use it.",
    ),
    BrokerSetting(
        key="broker.rack",
        section=Section.NODE,
        kind=Text(),
        default="",
        documentation="Failure domain of this broker: a rack, a zone or a machine. Clients see it "
        "in the metadata.",
    ),
    BrokerSetting(
        key="brokers.per.machine",
        section=Section.NODE,
        kind=Number(minimum=1, maximum=1000),
        default="1",
        deletes=Deletes(least_with="1", since=8, describes_machine=True),
        documentation="Number of brokers that share this broker's memory and disk. Each broker "
        "then uses only its share of the memory and of the free disk space, and a disk reserve is "
        "kept free for each.",
    ),
    BrokerSetting(
        key="log.dir",
        section=Section.NODE,
        kind=FilePath(),
        default="",
        documentation="The broker's data directory. If not set: `broker-<node.id>` in "
        "`$XDG_DATA_HOME/ottla`, or in `~/.local/share/ottla` without that variable.",
    ),
    BrokerSetting(
        key="log.ephemeral",
        section=Section.NODE,
        kind=Flag(),
        default="false",
        documentation="If true, nothing is synced to disk, so a machine crash may lose any data. "
        "For tests: `ottla up --ephemeral` sets it, with a temporary directory.",
    ),
    BrokerSetting(
        key="controller.quorum.voters",
        section=Section.NODE,
        kind=Voters(),
        default="",
        documentation="The 1, 3 or 5 initial voters of the metadata quorum, with their gRPC "
        "addresses: `0@host-a:7092,1@host-b:7092,2@host-c:7092`. The ids must be the same on "
        "every broker that sets it. Once `ottla cluster voters set` has changed the voters, this "
        "setting no longer decides who votes, and only overrides the voters' addresses. If "
        "neither this nor `controller.quorum.bootstrap.servers` is set, a new broker creates a "
        "cluster in which it is the only voter.",
    ),
    BrokerSetting(
        key="controller.quorum.bootstrap.servers",
        section=Section.NODE,
        kind=Addresses(),
        default="",
        documentation="The gRPC addresses of some brokers of the cluster to join: "
        "`host-a:7092,host-b:7092`. One running broker is enough, whether or not it is a voter. "
        "The broker remembers the voters, and uses these addresses again only while it cannot "
        "reach a majority of them.",
    ),
    BrokerSetting(
        key="controller.quorum.copies.enable",
        section=Section.NODE,
        kind=Flag(),
        default="false",
        documentation="Lets voters whose data directories were copied or restored vote "
        "immediately. Use it only when so many voters are permanently lost that the rest cannot "
        "elect a controller: metadata changes that only the lost voters had are lost, too. Remove "
        "the setting afterwards.",
    ),
    BrokerSetting(
        key="listen.host",
        section=Section.LISTENERS,
        kind=Host(),
        default="127.0.0.1",
        documentation="Default host for `listeners`, `grpc.listen` and `http.listen`. 127.0.0.1 or "
        "localhost accepts local connections only, 0.0.0.0 listens on every address; both cover "
        "IPv4 and IPv6. The container image sets 0.0.0.0.",
    ),
    BrokerSetting(
        key="listeners",
        section=Section.LISTENERS,
        kind=Listeners(),
        default="PLAINTEXT://127.0.0.1:9092",
        documentation="Listeners for the Kafka protocol: comma-separated NAME://HOST:PORT. Port 0 "
        "picks a free port; an empty host or 0.0.0.0 accepts connections from other machines. If "
        "`ssl.certificate.location` is set, the default is `SSL://127.0.0.1:9092`. An empty value "
        "disables the Kafka protocol.",
    ),
    BrokerSetting(
        key="advertised.listeners",
        section=Section.LISTENERS,
        kind=Listeners(),
        default="",
        documentation="Addresses advertised to Kafka clients, by listener name, if they differ "
        "from `listeners`: for example behind a proxy or in a container. A listener without an "
        "entry advertises its listening address or, if that is a wildcard, the address that the "
        "client connected to.",
    ),
    BrokerSetting(
        key="listener.security.protocol.map",
        section=Section.LISTENERS,
        kind=ProtocolMap(),
        default="PLAINTEXT:PLAINTEXT,SSL:SSL",
        documentation="Security protocol of each Kafka listener. SSL uses the files of the TLS "
        "settings. AUTO means SSL if `ssl.certificate.location` is set, and PLAINTEXT otherwise. "
        "Listeners named PLAINTEXT and SSL need no entry.",
    ),
    BrokerSetting(
        key="grpc.listen",
        section=Section.LISTENERS,
        kind=GrpcListeners(),
        default="127.0.0.1:7092",
        documentation="Listening address of the gRPC API. Port 0 picks a free port; host 0.0.0.0 "
        "accepts connections from other machines. For clients in several networks, specify one "
        "listener per network: `LAN://0.0.0.0:7092,NET://0.0.0.0:7192`; brokers connect to each "
        "other through the first.",
    ),
    BrokerSetting(
        key="grpc.advertised",
        section=Section.LISTENERS,
        kind=GrpcListeners(optional=True),
        default="",
        documentation="Address advertised to gRPC clients, if it differs from `grpc.listen`: for "
        "example behind a proxy or in a container. With several listeners, name each: "
        "`LAN://b.internal:7092,NET://b.example:7192`; an address without a name applies to the "
        "first. If not set: the listening address or, if that is a wildcard, the machine's host "
        "name.",
    ),
    BrokerSetting(
        key="grpc.security.protocol.map",
        section=Section.LISTENERS,
        kind=ProtocolMap(),
        default="",
        documentation="Security protocol of individual listeners in `grpc.listen`; the others "
        "follow the TLS settings. For example `OPEN:PLAINTEXT`, while a cluster "
        "[moves to TLS](access-control.md#securing-a-running-cluster).",
    ),
    BrokerSetting(
        key="grpc.inter.broker.listener",
        section=Section.LISTENERS,
        kind=Text(),
        default="",
        documentation="The listener in `grpc.listen` that serves calls between brokers and that "
        "this broker uses to connect to others; by default the first. `controller.quorum.voters` "
        "must list its addresses. While brokers move to another listener, list both: with "
        "`NEW,OLD`, this broker accepts other brokers on both, and connects to them through NEW.",
    ),
    BrokerSetting(
        key="grpc.replication.listen",
        section=Section.LISTENERS,
        kind=HostPort(optional=True),
        default="",
        documentation="Listening address of a separate port for replication, which [makes writes "
        "faster](networking.md#the-replication-port). Followers connect to it at the same host as "
        "to the broker's gRPC port. Port 0 picks a free port. If it is not set, followers use the "
        "gRPC port.",
    ),
    BrokerSetting(
        key="http.listen",
        section=Section.LISTENERS,
        kind=HostPort(),
        default="127.0.0.1:8092",
        documentation="Listening address of the [HTTP API](http-api.md), the "
        "[console](console.md), `/metrics` and the probes. It serves plaintext and, if "
        "the broker has a certificate, also TLS. Port 0 picks a free port.",
    ),
    BrokerSetting(
        key="http.tls.required",
        section=Section.LISTENERS,
        kind=Flag(),
        default="false",
        documentation="Whether the HTTP API, the schema registry, the console and `/metrics` are "
        "served over TLS only. The probes `/healthz`, `/readyz` and `/syncedz` are always served "
        "in plaintext, too.",
    ),
    BrokerSetting(
        key="http.console.enable",
        section=Section.LISTENERS,
        kind=Flag(),
        default="true",
        documentation="Whether the [console](console.md) is served.",
    ),
    BrokerSetting(
        key="http.metrics.targets",
        section=Section.LISTENERS,
        kind=Text(),
        default="",
        documentation="Comma-separated `HOST:PORT` addresses that `/metrics/targets` lists for "
        "Prometheus's HTTP service discovery. `ottla server` sets it to [the brokers of each "
        "server](servers.md#monitoring).",
    ),
    BrokerSetting(
        key="http.console.hosts",
        section=Section.LISTENERS,
        kind=Text(),
        default="",
        documentation="Comma-separated host names under which browsers may open the console, in "
        "addition to IP addresses, `localhost` and the machine's host name.",
    ),
    BrokerSetting(
        key="http.console.cluster.name",
        section=Section.LISTENERS,
        kind=Text(),
        default="",
        documentation="The name in the console's header, such as `production`. If empty, the "
        "header shows the cluster id.",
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
        key="http.console.schema.registry.url",
        section=Section.LISTENERS,
        kind=SecretUrls(),
        default="",
        documentation="URL of a [schema registry](schemas.md#using-another-registry) that the "
        "console uses instead of the cluster's. It may include `USER:PASSWORD@`, and is "
        "never shown.",
    ),
    BrokerSetting(
        key="http.console.schema.registry.ssl.ca.location",
        section=Section.LISTENERS,
        kind=FilePath(),
        default="",
        documentation="PEM file with the certificate authorities that the console trusts for "
        "`http.console.schema.registry.url`. Default: those of the system.",
    ),
    BrokerSetting(
        key="connections.max.idle.ms",
        section=Section.CONNECTIONS,
        kind=Number(minimum=-1, maximum=INT64_MAX, unit="ms"),
        default="600000",
        documentation="Kafka connections that are idle for this long are closed; clients reconnect "
        "when they need to. -1: never.",
    ),
    BrokerSetting(
        key="max.connections",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="connections"),
        default=str(INT32_MAX),
        documentation="Maximum number of Kafka connections to this broker; further ones are closed "
        "at once. Always capped at half of the process's open file limit, because logs need files, "
        "too. It also limits concurrent requests to the HTTP API. In a TOML file that also has "
        "`max.connections.per.ip`, put this key in quotes.",
    ),
    BrokerSetting(
        key="max.connections.per.ip",
        section=Section.LIMITS,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="connections"),
        default=str(INT32_MAX),
        documentation="Maximum number of connections from one IP address.",
    ),
    BrokerSetting(
        key="socket.request.max.bytes",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1024, maximum=INT32_MAX, unit="bytes"),
        default="104857600",
        documentation="Maximum size of a Kafka request; the connection of a larger one is closed. "
        "Only produce requests may be this large: others are limited to 1 MiB, or 8 MiB if they "
        "carry a group's assignment. It also limits the body of a request to the HTTP API.",
    ),
    BrokerSetting(
        key="queued.max.request.bytes",
        section=Section.LIMITS,
        kind=Number(minimum=-1, maximum=INT64_MAX, unit="bytes"),
        default="268435456",
        documentation="Memory for requests that are being received or served, across all "
        "connections of both protocols. When it is used up, the broker stops reading until some is "
        "free. Capped at an eighth of the broker's memory limit (that of the machine, of its "
        "container, or `ulimit -v`). -1: no limit.",
    ),
    BrokerSetting(
        key="fetch.max.bytes",
        section=Section.CONNECTIONS,
        kind=Number(minimum=1024, maximum=INT32_MAX, unit="bytes"),
        default="57671680",
        documentation="Maximum bytes of records in one fetch response, unless a single batch is "
        "larger. Responses are smaller when the broker's response memory is low.",
    ),
    BrokerSetting(
        key="quota.window.num",
        section=Section.LIMITS,
        kind=Number(minimum=1, maximum=1_000, unit="windows"),
        default="11",
        documentation="Number of windows over which a client's byte rate is measured for quotas. "
        "A client that has been idle may send a burst as large as its quota for all windows "
        "except one. A client that exceeds its quota is delayed by at most the total length of "
        "the windows.",
    ),
    BrokerSetting(
        key="quota.window.size.seconds",
        section=Section.LIMITS,
        kind=Number(minimum=1, maximum=600, unit="s"),
        default="1",
        documentation="Length of each quota window.",
    ),
    BrokerSetting(
        key="ssl.certificate.location",
        section=Section.TLS,
        kind=FilePath(),
        default="",
        documentation="PEM file with the broker's certificate, followed by any intermediate CA "
        "certificates. Set it together with `ssl.key.location` to enable TLS for gRPC and for "
        "Kafka SSL listeners. If not set, the broker serves plaintext.",
    ),
    BrokerSetting(
        key="ssl.key.location",
        section=Section.TLS,
        kind=FilePath(),
        default="",
        documentation="PEM file with the unencrypted private key of `ssl.certificate.location`.",
    ),
    BrokerSetting(
        key="ssl.ca.location",
        section=Section.TLS,
        kind=FilePath(),
        default="",
        documentation="PEM file with the trusted CA certificates. Clients must present a "
        "certificate issued by one of them (mutual TLS). So must other brokers, which present "
        "their `ssl.certificate.location`.",
    ),
    BrokerSetting(
        key="ssl.client.auth",
        section=Section.TLS,
        kind=Choice(("none", "required", "unless-login"), optional=True),
        default="",
        documentation="required: clients need a certificate issued by `ssl.ca.location`, except on "
        "Kafka listeners with SASL. unless-login: gRPC listeners also accept a password or token "
        "instead. none: any client may connect over TLS. The default is none without "
        "`ssl.ca.location`; with it, unless-login if there is a SASL_SSL listener, otherwise "
        "required.",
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
        documentation="Whether a missing topic is created automatically, with the default "
        "settings, when a client requests it and allows auto-creation.",
    ),
    BrokerSetting(
        key="delete.topic.enable",
        section=Section.TOPICS,
        kind=Flag(),
        default="true",
        deletes=Deletes(least_with="false"),
        documentation="Whether topics can be deleted. Give all brokers the same value.",
    ),
    BrokerSetting(
        key="num.partitions",
        section=Section.TOPICS,
        kind=Number(minimum=1, maximum=PARTITIONS_PER_TOPIC_MAX, unit="partitions"),
        default="1",
        documentation="Default number of partitions of a new topic.",
    ),
    BrokerSetting(
        key="default.replication.factor",
        section=Section.TOPICS,
        kind=Number(minimum=1, maximum=REPLICATION_FACTOR_MAX, unit="replicas"),
        default="1",
        documentation="Default replication factor of a new topic. It cannot exceed the number of "
        "brokers. If the cluster has three or more voters, the default is 3.",
        dynamic=True,
    ),
    BrokerSetting(
        key="broker.session.timeout.ms",
        section=Section.REPLICATION,
        kind=Number(minimum=500, maximum=INT32_MAX, unit="ms"),
        default="3000",
        documentation="How long the controller waits for a broker's heartbeat before it elects "
        "other leaders for the broker's partitions. This applies to a broker that hangs or is "
        "unreachable; a process that dies is detected at once. Brokers send six heartbeats per "
        "timeout.",
    ),
    BrokerSetting(
        key="replica.lag.time.max.ms",
        section=Section.REPLICATION,
        kind=Number(minimum=1000, maximum=INT32_MAX, unit="ms"),
        default="30000",
        documentation="A follower that has not caught up with its leader for this long is removed "
        "from the in-sync replicas (ISR), and writes continue without it.",
    ),
    BrokerSetting(
        key="follower.replication.throttled.rate",
        section=Section.REPLICATION,
        kind=Number(minimum=1, maximum=INT64_MAX, unit="bytes per second"),
        default=str(INT64_MAX),
        documentation="Maximum rate at which this broker's out-of-sync replicas (new, moved or "
        "returning) catch up, from all leaders together. In-sync replicas are not throttled. The "
        "default is no limit. With a rate below the write rate, a replica never catches up.",
        dynamic=True,
    ),
    BrokerSetting(
        key="leader.replication.throttled.rate",
        section=Section.REPLICATION,
        kind=Number(minimum=1, maximum=INT64_MAX, unit="bytes per second"),
        default=str(INT64_MAX),
        documentation="Maximum rate at which this broker sends records to out-of-sync replicas, "
        "for all followers together. The default is no limit.",
        dynamic=True,
    ),
    BrokerSetting(
        key="auto.leader.rebalance.enable",
        section=Section.REPLICATION,
        kind=Flag(),
        default="true",
        documentation="Whether the controller moves leadership back to preferred leaders: a few "
        "seconds after a broker has returned and caught up, and every "
        "`leader.imbalance.check.interval.seconds`. The value on the current controller applies.",
    ),
    BrokerSetting(
        key="leader.imbalance.check.interval.seconds",
        section=Section.REPLICATION,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="s"),
        default="300",
        documentation="How often the controller checks for partitions that are not led by their "
        "preferred leader.",
    ),
    BrokerSetting(
        key="log.disk.reserve.bytes",
        section=Section.STORAGE,
        kind=Number(minimum=0, maximum=INT64_MAX, unit="bytes"),
        default="268435456",
        deletes=Deletes(least_with="0", since=8, describes_machine=True),
        documentation="Disk space that producers cannot use, capped at a tenth of the disk. "
        "Groups, transactions, retention and the metadata log can use it, so the broker recovers "
        "from a full disk without a restart.",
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
        documentation="How often the broker checks for segments that retention can delete.",
    ),
    BrokerSetting(
        key="clock.jump.delay.ms",
        section=Section.STORAGE,
        kind=Number(minimum=0, maximum=INT32_MAX, unit="ms"),
        default="21600000",
        deletes=Deletes(least_with=str(INT32_MAX)),
        documentation="If the clocks of all brokers jump ahead by more than a day, data keeps "
        "expiring as if there had been no jump. That lasts for this long, which gives you time to "
        "correct the clocks.",
    ),
    BrokerSetting(
        key="log.verification.interval.ms",
        section=Section.STORAGE,
        kind=Number(minimum=0, maximum=INT64_MAX, unit="ms"),
        default="604800000",
        documentation="How often the broker reads every closed segment to verify its checksums. A "
        "damaged replica is restored from another replica. 0: never.",
    ),
    BrokerSetting(
        key="log.verification.max.bytes.per.second",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT64_MAX, unit="bytes per second"),
        default="8388608",
        documentation="Maximum read rate of segment verification.",
    ),
    BrokerSetting(
        key="log.flush.offset.checkpoint.interval.ms",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="60000",
        documentation="How often recovery points are checkpointed; this also happens after every "
        "512 MiB. Recovery after a crash reads the logs from these points on.",
    ),
    BrokerSetting(
        key="producer.id.expiration.ms",
        section=Section.STORAGE,
        kind=Number(minimum=1, maximum=INT32_MAX, unit="ms"),
        default="86400000",
        deletes=Deletes(least_with=str(INT32_MAX)),
        documentation="How long a partition keeps the state of an inactive idempotent producer. A "
        "later retry is not recognised as a duplicate.",
    ),
    BrokerSetting(
        key="diagnostics.level",
        section=Section.DIAGNOSTICS,
        kind=Choice(("debug", "info", "warning", "error")),
        default="info",
        documentation="Log level: the lowest severity that the broker writes to standard error.",
    ),
    BrokerSetting(
        key="diagnostics.format",
        section=Section.DIAGNOSTICS,
        kind=Choice(("text", "json")),
        default="text",
        documentation="Log format: text or json, one event per line.",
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
        deletes=row.deletes,
    )


SETTINGS: Final[Mapping[str, BrokerSetting]] = {
    row.key: row
    for row in (
        *_OWN_ROWS,
        *DEMOTION_ROWS,
        *FILL_ROWS,
        *HTTP_API_ROWS,
        *REGISTRY_ROWS,
        *COMPACTION_ROWS,
        *ARCHIVE_ROWS,
        *GROUP_ROWS,
        *SHARE_ROWS,
        *TRANSACTION_ROWS,
        *SCHEDULE_ROWS,
        *ACCESS_ROWS,
        *INTER_BROKER_ROWS,
        *map(_topic_default, TOPIC_SETTINGS.values()),
        *INERT_ROWS,
    )
}
"""All broker settings by key: the broker's own in reading order, then the defaults of topics."""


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
"""The settings that give a time in another unit, by key. A finer unit precedes a coarser one."""

SPELLINGS: Final[Mapping[str, tuple[str, ...]]] = {
    means: (means, *(row.key for row in UNIT_ROWS.values() if row.means == means))
    for means in {row.means: None for row in UNIT_ROWS.values()}
}
"""For each setting in milliseconds, the keys that set it, the finest unit first."""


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
        return f"in Ottla, use {RENAMED[key]}"
    if (topic_setting := TOPIC_SETTINGS.get(key)) is not None:
        return f"the default for all topics is {topic_setting.synonym}"
    nearest = difflib.get_close_matches(key, [*SETTINGS, *UNIT_ROWS], n=1)
    return f"did you mean {nearest[0]}?" if nearest else "'ottla settings' lists them all"
