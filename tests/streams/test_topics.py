"""Internal topics have as many copies as others, and may be made by two instances at once."""

import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest

pytestmark = pytest.mark.streams
pytest.importorskip("quixstreams")

from quixstreams.models import TopicConfig  # noqa: E402

from ottla.client.blocking import Keys  # noqa: E402
from ottla.streams import Application  # noqa: E402
from ottla.streams.topics import ClusterTopics, with_key_index  # noqa: E402
from ottla.testing.broker_process import BrokerProcess  # noqa: E402


class Admin:
    """Brokers of which some learn late of a topic."""

    def __init__(self, looks_in_vain=0):
        self.looks_in_vain = looks_in_vain
        self.created = {}

    def inspect_topics(self, names, **_):
        if self.created and self.looks_in_vain:
            self.looks_in_vain -= 1
            return dict.fromkeys(names)
        return {name: self.created.get(name) for name in names}

    def create_topics(self, topics, **_):
        for topic in topics:
            self.created.setdefault(topic.name, topic.create_config)


def test_a_topic_that_a_broker_does_not_know_yet_is_waited_for():
    admin = Admin(looks_in_vain=2)
    assert ClusterTopics(admin, "site").topic("views").name == "views"
    assert admin.looks_in_vain == 0


def test_internal_topics_have_as_many_copies_as_the_cluster_gives_others():
    admin = Admin()
    topics = ClusterTopics(admin, "site")
    config = TopicConfig(num_partitions=2, replication_factor=1)
    topics.changelog_topic(stream_id="views", store_name="default", config=config)
    topics.repartition_topic(operation="url", stream_id="views", config=config)
    assert [each.replication_factor for each in admin.created.values()] == [-1, -1]
    assert [each.num_partitions for each in admin.created.values()] == [2, 2]


def test_topic_with_a_key_index_is_compacted_unless_its_settings_differ():
    events = {"cleanup.policy": "delete"}
    assert with_key_index(None).extra_config == {"cleanup.policy": "compact", "key.index": "true"}
    assert with_key_index(TopicConfig(2, 1, events)) == TopicConfig(
        2, 1, events | {"key.index": "true"}
    )


@pytest.mark.slow
@pytest.mark.integration
def test_key_index_finds_a_json_key_by_its_dictionary(tmp_path):
    key = {"url": "/größe", "day": 1}
    with BrokerProcess() as broker, Keys("totals", broker.grpc_address) as keys:
        app = Application(broker.kafka_address, consumer_group="site", state_dir=tmp_path)
        record = app.topic("totals", key_serializer="json", key_index=True).serialize(key, 7)
        keys.put(record.key, record.value)

        assert keys.get(key).value == b"7"


@pytest.mark.slow
@pytest.mark.integration
def test_thread_does_not_close_the_client_on_which_another_awaits_a_response(tmp_path):
    with BrokerProcess() as broker, ThreadPoolExecutor(1) as other:
        app = Application(broker.kafka_address, consumer_group="site", state_dir=tmp_path)
        client = weakref.ref(app._topic_manager._admin.admin_client)

        other.submit(app._topic_manager.ids_of, ["orders"]).result()

        assert client() is not None
