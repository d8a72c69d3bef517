"""What Ottla and Apache Kafka have in common: settings, topics, users and rules, by the same calls.

Secured brokers have a second listener, on which the load tool logs in by SCRAM as an ordinary user,
whom one of many rules allows its topics. The first listener is the administrator's.
"""

import secrets
from abc import abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from functools import cached_property
from pathlib import Path
from typing import Any, Final, Self

from confluent_kafka import KafkaException, admin

from benchmarks.load.tool import BenchmarkError, Load, build_for_kafka
from benchmarks.systems.system import PATIENCE_S, System
from ottla.common.security.certificates import Authority
from ottla.testing.broker_process import free_port

RULES: Final = 2_000

_USER: Final = "load"
_QUIET: Final = {"log_level": 0, "reconnect.backoff.max.ms": 200}


class KafkaProtocolSystem(System):
    """Brokers that speak Kafka's protocol."""

    def __init__(self, directory: Path, size: int, *, security: str | None = None) -> None:
        """``security`` is ``SASL_SSL`` or ``SASL_PLAINTEXT``; both turn rules on."""
        super().__init__(directory, size)
        self.security = security
        self.voters = range(3 if size >= 3 else 1)
        self.settings: dict[str, object] = {}
        """Further settings of every broker; add them before the start."""
        self._secured_ports = [free_port() for _ in range(size)]
        self._password = secrets.token_hex()

    def __enter__(self) -> Self:
        super().__enter__()
        try:
            if self.security:
                self._add_user_and_rules()
                self._check_rules_hold()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        vars(self).pop("_admin", None)  # or it would go on looking for the brokers
        super().__exit__()

    @classmethod
    def install(cls, directory: Path) -> Path:
        return build_for_kafka(directory)

    def leader(self, topic: str) -> int:
        return self._partitions(topic)[0].leader

    def is_back(self, topic: str, *, must_lead: bool) -> bool:
        """Return whether every replica of a topic is in sync, and maybe the preferred ones lead."""
        parts = self._partitions(topic).values()
        are_preferred = all(part.leader == part.replicas[0] for part in parts)
        return self._is_in_sync(topic) and (are_preferred or not must_lead)

    @abstractmethod
    def controller(self) -> int:
        """Return the broker that is the active controller."""

    def allow_everything(self) -> None:
        """Let the user of a secured cluster use all topics, groups and transactional ids."""
        rules = [
            admin.AclBinding(kind, "*", "LITERAL", f"User:{_USER}", "*", "ALL", "ALLOW")
            for kind in ("TOPIC", "GROUP", "TRANSACTIONAL_ID")
        ]
        _wait(self._admin.create_acls(rules))

    def allow_groups(self) -> None:
        """Let the user of a secured cluster use the groups that are named like its topics."""
        user = f"User:{_USER}"
        rule = admin.AclBinding("GROUP", "load-", "PREFIXED", user, "*", "ALL", "ALLOW")
        _wait(self._admin.create_acls([rule]))

    def configure_group(self, group: str, configs: Mapping[str, str]) -> None:
        """Change the settings of one group."""
        changes = [
            admin.ConfigEntry(key, value, incremental_operation=admin.AlterConfigOpType.SET)
            for key, value in configs.items()
        ]
        resource = admin.ConfigResource("group", group, incremental_configs=changes)
        _wait(self._admin.incremental_alter_configs([resource]))

    def create_topics(
        self,
        topics: Sequence[str],
        partitions: int,
        configs: Mapping[str, str],
        *,
        only_on: int | None,
    ) -> None:
        """Create topics in one request, with a replica on every broker or only on one."""
        placement: dict[str, Any] = {"replication_factor": self.size}
        if only_on is not None:
            placement = {"replica_assignment": [[only_on]] * partitions}
        wanted = [
            admin.NewTopic(each, partitions, config=dict(configs), **placement) for each in topics
        ]
        _wait(self._admin.create_topics(wanted, request_timeout=PATIENCE_S))
        self.wait_in_sync(topics[-1])

    def delete_topics_containing(self, text: str) -> None:
        """Delete the topics that have a text in their names."""
        self.check_alive()
        if topics := [each for each in self._list_topics() if text in each]:
            wait(self._admin.delete_topics(topics).values(), PATIENCE_S)  # some may be gone by now

    def _prepare(self) -> None:
        authority = Authority.create("benchmark", days=400)
        (self.home / "ca.pem").write_bytes(authority.credential.certificate)
        for broker, host in enumerate(self.hosts):
            issued = authority.issue(f"broker-{broker}", days=365, hosts=[host, "localhost"])
            self._key_and_certificate(broker).write_bytes(issued.key + issued.certificate)

    def _key_and_certificate(self, broker: int) -> Path:
        return self.home / f"broker-{broker}.pem"

    def _common_settings(self, broker: int) -> dict[str, object]:
        host, peers = self.hosts[broker], self.addresses(self.peer_ports).split(",")
        listeners = f"PLAINTEXT://{host}:{self.ports[broker]}"
        if self.security:
            listeners += f",{self.security}://{host}:{self._secured_ports[broker]}"
        secured = {"super.users": "User:ANONYMOUS", "sasl.enabled.mechanisms": "SCRAM-SHA-256"}
        return {
            "node.id": broker,
            "controller.quorum.voters": ",".join(f"{each}@{peers[each]}" for each in self.voters),
            "listeners": listeners,
            "advertised.listeners": listeners,
            "log.segment.delete.delay.ms": 100,  # not in the middle of a later round
            "group.initial.rebalance.delay.ms": 0,  # or every round of a group would wait for it
            **(secured if self.security else {}),
            **self.settings,
        }

    @cached_property
    def _admin(self) -> admin.AdminClient:
        return admin.AdminClient({"bootstrap.servers": self.addresses(self.ports), **_QUIET})

    def _create(
        self, topic: str, partitions: int, replicas: int, configs: Mapping[str, str]
    ) -> None:
        configs = {"min.insync.replicas": str(min(2, replicas)), **configs}
        wanted = admin.NewTopic(topic, partitions, replicas, config=configs)
        _wait(self._admin.create_topics([wanted]))

    def _delete(self, topic: str, partitions: int) -> None:
        del partitions
        _wait(self._admin.delete_topics([topic]))

    def _list_topics(self) -> Mapping[str, admin.TopicMetadata]:
        try:
            return self._admin.list_topics(timeout=5).topics
        except KafkaException:
            return {}

    def _partitions(self, topic: str) -> Mapping[int, admin.PartitionMetadata]:
        found = self._list_topics()  # asking for one would create it
        return found[topic].partitions if topic in found else {}

    def _is_in_sync(self, topic: str) -> bool:
        parts = self._partitions(topic).values()
        return bool(parts) and all(
            part.leader >= 0 and len(part.isrs) == len(part.replicas) for part in parts
        )

    def _reach(self, topic: str) -> tuple[str, Mapping[str, str]]:
        del topic
        if not self.security:
            return self.addresses(self.ports), {}
        return self.addresses(self._secured_ports), {
            "security.protocol": self.security,
            "ssl.ca.location": str(self.home / "ca.pem"),
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": _USER,
            "sasl.password": self._password,
        }

    def _add_user_and_rules(self) -> None:
        proof = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_256, 4096)
        user = admin.UserScramCredentialUpsertion(_USER, proof, self._password.encode())
        _wait(self._admin.alter_user_scram_credentials([user]))
        _wait(self._admin.create_acls(list(_rules())))

    def _check_rules_hold(self) -> None:
        topic = "team-1.events"
        self._create(topic, 1, 1, {})
        self.wait_in_sync(topic)
        addresses, settings = self._reach(topic)
        load = Load(program=self.program, addresses=addresses, topic=topic, settings=settings)
        try:
            load.produce(records=1)
        except BenchmarkError as error:
            if "Topic authorization failed" not in str(error):
                raise
        else:
            raise BenchmarkError(f"{self.name} applies no rules: {_USER} could write to {topic}")


def _rules() -> Iterator[admin.AclBinding]:
    """Each team may write and read topics with its prefix, and read two of other teams."""
    for number in range(RULES // 4):
        user, prefix = (f"team-{number}", f"team-{number}.") if number else (_USER, "load-")
        for name, pattern, operation in (
            (prefix, "PREFIXED", "WRITE"),
            (prefix, "PREFIXED", "READ"),
            (f"team-{number + 1}.events", "LITERAL", "READ"),
            (f"load-{number % 10}", "LITERAL", "READ"),
        ):
            yield admin.AclBinding("TOPIC", name, pattern, f"User:{user}", "*", operation, "ALLOW")


def _wait(answers: Mapping[Any, Future[Any]]) -> None:
    for subject, answer in answers.items():
        try:
            answer.result(PATIENCE_S)
        except (KafkaException, TimeoutError) as error:
            raise BenchmarkError(f"{subject} could not be changed: {error!r}") from error
