"""One row of the table of broker settings: its key, allowed values, default and description."""

from enum import Enum

from msgspec import Struct

from ottla.common.config.brokers.values import (
    HIDDEN,
    Addresses,
    Flag,
    Fraction,
    Kind,
    Listeners,
    Number,
    Secrets,
    TopicDefault,
    Voters,
)
from ottla.common.config.deletion import Deletes
from ottla.common.config.topic_setting import SettingType
from ottla.common.config.topic_settings import INT32_MAX
from ottla.model.errors import InvalidConfigError


class Section(Enum):
    """The part of the page that a setting stands in; the value is its heading."""

    NODE = "This broker"
    LISTENERS = "Addresses"
    CONNECTIONS = "Kafka connections"
    LIMITS = "Limits for both protocols"
    TLS = "TLS"
    ACCESS = "Access control"
    TOPICS = "New topics"
    GROUPS = "Consumer groups"
    SHARE_GROUPS = "Share groups"
    TRANSACTIONS = "Transactions"
    TOPIC_DEFAULTS = "Defaults of topic settings"
    REPLICATION = "Replication"
    STORAGE = "Storage"
    DIAGNOSTICS = "Diagnostics"
    INERT = "Settings of Kafka without effect"


class BrokerSetting(Struct, frozen=True, kw_only=True):
    """One row of the table."""

    key: str
    section: Section
    kind: Kind
    default: str
    """The default in canonical form; empty means "not set" for text, paths and addresses."""
    documentation: str
    """Effect and unit, in one or two sentences."""
    dynamic: bool = False
    """Whether it can be changed while brokers run: of one, or the default of all."""
    deletes: Deletes | None = None

    @property
    def is_secret(self) -> bool:
        """Whether its value is never shown."""
        return isinstance(self.kind, Secrets)

    @property
    def type(self) -> SettingType:
        """What a describing tool prints beside the value."""
        match self.kind:
            case Flag():
                return SettingType.BOOLEAN
            case Fraction():
                return SettingType.DOUBLE
            case Number(maximum=maximum):
                return SettingType.INT if maximum <= INT32_MAX else SettingType.LONG
            case Addresses() | Voters() | Listeners():
                return SettingType.LIST
            case TopicDefault(row=row):
                return row.type
            case _:
                return SettingType.STRING

    def canonical(self, text: str) -> str:
        """Return ``text`` in the one form that equal values share.

        Raises :exc:`InvalidConfigError` if it is not a value that this setting takes.
        """
        return canonical_text(self.key, self.kind, text)


def canonical_text(key: str, kind: Kind, text: str) -> str:
    """Return the canonical form of ``text``, or raise :exc:`InvalidConfigError` about ``key``."""
    text = text.strip()
    if (value := kind.canonical(text)) is None:
        shown = HIDDEN if isinstance(kind, Secrets) else repr(text)
        raise InvalidConfigError(f"{key} cannot be {shown}: it takes {kind.takes}")
    return value
