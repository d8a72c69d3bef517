"""By the page's steps, a Kafka Streams application counts exactly on Ottla, and back on Kafka.

It has a state store, a changelog and a repartition topic, which it purges while the mirror runs and
while the mirror is down.
"""

import random
import subprocess
from collections import Counter, defaultdict
from contextlib import ExitStack, closing, contextmanager

import pytest

from compat.installation import ensure
from ottla.testing.broker_process import BrokerProcess
from tests.checks.migration.applications import PATIENCE_S, REQUEST_S, Cluster, eventually
from tests.checks.migration.source import JAVA, apache_kafka
from tests.checks.migration.terminal import Terminal, on_page
from tests.checks.migration.way_back import (
    adding_groups,
    adding_topics,
    finish_return,
    prepare_return,
)

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

APPLICATION = "word-count"
WORDS = [f"word{number}" for number in range(12)]


class Journey:
    """The steps, in the order of :meth:`run`, and what they observed."""

    def __init__(self, stack, directory):
        self._directory = directory
        self.old = Cluster((kafka := stack.enter_context(apache_kafka(directory))).plaintext)
        broker = stack.enter_context(BrokerProcess(start_timeout_s=PATIENCE_S))
        self.new = Cluster(broker.kafka_address)
        target = {"OTTLA_BOOTSTRAP": broker.grpc_address}
        terminal = Terminal(directory, kafka.cluster, target, ottla=self.new)
        self.terminal = stack.enter_context(closing(terminal))
        self._random, self._written = random.Random(1), Counter()
        self.counts, self.expected = {}, {}
        """By stage: the counts that were published for each word, and the right ones."""

    def run(self):
        self.count_on_kafka()
        self.move()
        self.go_back()

    def count_on_kafka(self):
        old = self.old
        for topic in ("lines", "counts"):
            old.create(topic, 2)
        self.terminal.log_in_to_source()
        with self._application(old):
            self._count(old, partitions=(0, 1))
            mirror = self.terminal.start(on_page("--topic lines"))
            self._count(old, partitions=(0, 1))
            eventually(lambda: self._counts(self.new) == self._counts(old), "the copy")
            topics = old.admin.list_topics(timeout=REQUEST_S).topics
            (repartition,) = (name for name in topics if name.endswith("-repartition"))
            eventually(lambda: self._ends(self.new, repartition) == self._ends(old, repartition))
            mirror.kill()
            mirror.wait()
            self._count(old, partitions=(0, 1))
            copied = self._ends(self.new, repartition)

            def has_purged_uncopied_records():
                self._count(old, partitions=(0,))  # Streams purges only when it commits.
                starts = [start for start, _ in old.ranges(repartition)]
                return all(map(int.__gt__, starts, copied, strict=False))

            eventually(has_purged_uncopied_records, "the purge")
            self.terminal.start(on_page("--topic lines"))
            self._count(old, partitions=(0, 1))
            self._write(old, partitions=(0, 1))  # It is stopped in the middle of these.
        self._write(old, partitions=(0, 1))

    def move(self):
        self.terminal.wait_for_group(APPLICATION, "ready")
        self.terminal.run(on_page("mirror promote"))
        with self._application(self.new):
            self._count(self.new, partitions=(0,))
        self._note("with its local state", self.new)
        self.terminal.run(on_page("rm -r"))
        prepare_return(self.terminal)
        with self._application(self.new):
            self._count(self.new, partitions=(0,))
            self._note("with restored state", self.new)
            self.terminal.run(adding_topics("lines", "counts", f"{APPLICATION}-.*"))
            self.terminal.run(adding_groups(APPLICATION))
            self._count(self.new, partitions=(0,))

    def go_back(self):
        """The second partition of the input was read on Ottla, but not written there."""
        finish_return(self.terminal)
        self.terminal.run(on_page("rm -r"))
        with self._application(self.old):
            self._count(self.old, partitions=(0, 1))
        self._note("back on Kafka", self.old)

    @contextmanager
    def _application(self, cluster):
        classes = f"{ensure('java-clients') / 'jars'}/*:{ensure('java-programs')}"
        arguments = (cluster.bootstrap, APPLICATION, "lines", "counts", self._directory / "state")
        command = [*JAVA, "-cp", classes, "WordCount", *arguments]
        with (
            (self._directory / "streams.log").open("ab") as log,
            subprocess.Popen([*command, "repartition.purge.interval.ms=500"], stderr=log) as java,
        ):
            try:
                yield
                java.terminate()
                java.wait(PATIENCE_S)
            finally:
                java.kill()

    def _write(self, cluster, partitions):
        producer = cluster.producer()
        for partition in partitions:
            for _ in range(20):
                words = self._random.choices(WORDS, k=5)
                self._written.update(words)
                producer.produce("lines", " ".join(words), partition=partition)
        assert producer.flush(PATIENCE_S) == 0

    def _count(self, cluster, partitions):
        """Write lines, and wait until there are as many results as words."""
        self._write(cluster, partitions)
        eventually(lambda: len(cluster.records("counts")) >= self._written.total(), "the counts")

    def _counts(self, cluster):
        counts = defaultdict(list)
        for word, count, *_ in (
            cluster.records("counts").values() if cluster.partitions("counts") else ()
        ):
            counts[word.decode()].append(int(count))
        return counts

    def _ends(self, cluster, topic):
        return [end for _, end in cluster.ranges(topic)]

    def _note(self, stage, cluster):
        self.counts[stage] = self._counts(cluster)
        self.expected[stage] = {word: [*range(1, n + 1)] for word, n in self._written.items()}


@pytest.fixture(scope="module")
def journey(tmp_path_factory, installed, connect):
    installed("java-programs")
    with ExitStack() as stack:
        done = Journey(stack, tmp_path_factory.mktemp("streams"))
        done.run()
        yield done


@pytest.mark.parametrize("stage", ["with its local state", "with restored state", "back on Kafka"])
def test_every_word_is_counted_once(journey, stage):
    assert journey.counts[stage] == journey.expected[stage]
