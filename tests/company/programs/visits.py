"""Adds the customer's row to each click."""

from quixstreams.state.rocksdb import RocksDBOptions

from ottla.streams import Application

app = Application(
    consumer_group="stats",
    consumer_extra_config={"session.timeout.ms": 6_000},
    rocksdb_options=RocksDBOptions(compression_type="none"),  # so that its files can be searched
)
customers = app.dataframe(app.topic("shop.public.customers"))
clicks = app.dataframe(app.topic("clicks")).join_table(customers, on="login")
clicks.to_topic(app.topic("visits", key_serializer="json"))
app.run()
