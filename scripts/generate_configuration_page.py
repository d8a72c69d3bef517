"""Write the tables of ``docs/configuration.md`` from the tables in the code, or check them.

They are made of ``ottla/config/settings.py`` and ``ottla/config/topic_settings.py``.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator

from page_tables import DOCS, run, table

from ottla.config.broker_setting import BrokerSetting, Section
from ottla.config.settings import SETTINGS, UNIT_ROWS
from ottla.config.sources import environment_variable
from ottla.config.topic_settings import INERT_SETTINGS, TOPIC_SETTINGS, SettingType, TopicSetting

ABOUT_SECTION = {
    Section.TOPIC_DEFAULTS: "What a topic gets that does not set the topic setting itself; "
    "[the settings of topics](#settings-of-topics) say what each does.",
    Section.INERT: "Taken, so that a configuration and tools for Kafka work as they are, and shown "
    "with the value that was set. They change nothing, for the reason given.",
}


def _generated() -> Iterator[str]:
    yield ""
    yield "## Settings of brokers"
    yield ""
    yield (
        "Read when a broker starts, but for those that can be changed while brokers run "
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
                ("setting", "environment", "of the topic setting"),
                ((_code(r.key), _code(environment_variable(r.key)), _topic_key(r)) for r in rows),
            )
            yield ""
            yield "In coarser units, as in Kafka; of several, the finest counts:"
            yield ""
            yield from table(
                ("setting", "the same as", "takes"),
                ((_code(u.key), _code(u.means), u.kind.takes) for u in UNIT_ROWS.values()),
            )
        else:
            yield from table(
                ("setting", "default", "takes", "what it does"),
                ((_code(r.key), _code(r.default), r.kind.takes, r.documentation) for r in rows),
            )
    yield ""
    yield "## Settings of topics"
    yield ""
    yield from table(
        ("setting", "type", "default", "takes", "what it does"),
        (
            (_code(r.key), r.type.value, _code(r.default), _takes(r), r.documentation)
            for r in TOPIC_SETTINGS.values()
        ),
    )
    yield ""
    yield "### Without effect"
    yield ""
    yield (
        "Tools for Kafka expect these settings of topics. Their values are stored and shown, and "
        "change nothing. So are `message.format.version`, `message.downconversion.enable`, "
        "`remote.copy.lag.*`, `confluent.*` and `redpanda.*`, which are listed only if set."
    )
    yield ""
    yield from table(
        ("setting", "type", "default", "takes", "what it is in Kafka"),
        (
            (_code(r.key), r.type.value, _code(r.default), _takes(r), r.documentation)
            for r in INERT_SETTINGS.values()
        ),
    )


def _dynamic_of_its_own() -> str:
    listed = {Section.TOPIC_DEFAULTS, Section.INERT}
    rows = [r for r in SETTINGS.values() if r.dynamic and r.section not in listed]
    return "".join(f", and {_code(row.key)}" for row in rows)


def _code(text: str) -> str:
    return f"`{text}`" if text else "not set"


def _topic_key(row: BrokerSetting) -> str:
    return _code(next(each.key for each in TOPIC_SETTINGS.values() if each.synonym == row.key))


def _takes(row: TopicSetting) -> str:
    is_number = row.type in {SettingType.INT, SettingType.LONG}
    return row.takes.removeprefix("a whole number ") if is_number else row.takes


if __name__ == "__main__":
    sys.exit(run(DOCS / "configuration.md", _generated, __doc__))
