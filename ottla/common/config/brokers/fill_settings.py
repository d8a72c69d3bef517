"""The settings for filling new brokers: their rows for the table, and their values."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Flag, Number
from ottla.common.config.topic_settings import INT32_MAX, INT64_MAX

FILL_ENABLE: Final = "auto.broker.fill.enable"
FILL_DELAY: Final = "auto.broker.fill.delay.ms"
FILL_RATE: Final = "auto.broker.fill.throttled.rate"

FILL_ROWS: Final = (
    BrokerSetting(
        key=FILL_ENABLE,
        section=Section.REPLICATION,
        kind=Flag(),
        default="true",
        documentation="Whether the controller moves replicas to a new broker until it has its "
        "share of them. After an [upgrade from an early "
        "release](upgrading.md#from-an-older-release), it can be false until you set it.",
        dynamic=True,
    ),
    BrokerSetting(
        key=FILL_DELAY,
        section=Section.REPLICATION,
        kind=Number(minimum=0, maximum=INT32_MAX, unit="ms"),
        default="60000",
        documentation="How long a new broker must serve before the controller starts to move "
        "replicas to it.",
        dynamic=True,
    ),
    BrokerSetting(
        key=FILL_RATE,
        section=Section.REPLICATION,
        kind=Number(minimum=1, maximum=INT64_MAX, unit="bytes per second"),
        default="50000000",
        documentation="Maximum rate at which a broker copies the replicas that the controller "
        "moves to it as a new broker. `follower.replication.throttled.rate` applies if it is "
        "lower.",
        dynamic=True,
    ),
)

_DEFAULTS: Final = {row.key: row.default for row in FILL_ROWS}


class FillConfig(NamedTuple):
    """Whether, when and how fast a new broker is filled."""

    is_enabled: bool
    delay_ms: int
    bytes_per_second: int


def fill_config(values: Mapping[str, str]) -> FillConfig:
    """Read the settings from the canonical values in force."""
    enabled, delay_ms, rate = (values.get(key, default) for key, default in _DEFAULTS.items())
    return FillConfig(enabled == "true", int(delay_ms), int(rate))
