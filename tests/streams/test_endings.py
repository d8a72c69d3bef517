"""However an application ends, no record that it has not finished is committed."""

from functools import partial

import pytest

from ottla.client.blocking import Consumer
from tests.client.endings import programs
from tests.client.endings.judge import SETTINGS, fill, outcome

pytestmark = [pytest.mark.streams, pytest.mark.ottla(settings=SETTINGS)]
pytest.importorskip("quixstreams")


def committed(address, group):
    with Consumer(bootstrap_servers=address, group_id=group) as consumer:
        return sum(each.offset for each in consumer.committed().values())


@pytest.mark.parametrize("guarantee", ["exactly-once", "at-least-once"])
@pytest.mark.parametrize("program", list(programs.streams()), ids=lambda program: program.name)
def test_only_finished_records_are_committed(program, guarantee, ottla_broker, tmp_path):
    topic = ottla_broker.topic()
    fill(ottla_broker.grpc, topic)
    ask = partial(committed, ottla_broker.grpc, topic)

    finished, offset = outcome(
        program, tmp_path, ottla_broker.kafka, topic, ask, processing_guarantee=guarantee
    )

    assert offset == len(finished) if program.ending.is_normal else offset <= len(finished)
