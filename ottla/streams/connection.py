"""The brokers' addresses and the client's credentials, found as ``ottla`` finds them."""

# ruff: noqa: SLF001 -- Quix Streams has no public hooks for this

from collections.abc import Mapping
from typing import Any, Final

from quixstreams import Application
from quixstreams.kafka import ConnectionConfig

from ottla.client.profile import Profile, load_profile
from ottla.model.derived_topics import GRPC_SERVERS, has_internal_keys
from ottla.model.errors import UnsupportedVersionError
from ottla.model.limits import BATCH_BYTES_MAX

KAFKA_DEFAULT: Final = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"
"""The ports of the brokers that ``ottla up`` starts: one that runs is enough."""

RESPONSE_LIMIT: Final = {"receive.message.max.bytes": 2 * BATCH_BYTES_MAX}
"""For consumers: librdkafka's default is below the largest batch that a topic can hold."""

_TLS_FILES: Final = ("ssl.ca.location", "ssl.certificate.location", "ssl.key.location")
_GRPC_TIMEOUT_MS: Final = 10_000
"""An application that stops may wait this long for a request."""


def connection(address: str | None, profile: str | None) -> ConnectionConfig:
    """Return what a profile and the environment say, with this address if there is one.

    Raises :exc:`~ottla.model.errors.InvalidConfigError` if they say where brokers are, but not
    where these serve Kafka's protocol.
    """
    values = dict(load_profile(profile).values)
    if address is not None:
        values["kafka_bootstrap_servers"] = address
    elif "bootstrap_servers" not in values:
        values.setdefault("kafka_bootstrap_servers", KAFKA_DEFAULT)
    return ConnectionConfig.from_librdkafka_dict(Profile(values).librdkafka())


def tls_files(kafka: Mapping[str, Any]) -> dict[str, Any]:
    """Return the certificates of librdkafka's connection, by the names of Ottla's settings."""
    return {name.replace(".", "_"): kafka.get(name) for name in _TLS_FILES}


def credentials(kafka: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options with which Ottla's clients are the user of librdkafka's connection."""
    next_token = kafka.get("oauth_cb")
    return {
        "username": kafka.get("sasl.username"),
        "password": kafka.get("sasl.password"),
        "token": None if next_token is None else lambda: str(next_token("")[0]),
        **tls_files(kafka),
    }


def grpc_options(app: Application, profile: Profile | None) -> dict[str, Any]:
    """Return the options for a gRPC client of an application's cluster, as the same user.

    ``profile`` is the one that chose the brokers. Without a gRPC address from there, it is read
    from the description of an internal topic, which needs no further right.
    """
    topics, kafka = app._topic_manager, app.config.broker_address.as_librdkafka_dict()
    cluster = topics._admin.admin_client.describe_cluster(request_timeout=topics._timeout).result()
    options = {"cluster_id": cluster.cluster_id, "request_timeout_ms": _GRPC_TIMEOUT_MS}
    if profile is not None and "bootstrap_servers" in profile.values:
        return profile.options() | options
    name = next(each for each in topics.all_topics if has_internal_keys(each))
    described = topics._admin.inspect_topics([name], topics._timeout)[name]
    if not (servers := described and described.extra_config.get(GRPC_SERVERS)):
        raise UnsupportedVersionError("the brokers state no gRPC address; upgrade them")
    protocol = "SSL" if "ssl" in str(kafka.get("security.protocol")).lower() else "PLAINTEXT"
    options |= {"bootstrap_servers": servers, "security_protocol": protocol, "profile": ""}
    return credentials(kafka) | options
