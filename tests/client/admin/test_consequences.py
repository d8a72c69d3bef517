"""A topic that cannot be read does not silence the warning before a change of the policy."""

from uuid import UUID

import pytest

from ottla.client.admin.consequences import POLICY, of_altering, of_default_policy
from ottla.client.admin.values import PartitionDescription, TopicDescription
from ottla.client.errors import PartialFailureError
from ottla.model.administration import ConfigEntry, ConfigResource, ConfigSource
from ottla.model.errors import (
    RequestTimedOutError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)

WITH_RECORDS = PartitionDescription(0, 0, 0, (0,), (0,), (), 0, 5, 100)
DELETING = ConfigEntry(
    POLICY,
    "delete",
    "delete",
    ConfigSource.DEFAULT_CONFIG,
    is_read_only=False,
    is_sensitive=False,
    documentation="",
)


class Cluster:
    """Has the topics ``web`` and ``logs``. Reading the settings of ``logs`` fails."""

    def __init__(self, failure):
        self._failure = failure

    async def describe_topics(self, names):
        return [
            TopicDescription(name, UUID(int=1), is_internal=False, partitions=(WITH_RECORDS,))
            for name in names or ("web", "logs")
        ]

    async def describe_configs(self, resources, *, keys):
        assert keys == [POLICY]
        if len(resources) == 1:
            raise self._failure
        results = [(ConfigResource.topic("web"), [DELETING])]
        errors = {str(ConfigResource.topic("logs")): self._failure}
        raise PartialFailureError(errors=errors, results=results)


@pytest.mark.parametrize("kind", [UnknownTopicOrPartitionError, TopicAuthorizationError])
async def test_deleted_or_forbidden_topic_leaves_the_warning_about_the_others(kind):
    (warning,) = await of_default_policy(Cluster(kind("no")), "compact")

    assert warning.startswith("compacting 1 topic (web) permanently deletes")


async def test_failed_lookup_is_the_warning_for_the_default_policy():
    (warning,) = await of_default_policy(Cluster(RequestTimedOutError("too late")), "compact")

    assert warning.startswith("cannot check whether this change deletes records")


async def test_failed_lookup_is_the_warning_for_one_topic():
    cluster, change = Cluster(RequestTimedOutError("too late")), {POLICY: "compact"}

    found = await of_altering(cluster, "logs", partitions=None, configs=change, deleted_configs=())

    assert [each.rpartition(": ")[2] for each in found] == ["too late"]
