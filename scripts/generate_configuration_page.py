"""Write the tables of ``docs/configuration.md`` from the tables in the code, or check them.

They are made of ``ottla/config/settings.py`` and ``ottla/config/topic_settings.py``. The Helm
chart gets the names of the settings, so that it can reject a misspelt one.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator

from page_tables import DOCS, run, table

from ottla.config.broker_setting import BrokerSetting, Section
from ottla.config.group_settings import OF_ONE_GROUP
from ottla.config.settings import SETTINGS, UNIT_ROWS
from ottla.config.share_settings import SHARE_GROUP_ONLY_ROWS
from ottla.config.sources import environment_variable
from ottla.config.topic_settings import (
    INERT_SETTINGS,
    INT32_MAX,
    INT64_MAX,
    OPT_IN_SETTINGS,
    TOPIC_SETTINGS,
)

CHART_NAMES = DOCS.parent / "charts" / "ottla" / "setting-names.txt"

ABOUT_SECTION = {
    Section.TOPIC_DEFAULTS: "Defaults for topics that do not override them; [the settings of "
    "topics](#settings-of-topics) describe each one.",
    Section.INERT: "Accepted so that Kafka configurations and tools work unchanged, and shown with "
    "the value that was set. They have no effect, for the reason given.",
}


def _generated() -> Iterator[str]:
    yield ""
    yield "## Settings of brokers"
    yield ""
    yield (
        "Settings are read at startup, except those that can be changed while brokers run "
        "([how](operations.md#settings-while-brokers-run)): the "
        f"[defaults of topic settings](#defaults-of-topic-settings){_dynamic_of_its_own()}."
    )
    for section in Section:
        rows = [row for row in SETTINGS.values() if row.section is section]
        yield ""
        yield f"### {section.value}"
        yield ""
        if section in ABOUT_SECTION:
            yield ABOUT_SECTION[section]
            yield ""
        if section is Section.TOPIC_DEFAULTS:
            yield from table(
                ("setting", "environment", "topic setting"),
                ((_code(r.key), _code(environment_variable(r.key)), _topic_key(r)) for r in rows),
            )
            yield ""
            yield (
                "As in Kafka, some also exist in coarser units. If several are set, the finest "
                "unit applies:"
            )
            yield ""
            yield from table(
                ("setting", "the same as", "takes"),
                ((_code(u.key), _code(u.means), _takes(u.kind.takes)) for u in UNIT_ROWS.values()),
            )
        else:
            yield from table(
                ("setting", "default", "takes", "what it does"),
                (
                    (_code(r.key), _code(r.default), _takes(r.kind.takes), r.documentation)
                    for r in rows
                ),
            )
    yield ""
    yield from _settings_of_groups()
    yield "## Settings of topics"
    yield ""
    yield from table(
        ("setting", "type", "default", "takes", "what it does"),
        (
            (_code(r.key), r.type.value, _code(r.default), _takes(r.takes), r.documentation)
            for r in (*TOPIC_SETTINGS.values(), *OPT_IN_SETTINGS.values())
        ),
    )
    yield ""
    yield "### Without effect"
    yield ""
    yield (
        "Kafka tools expect these topic settings. Their values are stored and shown, but have no "
        "effect. The same applies to `message.format.version`, `message.downconversion.enable`, "
        "`remote.copy.lag.*`, `confluent.*` and `redpanda.*`, which are listed only if set."
    )
    yield ""
    yield from table(
        ("setting", "type", "default", "takes", "meaning in Kafka"),
        (
            (_code(r.key), r.type.value, _code(r.default), _takes(r.takes), r.documentation)
            for r in INERT_SETTINGS.values()
        ),
    )


def _settings_of_groups() -> Iterator[str]:
    yield "## Settings of groups"
    yield ""
    overrides = ", ".join(_code(key) for key, row in OF_ONE_GROUP.items() if key != row.key)
    yield (
        f"A group can override these broker settings, whose keys start with `group.`: {overrides}. "
        "The following settings exist only for individual share groups:"
    )
    yield ""
    yield from table(
        ("setting", "default", "takes", "what it does"),
        (
            (_code(r.key), _code(r.default), _takes(r.kind.takes), r.documentation)
            for r in SHARE_GROUP_ONLY_ROWS
        ),
    )
    yield ""


def _dynamic_of_its_own() -> str:
    listed = {Section.TOPIC_DEFAULTS, Section.INERT}
    rows = [r for r in SETTINGS.values() if r.dynamic and r.section not in listed]
    *others, last = (_code(row.key) for row in rows)
    return f", {', '.join(others)} and {last}"


def _code(text: str) -> str:
    return f"`{text}`" if text else "not set"


def _topic_key(row: BrokerSetting) -> str:
    return _code(next(each.key for each in TOPIC_SETTINGS.values() if each.synonym == row.key))


def _takes(takes: str) -> str:
    """Shorten a range of whole numbers, and omit a maximum that is only that of its type."""
    found = re.fullmatch(r"a whole number from (-?\d+) to (\d+)(?:, in ([\w ]+?))?( \(.*)?", takes)
    if found is None:
        return takes
    minimum, maximum, unit, note = found.groups("")
    # In minutes or hours, the maximum is INT64_MAX milliseconds.
    if int(maximum) not in {
        INT32_MAX,
        INT64_MAX,
        *(INT64_MAX // u.kind.unit_ms for u in UNIT_ROWS.values()),
    }:
        return f"{minimum} to {maximum} {unit}".strip() + note
    at_least = "" if minimum == "0" else f", at least {minimum}"
    return f"{unit or 'a whole number'}{at_least}{note}"


if __name__ == "__main__":
    names = "".join(f"{key}\n" for key in sorted({*SETTINGS, *UNIT_ROWS}))
    sys.exit(run(DOCS / "configuration.md", _generated, __doc__, beside={CHART_NAMES: names}))
