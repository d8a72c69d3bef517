"""By the page's way back, Kafka gets each new record once, and no group skips a record."""

from contextlib import ExitStack, closing

import pytest

from compat import secured
from tests.checks.migration.applications import PATIENCE_S, Cluster, eventually, results
from tests.checks.migration.source import apache_kafka
from tests.checks.migration.terminal import Terminal
from tests.checks.migration.way_back import (
    adding_groups,
    adding_topics,
    finish_return,
    prepare_return,
)

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

PROMOTED = ("orders", "payments", "idle", "expired", "written")
RETURNED = (*PROMOTED, "new")


class Return:
    """The steps, in the order of :meth:`run`, and what they observed."""

    def __init__(self, stack, directory, component):
        self.old = stack.enter_context(apache_kafka(directory, component)).cluster
        ottla, logins = stack.enter_context(
            secured.secured(directory / "ottla", brokers=1, settings={}, client_certificates=True)
        )
        authority = logins.certificates / "ca.pem"
        login = secured.USER, secured.PASSWORD
        self.new = Cluster.with_login(logins.bootstrap["SASL_SSL"], authority, *login)
        self._ottla_login = (
            "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n"
            "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "
            f'username="{secured.USER}" password="{secured.PASSWORD}";\n'
            f"ssl.truststore.type=PEM\nssl.truststore.location={authority}\n"
        )
        target = {"OTTLA_BOOTSTRAP": ottla.bootstrap, "OTTLA_CERTS": str(logins.certificates)}
        terminal = Terminal(directory, self.old, target, ottla=self.new)
        self.terminal = stack.enter_context(closing(terminal))

    def run(self):
        self.migrate()
        self.work_on_ottla()
        prepare_return(self.terminal, self._ottla_login)
        self.make_mistakes()
        self.go_back()

    def migrate(self):
        old = self.old
        for topic in (*PROMOTED, "mirrored"):
            old.create(topic)
            old.write(topic, range(20))
        write_transactions(old, "payments", "before")
        for group, topic in (("billing", "orders"), ("audit", "payments"), ("reports", "idle")):
            old.commit(group, topic, 5)
        old.commit("rewound", "orders", 15)
        self.terminal.log_in_to_source()
        mirror = self.terminal.start("ottla mirror run --from kafka://kafka.example:9092")
        for topic in (*PROMOTED, "mirrored"):
            eventually(lambda topic=topic: self.new.ranges(topic) == old.ranges(topic), topic)
        self.terminal.run(f"ottla mirror promote {' '.join(PROMOTED)}")
        mirror.terminate()

    def work_on_ottla(self):
        new = self.new
        new.create("new")
        for topic in ("orders", "expired", "written", "new"):
            new.write(topic, range(100, 130))
        write_transactions(new, "payments", "after")
        new.commit("reports", "idle", 20)
        new.commit("rewound", "orders", 3)
        new.commit("newcomer", "orders", 12)
        new.commit("lagging", "orders", 35)
        self.old.trim("expired", 20)

    def make_mistakes(self):
        self.old.write("written", ["by a forgotten producer"])
        self.refusal_of_written = self.terminal.run(adding_topics(*RETURNED), status=1)
        self.refusal_of_mirrored = self.terminal.run(adding_topics("mirrored"), status=1)
        self.connectors_after_refusals = self.terminal.run("ottla connect list --json")
        results(self.old.admin.delete_topics(["written"]))
        eventually(lambda: not self.old.partitions("written"))

    def go_back(self):
        new = self.new
        self.terminal.run(adding_topics(*RETURNED))
        self.terminal.run(adding_groups(".*"))
        new.write("orders", range(200, 210))
        for group, topic in (("billing", "orders"), ("audit", "payments")):
            new.commit(group, topic, new.ranges(topic)[0][1])
        self.terminal.run("ottla connect list")
        finish_return(self.terminal)

    def unread(self, cluster, group):
        """Return the records that a group would read next."""
        (((topic, _), first),) = cluster.committed(group).items()
        return [each for (*_, offset), each in cluster.records(topic).items() if offset >= first]


def write_transactions(cluster, topic, name):
    """Commit a transaction, and abort a long one, so that the log ends far after a record."""
    producer = cluster.producer({"transactional.id": name})
    producer.init_transactions(PATIENCE_S)
    for count, end in ((3, producer.commit_transaction), (40, producer.abort_transaction)):
        producer.begin_transaction()
        for number in range(count):
            producer.produce(topic, f"{name} {number} of {count}")
        assert producer.flush(PATIENCE_S) == 0
        end(PATIENCE_S)


@pytest.fixture(scope="module")
def returned(tmp_path_factory, installed, connect):
    with ExitStack() as stack:
        done = Return(stack, tmp_path_factory.mktemp("way-back"), installed("java-clients"))
        done.run()
        yield done


@pytest.mark.parametrize("topic", ["orders", "payments", "idle", "written", "new"])
def test_kafka_has_every_committed_record_once_and_in_order(returned, topic):
    assert [*returned.old.records(topic).values()] == [*returned.new.records(topic).values()]


def test_records_that_kafka_has_deleted_are_not_returned(returned):
    keys = [int(key) for key, *_ in returned.old.records("expired").values()]

    assert keys == [*range(100, 130)]


@pytest.mark.parametrize("group", ["billing", "audit", "reports", "rewound", "newcomer"])
def test_group_at_the_end_or_before_the_promotion_continues_exactly(returned, group):
    assert returned.unread(returned.old, group) == returned.unread(returned.new, group)


def test_lagging_group_skips_nothing_and_repeats_nothing_from_before_the_promotion(returned):
    left, again = (returned.unread(each, "lagging") for each in (returned.new, returned.old))

    assert again[-len(left) :] == left
    assert min(int(key) for key, *_ in again) >= 100


def test_partition_that_was_written_in_kafka_is_refused(returned):
    assert "never mirrored: written-0;" in returned.refusal_of_written


def test_topic_that_is_not_promoted_is_refused(returned):
    assert "no records to return: mirrored;" in returned.refusal_of_mirrored


def test_refusal_leaves_no_connector(returned):
    assert returned.connectors_after_refusals.strip() == "[]"
