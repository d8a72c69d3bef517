"""The settings of scheduled records: their rows for the table."""

from typing import Final

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Number

PENDING_RECORDS_MAX: Final = 20_000_000
"""The highest limit of pending records. A new leader needs minutes to load that many."""

SCHEDULE_ROWS: Final = (
    BrokerSetting(
        key="scheduled.records.max",
        section=Section.LIMITS,
        kind=Number(minimum=0, maximum=PENDING_RECORDS_MAX, unit="records"),
        default="2000000",
        documentation="Maximum number of pending scheduled records in the cluster; further ones "
        "are rejected. Each takes under 200 bytes of memory on the leader of "
        "`__scheduled_records`.",
    ),
)
