"""The broker's settings of the archive: their rows for the table."""

from typing import Final

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.values import Flag, Location, Number
from ottla.common.config.deletion import Deletes
from ottla.common.config.topic_settings import TOPIC_SETTINGS
from ottla.model.limits import MIB

ARCHIVE_KEYS: Final = frozenset(
    key for key in TOPIC_SETTINGS if key.startswith(("local.", "remote."))
)
"""The topic settings of the archive."""

ARCHIVE_LOCATION: Final = "archive.location"
ARCHIVE_EMBEDDED: Final = "archive.embedded"
ARCHIVE_DELETE_DELAY: Final = "archive.delete.delay.ms"
ARCHIVE_CACHE_BYTES: Final = "archive.cache.bytes"

_DELAY_MAX_MS: Final = 7 * 86_400_000

ARCHIVE_ROWS: Final = (
    BrokerSetting(
        key=ARCHIVE_LOCATION,
        section=Section.STORAGE,
        kind=Location(),
        default="",
        documentation="The directory or bucket of the [archive](archive.md), for topics with "
        "remote.storage.enable. All brokers must have the same one.",
    ),
    BrokerSetting(
        key=ARCHIVE_EMBEDDED,
        section=Section.STORAGE,
        kind=Flag(),
        default="false",
        documentation="Set by `ottla up` for its default archive. If true, a copy of the data "
        "directories is assumed to have its own copy of the archive, and compacted and internal "
        "topics ignore remote.storage.enable instead of rejecting it.",
    ),
    BrokerSetting(
        key=ARCHIVE_CACHE_BYTES,
        section=Section.STORAGE,
        kind=Number(minimum=0, unit="bytes"),
        default=str(512 * MIB),
        documentation="Disk space for archived records that consumers are reading. Each partition "
        "that is read needs 8 to 40 MiB. If the cache is too small for all of them, they take "
        "turns.",
    ),
    BrokerSetting(
        key=ARCHIVE_DELETE_DELAY,
        section=Section.STORAGE,
        kind=Number(minimum=1_000, maximum=_DELAY_MAX_MS, unit="ms"),
        default="300000",
        deletes=Deletes(least_with=str(_DELAY_MAX_MS), until_confirmed=False),
        documentation="How long objects stay in the archive after their records were deleted, so "
        "that reads in progress can finish. The delay also gives brokers time to detect a [copy "
        "of the cluster](archive.md#copies-of-a-cluster) that still needs the objects.",
    ),
)
