"""An offset that a member has read in one topic is not committed for a later one of that name."""

import pytest

from ottla.client import Admin, Consumer, NewTopic, Producer, TopicPartition
from ottla.model.errors import TransactionAbortableError, UnknownTopicIdError

pytestmark = [pytest.mark.integration, pytest.mark.slow]


@pytest.mark.parametrize("in_transaction", [False, True])
async def test_commit_after_the_topic_was_recreated_is_rejected(
    ottla_shared_broker, in_transaction
):
    name, servers = f"recreated-{in_transaction}", ottla_shared_broker.grpc
    offsets = {TopicPartition(name, 0): 1}
    async with Admin(servers) as admin, Producer(servers, transactional_id=name) as producer:
        await admin.create_topics([NewTopic(name, 1)])
        async with producer.transaction():
            await producer.send(name, b"old")
        async with Consumer(
            name,
            group_id=name,
            bootstrap_servers=servers,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        ) as consumer:
            await consumer.getone()
            await admin.delete_topics([name])
            await admin.create_topics([NewTopic(name, 1)])

            if in_transaction:
                with pytest.raises(TransactionAbortableError, match="another topic"):
                    async with producer.transaction():
                        await producer.send_offsets_to_transaction(
                            offsets, consumer.group_metadata()
                        )
            else:
                with pytest.raises(UnknownTopicIdError):
                    await consumer.commit(offsets)
                consumer.rewind()
