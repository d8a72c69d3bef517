"""Settings in Kafka's requests: resources by type and name, and values as text.

Kafka has settings for more resource types than Ottla. For those, the response says that nothing is
set; a type that does not exist is an error.
"""

from typing import Final

from ottla.common.config.topic_setting import SettingType
from ottla.model.administration import (
    ConfigChange,
    ConfigOperation,
    ConfigResource,
    ConfigResourceType,
)
from ottla.model.errors import InvalidConfigError, InvalidRequestError

BROKER_LOGGER: Final = 8
CLIENT_METRICS: Final = 16

WITHOUT_SETTINGS: Final = {CLIENT_METRICS: "client metrics"}
"""The name of each resource type that has settings in Kafka and none here."""

TYPE_CODES: Final = {
    SettingType.BOOLEAN: 1,
    SettingType.STRING: 2,
    SettingType.INT: 3,
    SettingType.LONG: 5,
    SettingType.DOUBLE: 6,
    SettingType.LIST: 7,
}
"""The numbers by which Kafka names the types of settings."""


def resource_of(type_code: int, name: str) -> ConfigResource:
    """Return the resource; :exc:`InvalidRequestError` for a type that there is not."""
    try:
        return ConfigResource(ConfigResourceType(type_code), name)
    except ValueError:
        raise InvalidRequestError(
            f"{name[:100]!r} has resource type {type_code}, which has no settings; specify a topic "
            f"({ConfigResourceType.TOPIC.value}) or a broker ({ConfigResourceType.BROKER.value})"
        ) from None


def check_alterable(type_code: int, name: str) -> ConfigResource:
    """Return the resource whose settings are to change; raises if it has none that can."""
    if type_code == BROKER_LOGGER:
        raise InvalidRequestError("a broker's log level is set at startup, with diagnostics.level")
    if type_code in WITHOUT_SETTINGS:
        raise InvalidConfigError(
            f"{WITHOUT_SETTINGS[type_code]} have no settings in this version, so nothing can be "
            f"set for {name[:100]!r}"
        )
    return resource_of(type_code, name)


def change_of(key: str, operation: int, value: str | None) -> ConfigChange:
    """Return the change; :exc:`InvalidRequestError` if there is no such operation, or no value."""
    try:
        kind = ConfigOperation(operation)
    except ValueError:
        raise InvalidRequestError(
            f"{key[:100]}: there is no operation {operation}; use SET (0), DELETE (1), APPEND (2) "
            "or SUBTRACT (3)"
        ) from None
    if value is None and kind is not ConfigOperation.DELETE:
        raise InvalidRequestError(without_value(key))
    return ConfigChange(key=key, operation=kind, value=value or "")


def without_value(key: str) -> str:
    """Say that a setting was given no value."""
    return f"{key[:100]} has no value; specify one, or delete the setting to use the default"
