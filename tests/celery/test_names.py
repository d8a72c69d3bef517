"""Every virtual host, prefix, queue and priority has valid topics that no other one has."""

import itertools

import pytest

from ottla.celery._internal.names import Layout, prefix_of
from ottla.client.admin.queue_creation import QUEUE_NAME_CHARACTERS_MAX
from ottla.model.topic_names import check_topic_name

HOSTS = ["", "1", "a", "a.b", "a_b", "a--b", "a-", "ä", "a/b", "h" * 300]
PREFIXES = ["", "a", "a:", "{a}", "p" * 300]
QUEUES = [
    *("b", "-b", "b---p3", "b.resolved", "celery---control", "__consumer_offsets", ".", ".."),
    *("", " ", "b:c", "b@c", "日本", "\udcff", "q" * QUEUE_NAME_CHARACTERS_MAX, "q" * 999),
]


def test_topics_are_valid_and_distinct_even_in_metrics():
    topics = []
    for host, prefix in itertools.product(HOSTS, PREFIXES):
        layout = Layout(prefix_of(host, prefix))
        topics.append(layout.shared_topic("control"))
        for queue, step in itertools.product(QUEUES, (0, 3)):
            topics += layout.topics(queue, step)
    for topic in topics:
        check_topic_name(topic)

    assert max(map(len, topics)) == QUEUE_NAME_CHARACTERS_MAX
    assert len({topic.replace(".", "_") for topic in topics}) == len(topics)


@pytest.mark.parametrize("host", ["", "/", "0", "/0"])
@pytest.mark.parametrize("queue", ["celery", "mail_bulk", "a--b", "q" * QUEUE_NAME_CHARACTERS_MAX])
def test_valid_name_in_the_default_host_is_the_topic(host, queue):
    assert Layout(prefix_of(host, "")).topics(queue)[0] == queue


def test_stored_names_never_change():
    assert Layout(prefix_of("staging", "")).topics("celery", 3) == ["staging--celery---p3"]
    assert Layout(prefix_of("", "shop:")).topics("mail:urgent") == [
        "shop-4c30769a3803--mail.urgent-7ebe2f92941f"
    ]


def test_priority_is_rounded_down_to_a_step():
    assert [Layout().step_of(each) for each in (-1, 0, 2, 3, 8, 9, 200)] == [0, 0, 0, 3, 6, 9, 9]
