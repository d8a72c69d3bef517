"""Adds the customer's row to each click, and keeps both in state and in an open window."""

from datetime import timedelta

from quixstreams.state.rocksdb import RocksDBOptions

from ottla.streams import Application


def remember(visit, state):
    state.set("pages", [*state.get("pages", []), visit["page"]])
    state.set("email", visit["email"])


app = Application(
    consumer_group="stats",
    consumer_extra_config={"session.timeout.ms": 6_000},
    rocksdb_options=RocksDBOptions(compression_type="none"),  # so that its files can be searched
)
customers = app.dataframe(app.topic("shop.public.customers"))
clicks = app.dataframe(app.topic("clicks")).join_table(customers, on="login")
clicks.to_topic(app.topic("visits", key_serializer="json"))
clicks.update(remember, stateful=True)
everyone = clicks.group_by(lambda _: "everyone", name="everyone")
everyone.tumbling_window(timedelta(days=1)).collect().final()
app.run()
