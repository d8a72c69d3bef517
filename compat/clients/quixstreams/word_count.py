"""Counts words with Quix Streams, exactly once: one record for each word of each line.

The record has how often the word was there until then. ::

    python -m compat.clients.quixstreams.word_count BOOTSTRAP APPLICATION LINES COUNTS DIRECTORY
"""

import sys
from pathlib import Path
from typing import Any

from quixstreams import Application


def count(_: str, store: Any) -> str:  # noqa: ANN401 -- Quix's state
    """Return how often the word of this key has been there, this time included."""
    seen: int = store.get("seen", 0) + 1
    store.set("seen", seen)
    return str(seen)


def main(bootstrap: str, application_id: str, lines: str, counts: str, directory: str) -> None:
    """Run until a signal ends the program."""
    application = Application(
        broker_address=bootstrap,
        consumer_group=application_id,
        auto_offset_reset="earliest",
        state_dir=directory,
        processing_guarantee="exactly-once",
        commit_interval=0.5,
        # With the id that it had before, a program ends the transaction in which it was killed.
        # Otherwise Quix invents one at each start, and that transaction blocks until its time-out.
        producer_extra_config={"transactional.id": f"{application_id}-{Path(directory).name}"},
        # The partitions of a member that was killed go to others soon.
        consumer_extra_config={"session.timeout.ms": 6_000, "heartbeat.interval.ms": 500},
    )
    source = application.topic(lines, value_deserializer="str")
    target = application.topic(counts, key_serializer="str", value_serializer="str")
    words = application.dataframe(source).apply(
        lambda line: [word for word in line.split(" ") if word], expand=True
    )
    words = words.group_by(
        lambda word: word,
        name="word",
        key_serializer="str",
        key_deserializer="str",
        value_serializer="str",
        value_deserializer="str",
    )
    words.apply(count, stateful=True).to_topic(target)
    application.run()


if __name__ == "__main__":
    main(*sys.argv[1:])
