"""An erasure of input records reaches all that an application made of them, and nothing else."""

import json
import shutil
from contextlib import closing
from datetime import timedelta

import pytest

from ottla.cli.certificates.create import make_certificates
from ottla.client import NewTopic
from ottla.client.blocking import Admin
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.erasure_requests import OffsetRange, TopicSelection
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.timeout(240),
    pytest.mark.ottla(
        settings={
            "num.partitions": "2",
            "group.initial.rebalance.delay.ms": "0",
            "log.segment.delete.delay.ms": "0",
        }
    ),
]
quixstreams = pytest.importorskip("quixstreams")

from confluent_kafka import Consumer  # noqa: E402
from quixstreams.dataframe.windows import Collect, Count, First, Last  # noqa: E402
from quixstreams.kafka import ConnectionConfig  # noqa: E402
from quixstreams.state.rocksdb import RocksDBOptions  # noqa: E402

from ottla.streams import Application  # noqa: E402
from tests.streams.sites import OLD_MS, files_with, run_beside, soon  # noqa: E402

ANN, BOB = "ann@example.com", "bob@example.com"
DAY_MS = 86_400_000


def application(site, **settings):
    return site.application(rocksdb_options=RocksDBOptions(compression_type="none"), **settings)


def erase(site, topics=(), **selection):
    with Admin(site.broker.grpc) as admin:
        return admin.erase(topics, **selection)


def status(site, erasure_id):
    with Admin(site.broker.grpc) as admin:
        return admin.describe_erasures([erasure_id])[0]


def holders(site, text=ANN):
    return files_with(text, site.state, site.broker._process.data_directory)


def erase_and_wait(site, topics=(), **selection):
    erasure_id = erase(site, topics, **selection)
    soon(lambda: status(site, erasure_id).is_done)


def run(app, **until):
    results = app.run(**until)
    del app._instance  # frees its directory, as the end of the process would
    return results


def lose_local_state(site):
    """As when the application moves to another machine."""
    for directory in site.state.glob(f"{site.group}/*/{site.group}"):
        shutil.rmtree(directory)


def visit(email, at_ms=None, **fields):
    return email, {"email": email, "country": "DE", **fields}, at_ms


def test_a_join_loses_the_erased_row_and_what_followed_from_it(site):
    with Admin(site.broker.grpc) as admin:
        admin.create_topics([NewTopic("customers", configs={"cleanup.policy": "compact"})])
    site.send("customers", visit(ANN, id=1), visit(BOB, id=2))
    site.send("clicks", *[(None, {"who": each}, None) for each in (ANN, BOB)])
    app, joined = application(site), []
    clicks, customers = (app.dataframe(app.topic(name)) for name in ("clicks", "customers"))
    grouped = clicks.join_table(customers, on="who").group_by("country").update(joined.append)
    grouped.tumbling_window(DAY_MS).collect().final()

    def steps():
        soon(lambda: len(joined) == 2)
        by_field = TopicSelection(topic="clicks", path="who", values=(ANN,))
        erase_and_wait(site, ["customers"], keys=[ANN], selections=[by_field])
        assert not holders(site)
        assert files_with(BOB, site.state)
        site.send("clicks", *[(None, {"who": each}, None) for each in (ANN, BOB)])
        soon(lambda: len(joined) == 3 and site.counted("unmatched", "join-customers") == 1)

    run_beside(app, steps)
    assert joined[2]["email"] == BOB


def test_an_instance_without_local_state_joins_the_events_around_an_erased_one(site):
    def joining():
        app = application(site)
        app.dataframe(app.topic("clicks")).join_table(app.dataframe(app.topic("customers")))
        return app

    site.create(clicks=1, customers=1)
    site.send("clicks", *[(str(n), {"click": n}, None) for n in range(3)])
    run(joining(), timeout=4)
    erasure_id = erase(site, ["clicks"], keys=["1"])
    lose_local_state(site)
    site.send("customers", *[(str(n), {"id": n}, None) for n in range(3)])
    assert [each["click"] for each in run(joining(), count=2)] == [0, 2]
    soon(lambda: status(site, erasure_id).is_done)


def remembering(site, **settings):
    def remember(visit, state):
        state.set("visits", state.get("visits", 0) + 1)
        state.set("emails", [*state.get("emails", []), visit["email"]])
        return {"visits": state.get("visits"), "emails": state.get("emails")}

    app = application(site, **settings)
    visits = app.dataframe(app.topic("visits"))
    visits.group_by("email").update(remember, stateful=True).filter(lambda _: False)
    visits.group_by("country").apply(remember, stateful=True)
    return app


@pytest.mark.parametrize("has_changelogs", [True, False])
def test_a_stopped_instance_is_named_until_it_has_caught_up(site, has_changelogs):
    site.send("visits", visit(ANN), visit(BOB), visit(ANN))
    run(remembering(site, use_changelog_topics=has_changelogs), timeout=4)
    erasure_id = erase(site, ["visits"], keys=[ANN])
    soon(lambda: len(status(site, erasure_id).holders) == 1)
    assert str(site.state) in status(site, erasure_id).holders[0].name
    site.send("visits", visit("cat@example.com"))
    results = run(remembering(site, use_changelog_topics=has_changelogs), count=1)
    assert results == [{"visits": 4, "emails": [BOB, "cat@example.com"]}]
    soon(lambda: status(site, erasure_id).is_done)
    assert not holders(site)


def test_a_key_that_returns_after_its_erasure_has_new_state(site):
    def count(_, state):
        state.set("seen", state.get("seen", 0) + 1)
        return {"seen": state.get("seen")}

    def counting():
        app = application(site)
        app.dataframe(app.topic("visits")).apply(count, stateful=True)
        return app

    site.send("visits", visit(ANN), visit(ANN))
    run(counting(), count=2)
    erase(site, ["visits"], keys=[ANN])
    for seen in (1, 2):
        site.send("visits", visit(ANN))
        assert run(counting(), count=1) == [{"seen": seen}]
        lose_local_state(site)


@pytest.mark.parametrize("has_state", [True, False])
def test_a_window_keeps_its_count_and_the_values_of_others(site, has_state):
    def windowing(grace_ms):
        app = application(site)
        visits = app.dataframe(app.topic("visits")).group_by("country")
        window = visits.tumbling_window(1000, grace_ms=grace_ms, name="visits")
        window.agg(n=Count(), last=Last("email"), all=Collect("email")).final()
        return app

    site.create(visits=1)
    site.send("visits", visit(BOB, 1), visit(ANN, 2))
    run(windowing(DAY_MS), timeout=3)
    erasure_id = erase(site, ["visits"], keys=[ANN])
    if not has_state:
        lose_local_state(site)
    (result,) = run(windowing(0), count=1)
    assert (result["n"], result["last"], result["all"]) == (2, None, [BOB])
    soon(lambda: status(site, erasure_id).is_done)
    assert not holders(site)


@pytest.mark.parametrize("join", ["join_asof", "join_interval"])
def test_the_result_of_a_join_of_streams_is_erased_with_its_other_side(site, join):
    site.send("orders", ("1", {"email": ANN}, 0), ("2", {"email": BOB}, 10))
    site.send("payments", ("1", {"paid": 1}, 20), ("2", {"paid": 2}, 30))
    app, joined = application(site), []
    orders, payments = (app.dataframe(app.topic(name)) for name in ("orders", "payments"))
    within = {"backward_ms": 100} if join == "join_interval" else {}
    pairs = getattr(payments, join)(orders, **within).group_by("paid").update(joined.append)
    pairs.tumbling_count_window(5).collect().final()

    def steps():
        soon(lambda: len(joined) == 2)
        erase_and_wait(site, ["orders"], from_ms=OLD_MS, until_ms=OLD_MS + 1)
        assert not holders(site)
        assert files_with(BOB, site.state)

    run_beside(app, steps)


def test_a_record_that_is_written_after_the_request_is_erased_too(site):
    site.send("visits", visit(ANN))
    app, erasures = application(site), []
    visits = app.dataframe(app.topic("visits"))
    visits.update(lambda _: erasures.append(erase(site, ["visits"], keys=[ANN])))
    visits.group_by("country").tumbling_window(DAY_MS).collect().final()

    def steps():
        soon(lambda: erasures and status(site, erasures[0]).is_done)
        assert not holders(site)

    run_beside(app, steps)


def test_results_have_only_the_headers_of_their_input(site):
    site.send("visits", visit(ANN))
    app = application(site)
    app.dataframe(app.topic("visits")).group_by("country")
    assert not run(app, count=1, metadata=True)[0]["_headers"]


def test_state_without_origins_is_erased_by_its_key(site):
    def counting(app):
        def count(_, state):
            state.set("seen", state.get("seen", 0) + 1)
            return {"seen": state.get("seen")}

        app.dataframe(app.topic("visits")).apply(count, stateful=True)
        return app

    site.create(visits=1)
    site.send("visits", visit(ANN), visit(BOB))
    settings = {"consumer_group": site.group, "auto_offset_reset": "earliest"}
    state_dir = site.state / site.group / "1"
    counting(quixstreams.Application(site.broker.kafka, state_dir=state_dir, **settings)).run(
        count=2
    )
    erasure_id = erase(site, ["visits"], keys=[ANN])
    site.send("visits", visit(BOB))
    assert run(counting(application(site)), count=1) == [{"seen": 2}]
    soon(lambda: status(site, erasure_id).is_done)
    assert not holders(site)


@pytest.mark.parametrize("kind", ["sliding", "session", "hopping"])
def test_windows_that_are_computed_from_others_lose_an_erased_value(site, kind):
    def windowing(grace_ms):
        app = application(site)
        visits = app.dataframe(app.topic("visits")).group_by("country")
        sizes = (1000, 500) if kind == "hopping" else (1000,)
        window = getattr(visits, f"{kind}_window")(*sizes, grace_ms=grace_ms, name="visits")
        window.agg(n=Count(), first=First("email")).final()
        return app

    site.create(visits=1)
    site.send("visits", visit(ANN, 1), visit(BOB, 2))
    run(windowing(DAY_MS), timeout=3)
    erasure_id = erase(site, ["visits"], keys=[ANN])
    results = run(windowing(0), timeout=3)
    assert (results[-1]["n"], results[-1]["first"]) == (2, None)
    soon(lambda: status(site, erasure_id).is_done)
    assert not holders(site)


def test_an_erased_latest_version_of_a_row_makes_no_older_one_current(site):
    site.create(clicks=1, customers=1)
    site.send("customers", ("7", {"email": BOB}, 0), ("7", {"email": ANN}, 1))
    site.send("clicks", ("7", {}, None), ("8", {"email": ANN}, None))
    app, joined = application(site), []
    clicks, customers = (app.dataframe(app.topic(name)) for name in ("clicks", "customers"))
    clicks.join_table(customers).update(joined.append)

    def steps():
        soon(lambda: joined and site.set_aside("unmatched"))
        by_field = [
            TopicSelection(topic=each, path="email", values=(ANN,))
            for each in ("clicks", "customers")
        ]
        erase_and_wait(site, selections=by_field)
        assert not holders(site)
        site.send("clicks", ("7", {}, None))
        soon(lambda: site.counted("unmatched", "join-customers") == 2)

    run_beside(app, steps)
    assert len(joined) == 1


def test_state_with_a_time_to_live_is_erased_and_keeps_its_expiry(site):
    def remember(visit, state):
        state.set(visit["email"], 1, ttl=timedelta(hours=1))
        state.set("emails", [*state.get("emails", []), visit["email"]], ttl=timedelta(hours=1))
        return {"emails": state.get("emails")}

    def expiring():
        app = application(site)
        app.dataframe(app.topic("visits")).group_by("country").apply(remember, stateful=True)
        return app

    site.create(visits=1)
    site.send("visits", visit(ANN, 0), visit(BOB, 1))
    run(expiring(), count=2)
    erasure_id = erase(site, ["visits"], offsets=[OffsetRange(partition=0, end_offset=1)])
    site.send("visits", visit("cat", 2))
    assert run(expiring(), count=1) == [{"emails": [BOB, "cat"]}]
    soon(lambda: status(site, erasure_id).is_done)
    assert not holders(site)


@pytest.fixture
def secured(tmp_path):
    """Yield a cluster with TLS and access control, and a client of its super user."""
    certificates = tmp_path / "certs"
    make_certificates(certificates, brokers=3, hosts=["127.0.0.1"], clients=["client"], days=1)
    settings = {
        "listener.security.protocol.map": "SSL:SASL_SSL",
        "ssl.client.auth": "unless-login",
        "authorizer.enable": "true",
        "super.users": "User:CN=client",
        "log.segment.delete.delay.ms": "0",
    }
    files = {"ca": "ca.pem", "certificate": "client.pem", "key": "client-key.pem"}
    login = {f"ssl_{name}_location": certificates / file for name, file in files.items()}
    with (
        ClusterProcesses(
            data_directory=tmp_path / "brokers", settings=settings, certificates=certificates
        ) as cluster,
        Admin(cluster.bootstrap, **login) as admin,
    ):
        yield cluster, admin


def rules(kind, prefix, *operations):
    for each in operations:
        yield Acl(kind, prefix, PatternType.PREFIXED, "User:stats", "*", each, Permission.ALLOW)


@pytest.mark.usefixtures("site")  # which restores the handlers of signals
def test_a_kafka_address_and_the_rights_in_the_manual_are_enough(secured, tmp_path):
    cluster, admin = secured
    usual = (Operation.READ, Operation.WRITE, Operation.CREATE, Operation.DESCRIBE_CONFIGS)
    internal = (*usual, Operation.DELETE, Operation.ALTER_CONFIGS)
    admin.set_password("stats", "a long password")
    admin.create_acls(
        [
            *rules(ResourceType.TOPIC, "visits", *usual),
            *rules(ResourceType.TOPIC, "changelog__stats", *internal),
            *rules(ResourceType.GROUP, "stats", Operation.READ),
            *rules(ResourceType.TRANSACTIONAL_ID, "stats", Operation.WRITE),
        ]
    )
    kafka = ConnectionConfig(
        bootstrap_servers=cluster.kafka_bootstrap,
        security_protocol="sasl_ssl",
        ssl_ca_location=str(tmp_path / "certs" / "ca.pem"),
        sasl_mechanism="SCRAM-SHA-256",
        sasl_username="stats",
        sasl_password="a long password",
    )
    app = Application(kafka, consumer_group="stats", state_dir=tmp_path / "state")
    visits = app.dataframe(app.topic("visits"))
    visits.update(lambda _: admin.erase(["visits"], keys=[ANN]))
    visits.tumbling_count_window(5).collect().final()
    with app.get_producer() as producer:
        producer.produce("visits", b"{}", ANN)
    run_beside(app, lambda: soon(lambda: any(it.is_done for it in admin.describe_erasures())))
    assert len(admin.describe_erasures()[0].confirmed_by) == 1
    assert not files_with(ANN, tmp_path / "brokers", tmp_path / "state")


def test_a_count_of_erasures_from_another_cluster_is_not_trusted(site):
    site.send("visits", visit(ANN), visit(BOB))
    run(remembering(site), timeout=4)
    (file,) = site.state.glob("*/1/erasures")
    stored = json.loads(file.read_text()) | {"cluster_id": "restored-from", "erasures_applied": 9}
    file.write_text(json.dumps(stored))
    erasure_id = erase(site, ["visits"], keys=[ANN])
    run(remembering(site), timeout=4)
    soon(lambda: status(site, erasure_id).is_done)
    assert not holders(site)


def test_the_state_of_a_partition_that_another_instance_has_is_erased(site):
    def keeping():
        app = application(site)
        app.dataframe(app.topic("visits")).tumbling_count_window(5).collect().final()
        return app

    site.send("visits", *[(str(n), {"email": ANN}, None) for n in range(8)])
    run(keeping(), timeout=3)
    app = keeping()
    settings = {"bootstrap.servers": site.broker.kafka, "enable.auto.commit": False}
    with closing(Consumer({**settings, "group.id": site.group})) as other:
        other.subscribe(list(app._topic_manager.all_topics))

        def steps():
            soon(lambda: other.poll(0.1) is None and len(other.assignment()) == 2)
            by_field = TopicSelection(topic="visits", path="email", values=(ANN,))
            erase_and_wait(site, selections=[by_field])

        run_beside(app, steps)
    assert not holders(site)


def test_a_record_that_a_function_stores_is_erased_even_if_it_has_only_numbers(site):
    def swap(order, state):
        previous = state.get("last")
        state.set("last", order)
        return {"previous": previous}

    def swapping():
        app = application(site)
        app.dataframe(app.topic("orders")).apply(swap, stateful=True)
        return app

    site.send("orders", ("a", {"id": 1}, None), ("a", {"id": 2}, None))
    run(swapping(), count=2)
    erase(site, selections=[TopicSelection(topic="orders", path="id", values=("2",))])
    site.send("orders", ("a", {"id": 3}, None))
    assert run(swapping(), count=1) == [{"previous": None}]
