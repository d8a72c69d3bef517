"""Which values of broker settings may appear in findings and bug reports.

A text value can hold a secret, such as a password in a URL. It is shown only if its setting is
known to be harmless, so a setting of a later version is withheld.
"""

import re
from typing import Final

WITHHELD: Final = "(withheld)"

_NO_TEXT: Final = re.compile(r"|true|false|-?\d[\d.E]*")
_HARMLESS: Final = frozenset(
    (
        "advertised.listeners",
        "broker.rack",
        "compression.type",
        "controller.quorum.voters",
        "diagnostics.format",
        "diagnostics.level",
        "grpc.advertised",
        "grpc.inter.broker.listener",
        "grpc.listen",
        "grpc.security.protocol.map",
        "http.api.enable",
        "http.listen",
        "listen.host",
        "listener.security.protocol.map",
        "listeners",
        "log.cleanup.policy",
        "log.dir",
        "log.message.timestamp.type",
        "sasl.enabled.mechanisms",
        "schema.registry.advertised",
        "schema.registry.listen",
        "ssl.client.auth",
    )
)


def shown(key: str, value: str) -> str:
    """Return the value of a broker's setting as strangers may see it."""
    return value if key in _HARMLESS or _NO_TEXT.fullmatch(value) else WITHHELD
