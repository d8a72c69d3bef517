"""A rolling deploy can change a group's protocol, and no record is repeated or skipped."""

import random
import shutil
from collections import Counter

import pytest

from compat.group_survival.trial import SETTINGS, Fault, Trial
from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.group_members import (
    AioKafka,
    ConfluentConsumerProtocol,
    Crew,
    KafkaPython,
    wait_until,
)

pytestmark = [
    pytest.mark.integration,
    pytest.mark.slow,
    pytest.mark.timeout(300),
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster")
    with ClusterProcesses(size=1, data_directory=directory, settings=SETTINGS) as processes:
        yield processes.start()


def replacing_one(kind, protocol):
    """Return the steps that start one instance, and then stop the oldest."""

    def start(trial, _):
        trial.group = replace(trial.group, protocol=protocol)
        return f"{trial.add(kind).name} came, with protocol {protocol}"

    def stop(trial, _):
        oldest = trial.present()[0]
        oldest.leave()
        return f"{oldest.name} left"

    return [Fault("start", start), Fault("stop", stop)]


@pytest.mark.parametrize(
    ("old", "protocol", "new"),
    [
        (("python", "java"), "classic", ("java", "python")),
        (("java", "python"), "cooperative", ("python", "java")),
        (("python", "python"), "classic", ("grpc", "grpc")),
    ],
    ids=["eager", "cooperative", "to-ottla-client"],
)
def test_a_deploy_and_its_rollback_process_each_record_once(cluster, tmp_path, old, protocol, new):
    if "java" in old and shutil.which("javac") is None:
        pytest.skip("needs a JDK")
    steps = [step for kind in new for step in replacing_one(kind, "consumer")]
    steps += [step for kind in old for step in replacing_one(kind, protocol)]
    trial = Trial(
        cluster=cluster,
        protocol=protocol,
        kinds=old,
        directory=tmp_path,
        partitions=6,
        per_second=40.0,
    )

    account = trial.run(steps, random.Random(1))

    assert account.is_clean, str(account)
    assert not [name for name in account.counts if name.startswith("twice")], str(account)


@pytest.mark.parametrize("classic", [KafkaPython, AioKafka])
def test_python_clients_share_a_group_with_the_new_protocol(ottla_shared_broker, classic):
    topic, crew = ottla_shared_broker.topic(partitions=4), Crew()
    where = ottla_shared_broker.kafka, topic, topic

    def shares(*members):
        def holds():
            owners = Counter(number for member in members for number in member.assigned)
            return owners == Counter(range(4)) and all(member.assigned for member in members)

        wait_until(holds, *members)

    try:
        first = crew.add(lambda: classic(*where))
        shares(first)
        new = crew.add(lambda: ConfluentConsumerProtocol(*where))
        shares(first, new)
        second = crew.add(lambda: classic(*where))
        shares(first, new, second)
        new.leave()
        shares(first, second)
    finally:
        crew.disband()
