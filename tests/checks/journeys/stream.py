"""Copies topics, in transactions, to new ones with a key index. Runs in ``.venv-streams``."""

import sys

from quixstreams.models import TopicConfig

from ottla.streams import Application

if __name__ == "__main__":
    kafka, *topics = sys.argv[1:]
    app = Application(kafka, consumer_group="stream", state_dir="state", loglevel="WARNING")
    for name in topics:
        config = TopicConfig(num_partitions=2, replication_factor=1)
        copy = app.topic(
            f"{name}-streamed", value_serializer="bytes", config=config, key_index=True
        )
        app.dataframe(app.topic(name, value_deserializer="bytes")).to_topic(copy)
    app.run(timeout=8)
