"""Write the tables of ``docs/configuration.md`` from the tables in the code, or check them.

They are made of ``ottla/common/config/brokers/settings.py`` and
``ottla/common/config/topic_settings.py``. The Helm chart gets the names of the settings, so that it
can reject a misspelt one.

The page omits the values that a setting's name, default and description imply. ``ottla settings``
and the error for a wrong value state them exactly.
"""

import re
import sys
from collections.abc import Iterable, Iterator

from page_tables import DOCS, run, table

from ottla.common.config.brokers.broker_setting import BrokerSetting, Section
from ottla.common.config.brokers.group_settings import OF_ONE_GROUP
from ottla.common.config.brokers.keeping import DELETING
from ottla.common.config.brokers.settings import SETTINGS, UNIT_ROWS
from ottla.common.config.brokers.share_settings import SHARE_GROUP_ONLY_ROWS
from ottla.common.config.topic_settings import (
    INERT_SETTINGS,
    INT32_MAX,
    INT64_MAX,
    OPT_IN_SETTINGS,
    TOPIC_SETTINGS,
)

CHART_NAMES = DOCS.parent / "charts" / "ottla" / "setting-names.txt"

LISTED_APART = {Section.TOPIC_DEFAULTS, Section.INERT}
SET_BY_TOOLS = ("restore.", "mirror.")
IMPLIED_VALUES = re.compile(
    r"true or false|the path of|up to \d+ printable|host:port, e\.g\.|a host without"
    r"|\S*HOST:PORT for each|a number of 0 or more|URLs such as|comma-separated origins"
    r"|principals separated"
)


def _generated() -> Iterator[str]:
    yield ""
    yield from _settings_of_topics()
    yield from _settings_of_brokers()
    yield from _settings_of_groups()
    yield from _settings_without_effect()


def _settings_of_topics() -> Iterator[str]:
    yield "## Settings of topics"
    yield ""
    rows = (*TOPIC_SETTINGS.values(), *OPT_IN_SETTINGS.values())
    of_tools = [row.key for row in rows if row.key.startswith(SET_BY_TOOLS)]
    yield "To change a default for all topics, set the broker setting that is in parentheses."
    yield ""
    yield from table(
        ("setting", "default", "meaning"),
        (
            (
                _code(r.key) + (f" ({_code(r.synonym)})" if r.synonym in SETTINGS else ""),
                _code(r.default),
                _meaning(r.documentation, r.takes),
            )
            for r in rows
            if r.key not in of_tools
        ),
    )
    yield ""
    yield (
        "`ottla restore` and `ottla mirror` record their state in further settings of a topic: "
        f"{_keys(of_tools)}."
    )
    yield ""
    yield (
        f"As in Kafka, some broker settings also exist with coarser units: {_keys(UNIT_ROWS)}. "
        "If a time is set in several units, the setting with the finest unit applies."
    )
    yield ""
    yield "### Without effect"
    yield ""
    yield (
        f"Topics store these settings of Kafka, but ignore them: {_keys(INERT_SETTINGS)}, "
        "`message.format.version`, `message.downconversion.enable`, `remote.copy.lag.*`, "
        "`confluent.*` and `redpanda.*`."
    )
    yield ""


def _settings_of_brokers() -> Iterator[str]:
    dynamic = (r.key for r in SETTINGS.values() if r.dynamic and r.section not in LISTED_APART)
    yield "## Settings of brokers"
    yield ""
    yield (
        "Most settings are read at startup. These can be changed "
        "[while brokers run](operations.md#settings-while-brokers-run): "
        f"the defaults of topic settings, {_keys(dynamic)}."
    )
    yield ""
    yield (
        "The following settings can delete data or end jobs. If one broker's configuration would "
        "delete more than most others', that broker [follows the majority](clocks.md#settings): "
        f"{_keys(DELETING)}."
    )
    yield ""
    for section in Section:
        if section not in LISTED_APART:
            yield f"### {section.value}"
            yield ""
            yield from _table_of(row for row in SETTINGS.values() if row.section is section)
            yield ""


def _settings_of_groups() -> Iterator[str]:
    yield "## Settings of groups"
    yield ""
    overrides = _keys(key for key, row in OF_ONE_GROUP.items() if key != row.key)
    yield (
        "Change a group's settings with `ottla group alter NAME --config KEY=VALUE`, or a queue's "
        "with `ottla queue alter`. Each of these overrides the broker setting that has the same "
        f"name with the prefix `group.`: {overrides}."
    )
    yield ""
    yield "The following settings exist only for individual share groups:"
    yield ""
    yield from _table_of(SHARE_GROUP_ONLY_ROWS)
    yield ""


def _settings_without_effect() -> Iterator[str]:
    inert = (row for row in SETTINGS.values() if row.section is Section.INERT)
    yield f"## {Section.INERT.value}"
    yield ""
    yield (
        "Brokers accept the following settings, so that Kafka's configurations and tools work "
        f"unchanged, but ignore them: {_keys(row.key for row in inert)}. "
        "`ottla settings NAME` explains why a setting has no effect."
    )


def _table_of(rows: Iterable[BrokerSetting]) -> Iterator[str]:
    return table(
        ("setting", "default", "meaning"),
        ((_code(r.key), _code(r.default), _meaning(r.documentation, r.kind.takes)) for r in rows),
    )


def _code(text: str) -> str:
    return f"`{text}`" if text else "not set"


def _keys(keys: Iterable[str]) -> str:
    return ", ".join(map(_code, keys))


def _meaning(documentation: str, takes: str) -> str:
    """Add the values that a setting takes to its description, unless they are implied."""
    number = re.fullmatch(
        r"a whole number from (-?\d+) to (\d+)(?:, in [\w ]+?)?(?: \((.*)\))?", takes
    )
    if number is None:
        is_implied = IMPLIED_VALUES.match(takes) or _names_all_choices(documentation, takes)
        return documentation if is_implied else f"{documentation} Values: {takes}."
    minimum, maximum, note = number.groups()
    if note:
        return f"{documentation} The value is {note}."
    if int(maximum) in {INT32_MAX, INT64_MAX}:
        return documentation
    return f"{documentation} Range: {minimum} to {maximum}."


def _names_all_choices(documentation: str, takes: str) -> bool:
    listed = re.fullmatch(r"one of (.*)", takes)
    words = re.findall(r"[\w-]+", documentation)
    return listed is not None and all(choice in words for choice in listed[1].split(", "))


if __name__ == "__main__":
    names = "".join(f"{key}\n" for key in sorted({*SETTINGS, *UNIT_ROWS}))
    sys.exit(run(DOCS / "configuration.md", _generated, __doc__, beside={CHART_NAMES: names}))
