"""One server under comparison: a connection for each user, and the state that requests refer to."""

import hashlib
import socket
import time
from collections.abc import Mapping
from typing import Any, Final
from uuid import UUID

from compat.rights.messages import filled, leaves
from compat.rights.users import GROUP, HIDDEN, TOPIC, TRANSACTIONAL_ID, USERS
from compat.secured import PASSWORD
from compat.secured import USER as SUPER_USER
from compat.verdict import SetupFailedError
from ottla.common.record.builder import BatchBuilder
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.codec import read_response, request_class
from ottla.common.wire.frames import read_response_header, write_request_frame
from ottla.common.wire.messages.catalogue import APIS
from ottla.common.wire.messages.create_acls import AclCreation, CreateAclsRequest
from ottla.model.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE

INTERNAL_TOPICS: Final = (CONSUMER_OFFSETS, TRANSACTION_STATE)
"""Those that both servers have."""
ACTIVE_GROUP: Final = f"{GROUP}-active"
COMMITTING_GROUP: Final = f"{GROUP}-committing"
OPEN_TRANSACTION: Final = f"{TRANSACTIONAL_ID}-open"
CONTENT: Final = "the content of a record"

_RESPONSE_WITHIN_S: Final = 30.0
_READY_WITHIN_S: Final = 60.0
_RETRY_AFTER_S: Final = 0.05
_TRANSACTION_TIMEOUT_MS: Final = 900_000
_ITERATIONS: Final = 4096
_SALT: Final = b"sixteen bytes..."
_TOPIC_EXISTS: Final = 36


def batch(**options: Any) -> bytes:
    """Return a batch of one record."""
    builder = BatchBuilder(**options)
    builder.append(key=b"key", value=CONTENT.encode(), timestamp_ms=time.time_ns() // 1_000_000)
    return bytes(builder.build())


class Server:
    """Apache Kafka or Ottla: one broker with a listener for SASL/PLAIN."""

    def __init__(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        self._address = host, int(port)
        self._sockets: dict[str, socket.socket] = {}
        self.topic_ids: dict[str, UUID] = {}
        self.versions: dict[str, range] = {}

    def close(self) -> None:
        """Close all connections."""
        while self._sockets:
            self._sockets.popitem()[1].close()

    def send(self, user: str, request: Any, version: int) -> Any:
        """Return the response; ``None`` if the server closes the connection instead."""
        if user not in self._sockets:
            self._log_in(user)
        connection, key = self._sockets[user], request.API_KEY
        connection.sendall(b"".join(write_request_frame(key, version, 1, "rights", request)))
        with connection.makefile("rb") as stream:
            frame = memoryview(stream.read(int.from_bytes(stream.read(4), "big")))
        if not frame:
            self._sockets.pop(user).close()
            return None
        return read_response(key, version, frame, read_response_header(key, version, frame)[1])

    def prepare(self) -> None:
        """Create topics, a record, offsets, a transaction, and the users' rules."""
        self.versions = {
            ApiKey(api.api_key).name: range(api.min_version, api.max_version + 1)
            for api in self._administer("API_VERSIONS", 0).api_keys
            if api.api_key in APIS
        }
        for topic in (TOPIC, HIDDEN):
            self.create_topic(topic)
        self._administer(
            "PRODUCE", 9, name=TOPIC, acks=-1, records=batch(), timeout_ms=10_000,
            transactional_id=None,
        )  # fmt: skip
        self._administer("FIND_COORDINATOR", 3, key=GROUP)
        self._administer("FIND_COORDINATOR", 3, key=TRANSACTIONAL_ID, key_type=1)
        self._administer("OFFSET_COMMIT", 8, group_id=GROUP, name=TOPIC)
        for group in (GROUP, COMMITTING_GROUP, HIDDEN):
            self._administer("OFFSET_COMMIT", 8, group_id=group, name=HIDDEN)
        self._begin_transaction()
        for topic in INTERNAL_TOPICS:
            described = self._administer("METADATA", 12, name=topic)
            self.topic_ids[topic] = described.topics[0].topic_id
        self._create_rules()

    def create_passwords(self) -> None:
        """Give every user the password; Kafka has them in its settings instead."""
        salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), _SALT, _ITERATIONS)
        for user in USERS:
            self._administer(
                "ALTER_USER_SCRAM_CREDENTIALS", 0, deletions=[], name=user.name, mechanism=1,
                iterations=_ITERATIONS, salt=_SALT, salted_password=salted,
            )  # fmt: skip

    def create_topic(self, name: str) -> None:
        """Create a topic unless it exists."""
        (created,) = self._administer(
            "CREATE_TOPICS", 7, name=name, num_partitions=1, replication_factor=1, timeout_ms=10_000
        ).topics
        if not created.error_code:
            self.topic_ids[name] = created.topic_id

    def join_active_group(self) -> None:
        """Give ``ACTIVE_GROUP`` a member that is assigned the topic."""
        self._administer(
            "CONSUMER_GROUP_HEARTBEAT", 1, group_id=ACTIVE_GROUP, member_id="member",
            rebalance_timeout_ms=60_000, subscribed_topic_names=TOPIC, topic_partitions=[],
        )  # fmt: skip

    def _begin_transaction(self) -> None:
        for name in (HIDDEN, TRANSACTIONAL_ID, OPEN_TRANSACTION):
            producer = self._administer(
                "INIT_PRODUCER_ID", 2, transactional_id=name,
                transaction_timeout_ms=_TRANSACTION_TIMEOUT_MS,
            )  # fmt: skip
        self._administer(
            "ADD_PARTITIONS_TO_TXN", 3, v3_and_below_transactional_id=OPEN_TRANSACTION,
            v3_and_below_producer_id=producer.producer_id,
            v3_and_below_producer_epoch=producer.producer_epoch, name=TOPIC, partitions=0,
        )  # fmt: skip

    def _create_rules(self) -> None:
        rules = [rule for user in USERS for rule in user.rules()]
        creations = [
            AclCreation(
                resource_type=rule.resource_type,
                resource_name=rule.name,
                resource_pattern_type=rule.pattern_type,
                principal=rule.principal,
                host=rule.host,
                operation=rule.operation,
                permission_type=rule.permission,
            )
            for rule in rules
        ]
        self._retry(CreateAclsRequest(creations=creations), 3)
        deadline_s = time.monotonic() + _READY_WITHIN_S
        while self._count_rules() < len(rules):
            if time.monotonic() > deadline_s:
                raise SetupFailedError("the broker did not apply the rules in time")
            time.sleep(_RETRY_AFTER_S)

    def _count_rules(self) -> int:
        found = self._administer(
            "DESCRIBE_ACLS", 3, resource_type_filter=1, pattern_type_filter=1, operation=1,
            permission_type=1, resource_name_filter=None, principal_filter=None, host_filter=None,
        )  # fmt: skip
        return sum(len(resource.acls) for resource in found.resources)

    def _administer(self, api: str, version: int, /, **values: Any) -> Any:
        return self._retry(_request(api, version, values), version)

    def _retry(self, request: Any, version: int) -> Any:
        """Send a request as the super user until it succeeds; coordinators load first."""
        deadline_s = time.monotonic() + _READY_WITHIN_S
        while True:
            response = self.send(SUPER_USER, request, version)
            if response is not None and _codes(response) <= {0, _TOPIC_EXISTS}:
                return response
            if time.monotonic() > deadline_s:
                raise SetupFailedError(f"{type(request).__name__} failed: {response}"[:300])
            time.sleep(_RETRY_AFTER_S)

    def _log_in(self, user: str) -> None:
        self._sockets[user] = socket.create_connection(self._address, _RESPONSE_WITHIN_S)
        self.send(user, _request("SASL_HANDSHAKE", 1, {"mechanism": "PLAIN"}), 1)
        proof = {"auth_bytes": f"\0{user}\0{PASSWORD}".encode()}
        response = self.send(user, _request("SASL_AUTHENTICATE", 1, proof), 1)
        if response is None or response.error_code:
            raise SetupFailedError(f"user {user} could not log in: {response}")


def _request(api: str, version: int, values: Mapping[str, Any]) -> Any:
    return filled(request_class(ApiKey[api]), version, values)


def _codes(response: Any) -> set[int]:
    return {value for path, value in leaves(response) if path.endswith("error_code")}
