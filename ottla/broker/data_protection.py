"""Keeps a broker from serving data with less protection than other brokers, or earlier starts.

A broker compares its settings with the metadata once it has registered, when that is current, and
before it serves any client. It then records what it provides, if that is more, or if an operator
has asked for less.
"""

from functools import partial
from typing import Final

from ottla.broker.joining import until_controlled
from ottla.broker.wiring import BrokerParts
from ottla.common.config.brokers.access_settings import RESET_PROTECTION
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.entrances import is_closed
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.requests import RecordDataProtection
from ottla.model.data_protection import DataProtection
from ottla.model.errors import InvalidConfigError
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS

PROTECTION_REMOVED: Final = Event("access.protection_removed", Severity.WARNING)


async def protect_data(config: BrokerConfig, parts: BrokerParts) -> None:
    """Record the broker's protection; raises :exc:`InvalidConfigError` if it is too weak."""
    image = parts.control.applied.image
    provided = _provided(config)
    if missing := " and ".join(provided.lacks(image.required_protection)):
        if not config.access.resets_protection:
            raise InvalidConfigError(
                f"this cluster's data is protected by {missing}, which the settings of this start "
                "lack; repeat --secure, --certs or the earlier security settings. To remove that "
                f"protection for everyone, start with --insecure ({RESET_PROTECTION}=true)"
            )
        emit(PROTECTION_REMOVED, removed=missing)
    if missing or (provided.restricts_clients and provided != image.data_protection):
        request = RecordDataProtection(protection=provided)
        serve = parts.control.controller.serve
        await until_controlled(partial(serve, request, timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS), parts)


def _provided(config: BrokerConfig) -> DataProtection:
    return DataProtection(
        restricts_clients=config.restricts_clients,
        requires_logins=is_closed(config),
        enforces_rules=config.access.is_enforced,
    )
