"""How brokers authenticate to each other: the rows of these settings, and their typed values."""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import FilePath, Secrets

SECRET: Final = "inter.broker.secret.value"  # noqa: S105 -- the name of a setting
SECRET_LOCATION: Final = "inter.broker.secret.location"  # noqa: S105

INTER_BROKER_ROWS: Final = (
    BrokerSetting(
        key=SECRET_LOCATION,
        section=Section.ACCESS,
        kind=FilePath(),
        default="",
        documentation="File with the shared secret that brokers use to [authenticate to each "
        "other](access-control.md#between-brokers) without client certificates; read at startup. "
        "If it has several secrets, one per line, the first signs calls and all are accepted.",
    ),
    BrokerSetting(
        key=SECRET,
        section=Section.ACCESS,
        kind=Secrets(),
        default="",
        documentation="The inter-broker secrets as a value instead of a file, for use in an "
        "environment variable. No request returns it.",
    ),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class InterBrokerConfig:
    """The settings by which brokers authenticate to each other. The secret file is not read yet."""

    secrets: tuple[str, ...] = field(repr=False)
    secret_file: Path | None

    @property
    def has_secret(self) -> bool:
        """Whether a secret is configured in either form."""
        return bool(self.secrets) or self.secret_file is not None


def inter_broker_config(
    text: Callable[[str], str], path: Callable[[str], Path | None]
) -> InterBrokerConfig:
    """Return the values; the arguments return that of a key."""
    return InterBrokerConfig(
        secrets=tuple(filter(None, text(SECRET).split(","))),
        secret_file=path(SECRET_LOCATION),
    )
