"""All connections together remember a bounded number of rejected batches."""

from ottla.kafka.data.rejected_batches import code_to_report
from ottla.model.errors import NotLeaderOrFollowerError
from ottla.model.ids import TopicPartition
from ottla.runtime.memory import memory_budget, memory_limit_bytes, share_memory
from tests.storage.test_producer_state import batch


def test_oldest_rejections_of_all_connections_are_forgotten():
    share_memory(memory_limit_bytes() >> 20)
    try:
        count_max, error = memory_budget().rejected_batches, NotLeaderOrFollowerError("moved")
        connections = [{} for _ in range(count_max + 5)]
        for rejected in connections:
            code_to_report(rejected, TopicPartition("web", 0), batch(0), error, 6)
    finally:
        share_memory(1)

    assert [len(each) for each in connections] == [0] * 5 + [1] * count_max
