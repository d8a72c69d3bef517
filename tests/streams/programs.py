"""Applications as users write them, for tests to run and to kill.

python programs.py NAME BOOTSTRAP STATE [URL]
"""

import sys
from datetime import timedelta

from ottla.streams import Application
from ottla.streams.webhook import WebhookSink


def silent(app):
    """Counts words in windows of one second."""
    words = app.dataframe(app.topic("words", value_deserializer="str"))
    words = words.group_by(
        lambda word: word, name="word", value_serializer="str", value_deserializer="str"
    )
    counts = app.final(words.tumbling_window(timedelta(seconds=1)).count())
    counts.to_topic(app.topic("counts", key_serializer="str"))


def numbered(app):
    """Gives each record the number that it has among those with its key."""

    def number(_, state):
        state.set("seen", state.get("seen", 0) + 1)
        return state.get("seen")

    records = app.dataframe(app.topic("records", value_deserializer="str"))
    records.apply(number, stateful=True).to_topic(app.topic("numbers"))


def calling(app):
    """Calls a webhook with each record."""
    app.dataframe(app.topic("calls")).sink(WebhookSink(sys.argv[4]))


def windows_calling(app):
    """Calls a webhook with the result of each window."""
    windows = app.dataframe(app.topic("calls")).tumbling_window(1000).count()
    app.final(windows).sink(WebhookSink(sys.argv[4]))


def large(app):
    """Passes records through a repartition topic and a state."""

    def keep(value, state):
        state.set("last", value)
        return len(value)

    records = app.dataframe(app.topic("large", value_deserializer="str"))
    records = records.group_by(lambda _: "all", name="all")
    records.apply(keep, stateful=True).to_topic(app.topic("sizes", key_serializer="str"))


if __name__ == "__main__":
    application = Application(
        sys.argv[2],
        consumer_group=sys.argv[1],
        state_dir=sys.argv[3],
        loglevel="WARNING",
        # Others take over soon when this is killed.
        consumer_extra_config={"session.timeout.ms": 6_000},
        producer_extra_config={"transaction.timeout.ms": 5_000},
    )
    globals()[sys.argv[1]](application)
    application.run()
