"""Turns the login of a profile into the settings of Kafka's Java clients."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from ottla.tools.connect.errors import ConnectError

CERTIFICATE_FILE: Final = "ssl.ottla.certificate.location"
KEY_FILE: Final = "ssl.ottla.key.location"
"""Java takes the contents of these two files, but a loader's own connection needs their paths."""

_SECURITY: Final = "org.apache.kafka.common.security"


def java_settings(librdkafka: Mapping[str, Any]) -> dict[str, str]:
    """Return the equivalent of librdkafka's settings for TLS and SASL.

    Raises :exc:`ConnectError`.
    """
    protocol = librdkafka["security.protocol"]
    if protocol == "PLAINTEXT":
        return {}
    settings = {"security.protocol": protocol}
    if authority := librdkafka.get("ssl.ca.location"):
        _content(authority)
        settings["ssl.truststore.type"] = "PEM"
        settings["ssl.truststore.location"] = str(Path(authority).absolute())
    if certificate := librdkafka.get("ssl.certificate.location"):
        key = librdkafka.get("ssl.key.location", certificate)
        settings |= {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.certificate.chain": _content(certificate),
            "ssl.keystore.key": _content(key),
            CERTIFICATE_FILE: str(Path(certificate).absolute()),
            KEY_FILE: str(Path(key).absolute()),
        }
    if (mechanism := librdkafka.get("sasl.mechanism")) == "OAUTHBEARER":
        raise ConnectError(
            "a worker cannot log in with a profile's token; use a password or a certificate, or "
            "specify Java's settings for tokens with --config"
        )
    if mechanism is not None:
        module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
        user, password = (_quoted(librdkafka[f"sasl.{it}"]) for it in ("username", "password"))
        settings["sasl.mechanism"] = mechanism
        settings["sasl.jaas.config"] = (
            f"{_SECURITY}.{module} required username={user} password={password};"
        )
    return settings


def _content(file: str) -> str:
    try:
        return Path(file).read_text(errors="replace")
    except OSError as error:
        raise ConnectError(f"cannot read {file}: {error.strerror}; check its path") from error


def _quoted(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
