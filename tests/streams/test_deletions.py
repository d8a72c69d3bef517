"""The value of a deleted row leaves an application's state and its internal topics."""

import os

import pytest

from ottla.client import ConfigChange, ConfigResource, NewTopic
from ottla.client.blocking import Admin

QUICK_CLEANING = {
    "num.partitions": "2",
    "group.initial.rebalance.delay.ms": "0",
    "log.flush.offset.checkpoint.interval.ms": "1000",
    "log.retention.check.interval.ms": "1000",
    "log.segment.delete.delay.ms": "0",
    "log.cleaner.min.compaction.lag.ms": "3600000",  # which internal topics must not inherit
}
pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.timeout(240),
    pytest.mark.ottla(settings=QUICK_CLEANING),
]
pytest.importorskip("quixstreams")

from ottla.streams.local_state import UNUSED_S  # noqa: E402
from tests.streams.sites import files_with, run_beside, soon  # noqa: E402

LAG = "max.compaction.lag.ms"
DELETED = "Zq8vXw1KpL5nRt7YbM3c"
"""It has no repetition, so RocksDB's compression leaves it as it is."""


def create_customers(site, **configs):
    configs = {"cleanup.policy": "compact", "min.compaction.lag.ms": "0", **configs}
    with Admin(site.broker.grpc) as admin:
        admin.create_topics([NewTopic("customers", partitions=2, configs=configs)])


def holders(*directories):
    return files_with(DELETED, *directories)


def delete_and_wait(site):
    soon(lambda: holders(site.state))
    site.send("customers", ("1", None, None))
    soon(lambda: not holders(site.state, site.broker._process.data_directory))


def remember(customer, state):
    if customer is None:
        state.delete("name")
    else:
        state.set("name", customer["name"])


@pytest.mark.parametrize("join", ["join_table", "join_asof"])
def test_a_join_forgets_a_deleted_row_and_keeps_the_others(site, join):
    create_customers(site, **{LAG: "2000"})
    site.send("customers", ("1", {"name": DELETED}, None), ("2", {"name": "kept"}, None))
    app, results = site.application(), []
    clicks, customers = (app.dataframe(app.topic(name)) for name in ("clicks", "customers"))
    getattr(clicks, join)(customers).update(results.append)

    def steps():
        delete_and_wait(site)
        site.send("clicks", ("1", {"page": "/a"}, None), ("2", {"page": "/b"}, None))
        soon(lambda: results)

    run_beside(app, steps)
    assert results == [{"page": "/b", "name": "kept"}]


def test_an_interval_join_forgets_a_deleted_row(site):
    create_customers(site, **{LAG: "2000"})
    site.send("customers", ("1", {"name": DELETED}, None))
    app = site.application()
    clicks, customers = (app.dataframe(app.topic(name)) for name in ("clicks", "customers"))
    clicks.join_interval(customers, backward_ms=1000)
    run_beside(app, lambda: delete_and_wait(site))


def test_a_value_that_a_function_deletes_leaves_its_state_and_changelog(site):
    create_customers(site, **{LAG: "2000"})
    site.send("customers", ("1", {"name": DELETED}, None))
    app = site.application()
    app.dataframe(app.topic("customers")).update(remember, stateful=True)
    run_beside(app, lambda: delete_and_wait(site))


def remembering(site):
    app = site.application()
    app.dataframe(app.topic("customers")).update(remember, stateful=True)
    return app


def process_one_record(site):
    app = remembering(site)
    app.run(count=1)
    del app._instance  # frees its directory, as the end of the process would


def test_a_limit_that_is_set_later_reaches_the_existing_changelog(site):
    create_customers(site)
    site.send("customers", ("1", {"name": DELETED}, None))
    process_one_record(site)
    with Admin(site.broker.grpc) as admin:
        admin.alter_configs({ConfigResource.topic("customers"): [ConfigChange(LAG, "2000")]})
    run_beside(remembering(site), lambda: delete_and_wait(site))


def test_the_state_of_a_partition_that_is_not_assigned_is_removed_after_a_while(site):
    create_customers(site, **{LAG: "2000"})
    site.send("customers", ("1", {"name": DELETED}, None))
    process_one_record(site)
    local_state = remembering(site)._local_state
    local_state.clean_if_due(1.0)
    assert holders(site.state)
    local_state.clean_if_due(1.0 + UNUSED_S)
    assert not holders(site.state)


def test_state_that_is_older_than_the_tombstones_is_rebuilt_from_the_changelog(site, caplog):
    create_customers(site)
    site.send("customers", ("1", {"name": "kept"}, None))
    process_one_record(site)
    for directory in site.state.rglob("CURRENT"):
        os.utime(directory.parent, (0, 0))
    site.send("customers", ("1", {}, None))
    app = site.application()
    app.dataframe(app.topic("customers")).apply(
        lambda _, state: {"name": state.get("name")}, stateful=True
    )
    with caplog.at_level("INFO", "ottla.streams"):
        assert app.run(count=1) == [{"name": "kept"}]
    assert "older than its changelog's tombstones" in caplog.text
