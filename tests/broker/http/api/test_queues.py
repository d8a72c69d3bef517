"""A queue that is used only over HTTP keeps its failed jobs, and leaves a job with its worker."""

import asyncio

import pytest

from ottla.client.admin.queue_creation import own_configs
from ottla.model.administration import ConfigResource
from ottla.model.queues import GROUP_DEFAULTS, ISOLATION_LEVEL, OFFSET_RESET
from tests.broker.http.api.served import MEMBER

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def poll(api, topic, query):
    return await api.ok("GET", f"{topic}/records?queue=true&{query}", **MEMBER)


@pytest.mark.parametrize("other_group", ["", "printers"])
async def test_rejected_job_is_a_dead_letter_although_no_queue_was_created(api, other_group):
    topic = await api.topic("job")
    name = other_group or topic.rpartition("/")[2]
    polled = await poll(api, topic, f"group={name}")

    await api.ok("POST", "/v1/acknowledgements", {"reject": [polled["ack_id"]], "reason": "why"})

    async with asyncio.timeout(20):
        while not (letters := await api.admin.dead_letters(name)):
            continue
    assert [(each.value, each.cause) for each in letters] == [(b'"job"', "why")]
    configs = (await api.admin.describe_queue(name)).configs
    assert configs["share.retention.keep.unfinished"] == ("false" if other_group else "true")
    assert configs["share.retention.topics"] == (topic.rpartition("/")[2] if other_group else "")


@pytest.mark.parametrize(
    ("query", "chosen"),
    [
        ("", {}),
        ("start=latest", {OFFSET_RESET: "latest"}),
        ("read_uncommitted=true", {ISOLATION_LEVEL: "read_uncommitted"}),
    ],
)
async def test_first_subscriber_stores_the_settings_of_a_queue(api, query, chosen):
    topic = await api.topic("job")

    await poll(api, topic, f"wait_ms=1&{query}")

    stored = await own_configs(api.admin, ConfigResource.group(topic.rpartition("/")[2]))
    assert (GROUP_DEFAULTS | chosen).items() <= stored.items()


async def test_subscription_is_refused_if_no_dead_letter_topic_can_be_created(api):
    topic = await api.topic("job")

    response = await api.request("GET", f"{topic}/records?queue=true&group=no/topic/name", **MEMBER)

    assert (response.status, b"no dead-letter topic" in response.body) == (400, True)


@pytest.mark.extended
@pytest.mark.parametrize(("query", "is_kept"), [("ack_timeout_ms=600000", True), ("", False)])
async def test_job_stays_with_an_idle_worker_only_for_its_ack_timeout(api, query, is_kept):
    topic = await api.topic("job")
    first = await poll(api, topic, f"idle_timeout_ms=50&{query}")

    second = await poll(api, topic, f"wait_ms={400 if is_kept else 20_000}")

    assert (len(first["records"]), len(second["records"])) == (1, 0 if is_kept else 1)
